//! Sentinel groups and real failovers.

mod groups;
mod guests;
mod isolation;
mod less_data;
mod processes;
