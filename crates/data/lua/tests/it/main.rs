//! The interpreter beside PUC Lua 5.1 and beside running servers, and against programs that mean harm.

mod details;
mod generated;
mod hostile;
mod hosts;
mod limits;
mod memory;
mod numbers;
mod programs;
