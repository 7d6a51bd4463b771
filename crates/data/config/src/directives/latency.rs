//! Latency: what is measured and how it is reported.

use super::LONG_MAX;
use crate::kind::{YES_NO, int, percentiles};

const OTHER_HOTKEYS: &str = "Use `HOTKEYS START`, as in Redis.";

section! {
    /// Latency figures.
    Latency in latency, [shared];

    /// Keep a latency histogram per command.
    tracking: bool = true => "latency-tracking", YES_NO;
    /// Percentiles shown by `INFO latencystats`.
    tracking_info_percentiles: Vec<f64> = vec![50.0, 99.0, 99.9] => "latency-tracking-info-percentiles", percentiles();
    /// Threshold of the latency monitor (`LATENCY`), in milliseconds; 0 disables it.
    monitor_threshold: u64 = 0 => "latency-monitor-threshold", int(0, LONG_MAX);
    /// Report commands during which the thread was off the CPU.
    off_cpu_tracking: bool = true => "off-cpu-tracking", YES_NO, accepted "Time off the CPU is not measured.";
    /// Report histograms of consumer groups in `INFO`.
    stream_stats: bool = false => "stream-stats", YES_NO, accepted "`INFO` has no such section; use `XINFO`.";
    /// Number of hot keys to track continuously; 0 disables it.
    hotkeys_top_k: u32 = 0 => "hotkeys-top-k", int(0, 1000), accepted OTHER_HOTKEYS;
    /// Percentage of key accesses sampled for hot keys.
    hotkeys_sampling_percentage: u32 = 1 => "hotkeys-sampling-percentage", int(1, 100), accepted OTHER_HOTKEYS;
    /// Seconds over which hot keys are counted.
    hotkeys_window_seconds: u32 = 1 => "hotkeys-window-seconds", int(1, 300), accepted OTHER_HOTKEYS;
}
