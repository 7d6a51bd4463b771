//! Sentinel groups and real failovers.

mod groups;
mod less_data;
mod processes;
