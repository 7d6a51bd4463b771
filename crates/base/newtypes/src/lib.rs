//! Newtypes for the quantities that the whole server shares: database indexes, slots, times and offsets.
//!
//! A type that belongs to one subsystem, such as a node ID or an epoch, is declared there.

#![forbid(unsafe_code)]

mod level;
mod number;
mod slot;
mod slot_set;

pub use level::LogLevel;
pub use number::{DbIndex, ReplOffset, UnixMillis};
pub use slot::Slot;
pub use slot_set::SlotSet;
