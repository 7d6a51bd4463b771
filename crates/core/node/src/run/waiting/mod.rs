//! Waiting: how a command blocks on keys, or has another thread prepare its input. `worker/waiting.rs` resumes it.

pub(crate) mod behind_save;
pub(crate) mod blocking;
pub(crate) mod file_input;
mod unpack;
