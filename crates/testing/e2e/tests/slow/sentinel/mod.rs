//! Sentinel groups and real failovers.

mod groups;
mod guests;
mod less_data;
mod processes;
