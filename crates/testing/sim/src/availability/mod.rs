//! The rules of the availability check: once a healthy, connected majority has the data, a write is acknowledged within a bound.
//!
//! These modules see no server. If they asked the product whether it can serve, its mistakes would excuse themselves.
//! `run/availability.rs` supplies the facts.

pub mod excuse;
pub mod majority;
pub mod outage;
