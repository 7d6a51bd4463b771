//! Latency: what is measured and how it is reported.

use super::LONG_MAX;
use crate::kind::{YES_NO, int, percentiles};

section! {
    /// Latency figures.
    Latency in latency, [shared];

    /// Keep a latency histogram per command.
    tracking: bool = true => "latency-tracking", YES_NO;
    /// Percentiles shown by `INFO latencystats`.
    tracking_info_percentiles: Vec<f64> = vec![50.0, 99.0, 99.9] => "latency-tracking-info-percentiles", percentiles();
    /// Threshold of the latency monitor (`LATENCY`), in milliseconds; 0 disables it.
    monitor_threshold: u64 = 0 => "latency-monitor-threshold", int(0, LONG_MAX);
}
