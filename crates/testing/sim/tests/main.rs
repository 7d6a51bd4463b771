//! Whole servers in invented universes, and the files that they leave.

mod aof_position;
mod append_only;
mod availability;
mod early_failover;
mod export;
mod layouts;
mod nodes_file;
mod recorded;
mod recovery_log;
mod scale;
mod seeds;
