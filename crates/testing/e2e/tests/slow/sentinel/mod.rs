//! Sentinel groups and real failovers.

mod groups;
mod processes;
