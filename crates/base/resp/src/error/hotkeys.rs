//! Errors of HOTKEYS.

use super::{Error, formatted};

pub const RUNS: Error = Error::fixed("ERR hotkey tracking session already in progress");
pub const STOP_FIRST: Error = Error::fixed("ERR hotkey tracking session in progress, stop tracking first");
pub const NO_METRICS: Error = Error::fixed("ERR METRICS parameter is required");
pub const METRICS_COUNT: Error = Error::fixed("ERR METRICS count must be > 0 and <= 2");
pub const TOO_FEW_METRICS: Error = Error::fixed("ERR METRICS count does not match number of metric types provided");
pub const UNKNOWN_METRICS: Error = Error::fixed("ERR METRICS no valid metrics passed. Supported: CPU|NET");
pub const COUNT: Error = Error::fixed("ERR COUNT must be between 1 and 64");
pub const DURATION: Error = Error::fixed("ERR DURATION must be between 1 and 1000000");
pub const SAMPLE: Error = Error::fixed("ERR SAMPLE ratio must be positive");
pub const NO_CLUSTER: Error = Error::fixed("ERR SLOTS parameter cannot be used in non-cluster mode");
pub const SLOTS_TWICE: Error = Error::fixed("ERR SLOTS parameter already specified");
pub const SLOTS_COUNT: Error = Error::fixed("ERR SLOTS count must be between 1 and 16384");
pub const TOO_FEW_SLOTS: Error = Error::fixed("ERR not enough slot numbers provided");
pub const SAME_SLOT: Error = Error::fixed("ERR duplicate slot number");

pub fn same_metric(metric: &str) -> Error {
    formatted(format_args!("ERR METRICS {metric} defined more than once!"))
}

pub fn foreign_slot(slot: u16) -> Error {
    formatted(format_args!("ERR slot {slot} not handled by this node"))
}
