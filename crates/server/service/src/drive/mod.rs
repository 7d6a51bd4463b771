//! What makes a server run, besides its clients: how it is put together, what it does by the clock, how it writes snapshots.
//! The program and the simulation drive it alike.

pub mod assemble;
pub mod control;
pub mod cron;
pub mod disk;
mod disk_stall;
mod early_cut;
pub mod exit;
pub mod flush;
mod impairment;
pub mod member_sentinel;
mod pause;
mod recover;
pub mod restore;
pub mod snapshot;
