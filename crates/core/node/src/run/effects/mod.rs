//! Effects: what follows from a command besides the change of its keys.

pub(crate) mod accounts;
mod commit;
mod compare;
mod dataset;
pub mod denials;
pub mod durability;
pub mod hooks;
pub mod output_gate;
pub mod publication;
pub mod subscriptions;
pub mod tracking;
pub(crate) mod withheld;
