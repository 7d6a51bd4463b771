//! The latency monitor: what took longer than `latency-monitor-threshold`, by kind of event.
//!
//! | event | what took long |
//! |---|---|
//! | `command`, `fast-command` | a command; one of those that never should |
//! | `aof-write`, `aof-fsync-always` | the append-only file, while somebody waited for his reply |
//! | `aof-fsync` | the periodic fsync of the AOF |
//! | `disk-stall` | any disk call of two seconds or more, sampled while it runs |
//! | `expire-cycle` | deleting keys whose time had come |
//! | `eviction-cycle` | making room for a command |
//! | `fork` | the cut of a snapshot, where the peers fork |
//!
//! Of each event the worst of each of the last seconds is kept in which it happened. While the monitor is off nothing is measured for it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};

use keyspace::UnixMillis;
use parking_lot::Mutex;

/// Seconds that are kept of each event.
const KEPT: usize = 160;

/// The worst of one second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sample {
    /// The second, since 1970.
    pub second: i64,
    /// How long it took, in milliseconds.
    pub millis: u64,
}

/// All that is known of one kind of event.
#[derive(Clone, Default, Debug)]
pub struct Spikes {
    /// One for each second in which it happened, the oldest first; at least one.
    pub samples: VecDeque<Sample>,
    /// The worst of all, in milliseconds.
    pub worst: u64,
    /// All together, in milliseconds.
    pub sum: u64,
    /// How often it happened.
    pub count: u64,
}

/// See the head of this file.
#[derive(Default)]
pub struct Monitor {
    /// In nanoseconds; 0 while it is off.
    threshold: AtomicU64,
    events: Mutex<BTreeMap<&'static str, Spikes>>,
}

impl Monitor {
    /// Takes what lasts so many milliseconds; nothing when it is 0.
    pub fn watch_from(&self, millis: u64) {
        self.threshold.store(millis.saturating_mul(1_000_000), Ordering::Relaxed);
    }

    /// Whether it is worth measuring anything for it.
    pub fn is_on(&self) -> bool {
        self.threshold.load(Ordering::Relaxed) != 0
    }

    /// Something took so long.
    pub fn note(&self, event: &'static str, nanos: u64, now: UnixMillis) {
        let threshold = self.threshold.load(Ordering::Relaxed);
        if threshold == 0 || nanos < threshold {
            return;
        }
        let (second, millis) = (now.0 / 1000, nanos / 1_000_000);
        let mut events = self.events.lock();
        let spikes = events.entry(event).or_default();
        spikes.worst = spikes.worst.max(millis);
        spikes.sum += millis;
        spikes.count += 1;
        match spikes.samples.back_mut() {
            Some(last) if last.second == second => last.millis = last.millis.max(millis),
            _ => {
                if spikes.samples.len() == KEPT {
                    spikes.samples.pop_front();
                }
                spikes.samples.push_back(Sample { second, millis });
            }
        }
    }

    /// What is known of all events, by name.
    pub fn all(&self) -> BTreeMap<&'static str, Spikes> {
        self.events.lock().clone()
    }

    /// What is known of one event.
    pub fn of(&self, event: &[u8]) -> Option<(&'static str, Spikes)> {
        let events = self.events.lock();
        let (name, spikes) = events.iter().find(|(name, _)| name.as_bytes() == event)?;
        Some((name, spikes.clone()))
    }

    /// Forgets events, or all of them; answers how many were there.
    pub fn forget(&self, names: &[&[u8]]) -> usize {
        let mut events = self.events.lock();
        let before = events.len();
        events.retain(|event, _| {
            !names.is_empty() && !names.iter().any(|name| name.eq_ignore_ascii_case(event.as_bytes()))
        });
        before - events.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_of_each_second_is_kept() {
        let monitor = Monitor::default();
        let note = |event, millis: u64, at| monitor.note(event, millis * 1_000_000, UnixMillis(at));
        note("command", 500, 1000);
        assert!(monitor.all().is_empty() && !monitor.is_on());
        monitor.watch_from(10);
        for (millis, at) in [(9, 1000), (20, 1100), (30, 1900), (10, 2000)] {
            note("command", millis, at);
        }
        let (_, spikes) = monitor.of(b"command").expect("it has happened");
        assert_eq!(spikes.samples, [Sample { second: 1, millis: 30 }, Sample { second: 2, millis: 10 }]);
        assert_eq!((spikes.worst, spikes.sum, spikes.count), (30, 60, 3));
        (0..1000).for_each(|second| note("fork", 10, second * 1000));
        assert_eq!(monitor.of(b"fork").map(|(_, spikes)| (spikes.samples.len(), spikes.count)), Some((KEPT, 1000)));
        assert_eq!((monitor.forget(&[b"nope", b"FORK"]), monitor.forget(&[]), monitor.forget(&[])), (1, 1, 0));
    }
}
