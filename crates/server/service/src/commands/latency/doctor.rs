//! LATENCY DOCTOR: what the monitor has seen, in words, and what helps.

use std::fmt::Write;

use config::Config;
use config::directives::aof::AppendFsync;

use stats::spikes::{Monitor, Spikes};

const SLOW_COMMANDS: &str = "Use SLOWLOG GET to find slow commands. The usual cause is O(N) commands on large \
                        collections: read them incrementally (SCAN, HSCAN, ranges), and split very large ones into \
                        several keys.";
const LITTLE_TIME: &str = "Fast commands were delayed, so the process was waiting for CPU or memory. Check for \
                        other load on this host, swapping and container limits. `redis-cli --intrinsic-latency 100` \
                        measures the latency of the host itself.";
const SLOW_DISK: &str = "The disk is slow. The usual causes are other processes writing to the same disk, \
                        network storage and shared disks.";
const ALWAYS: &str = "With `appendfsync always`, every write waits for an fsync. Use `appendfsync everysec` if \
                      losing about one second of writes in a power failure is acceptable.";
const MANY_EXPIRE: &str = "Many keys, or very large ones, expire at the same time. Add jitter to their TTLs, and \
                        keep `lazyfree-lazy-expire yes` so that memory is freed in the background.";
const EVICTION: &str = "Commands are waiting for eviction. Raise `maxmemory`, set TTLs so that fewer keys must be \
                        evicted, or lower `maxmemory-eviction-tenacity`.";
const CUTS: &str = "Starting a snapshot briefly blocks all commands. The pause grows with the number of databases \
                    and threads; save during low traffic.";

/// What helps against an event.
fn advice(event: &str, config: &Config) -> &'static [&'static str] {
    match event {
        "command" => &[SLOW_COMMANDS],
        "fast-command" => &[LITTLE_TIME],
        "aof-fsync-always" if config.aof.appendfsync == AppendFsync::Always => &[ALWAYS, SLOW_DISK],
        "aof-fsync-always" | "aof-write" | "aof-fsync" | "disk-stall" => &[SLOW_DISK],
        "expire-cycle" => &[MANY_EXPIRE],
        "eviction-cycle" => &[EVICTION],
        "fork" => &[CUTS],
        _ => &[],
    }
}

/// The report. `now`: the present second.
pub(super) fn report(monitor: &Monitor, config: &Config, now: i64) -> String {
    let events = monitor.all();
    if events.is_empty() {
        return match monitor.is_on() {
            true => "No event has exceeded latency-monitor-threshold since monitoring began.\n".to_owned(),
            false => {
                "The latency monitor is off. Run CONFIG SET latency-monitor-threshold 100 to record events of 100 \
                 milliseconds or more.\n"
                    .to_owned()
            }
        };
    }
    let mut text = "Events that exceeded latency-monitor-threshold:\n\n".to_owned();
    let mut helps: Vec<&str> = Vec::new();
    for (at, (name, spikes)) in events.iter().enumerate() {
        let _ = writeln!(text, "{}. {name}: {}", at + 1, describe(spikes, now));
        helps.extend(advice(name, config));
    }
    text.push_str("\nWhat may help:\n\n");
    for (at, line) in helps.iter().enumerate().filter(|(at, line)| !helps[..*at].contains(line)) {
        let _ = at;
        let _ = writeln!(text, "- {line}");
    }
    text
}

fn describe(spikes: &Spikes, now: i64) -> String {
    let count = spikes.samples.len().max(1) as u64;
    let mean = spikes.samples.iter().map(|sample| sample.millis).sum::<u64>() / count;
    let deviation = spikes.samples.iter().map(|sample| sample.millis.abs_diff(mean)).sum::<u64>() / count;
    let period = spikes.samples.front().map_or(1, |first| (now - first.second).max(1)) as f64 / count as f64;
    format!(
        "{count} latency spikes (average {mean}ms, mean deviation {deviation}ms, period {period:.2} sec). Worst all time event {}ms.",
        spikes.worst
    )
}
