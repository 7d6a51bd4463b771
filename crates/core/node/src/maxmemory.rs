//! The memory limit in force, and the state that all threads share to enforce it. `run/eviction/mod.rs` evicts.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use command::registry::{Mode, Registry};
use config::Config;
use parking_lot::Mutex;
use platform::Host;

use crate::control::Control;

/// While commands are refused, the log says so once in this time.
const LOG_INTERVAL_MS: i64 = 60_000;

/// The current value for [`Config::container_memory`]. The kernel kills a process only when its swap is used up too.
pub(crate) fn container_memory(host: &dyn Host, registry: &Registry) -> u64 {
    let limit = host.memory_limit().filter(|_| registry.mode() == Mode::Server);
    limit.map_or(0, |limit| limit.saturating_add(host.swap_limit()))
}

/// Records the container's memory in a control value that is about to be published. Returns whether it has changed.
pub(crate) fn follow_container(control: &mut Control, container_memory: u64) -> bool {
    let is_new = control.config.container_memory != container_memory;
    if is_new {
        *control = control.with_config(Arc::new(Config { container_memory, ..Config::clone(&control.config) }));
    }
    is_new
}

/// How far memory use is above `maxmemory`, and for how long it has been.
#[derive(Debug)]
pub struct Pressure {
    /// Writes wait while memory use is above this. It is `maxmemory` plus the backlog, and only falls until the backlog is gone.
    ceiling: AtomicU64,
    /// Since when memory use is above the limit after eviction, in milliseconds; 0 while it is not.
    exceeded_since: AtomicI64,
    /// The milliseconds of earlier such periods.
    exceeded_before: AtomicI64,
    /// When the log last said that commands are refused.
    logged_at: AtomicI64,
    /// The counted bytes of the owners that are sampled.
    sampled: AtomicU64,
    /// The most counted bytes that were reported.
    peak: AtomicU64,
    /// The limit in force and the cgroup's when they were last compared.
    limits: Mutex<(u64, u64)>,
}

impl Default for Pressure {
    fn default() -> Self {
        Pressure {
            ceiling: AtomicU64::new(u64::MAX),
            exceeded_since: AtomicI64::new(0),
            exceeded_before: AtomicI64::new(0),
            logged_at: AtomicI64::new(0),
            sampled: AtomicU64::new(0),
            peak: AtomicU64::new(0),
            limits: Mutex::default(),
        }
    }
}

impl Pressure {
    pub(crate) fn set_ceiling(&self, bytes: u64) {
        if self.ceiling.load(Ordering::Relaxed) != bytes {
            self.ceiling.store(bytes, Ordering::Relaxed);
        }
    }

    /// Lowers the ceiling to `bytes` if it is higher, and returns what it was.
    pub(crate) fn lower_ceiling(&self, bytes: u64) -> u64 {
        self.ceiling.fetch_min(bytes, Ordering::Relaxed)
    }

    /// Records whether memory use is above the limit after eviction.
    pub(crate) fn note_exceeded(&self, exceeds: bool, now: impl FnOnce() -> i64) {
        let since = self.exceeded_since.load(Ordering::Relaxed);
        if exceeds == (since != 0) {
            return;
        }
        let now = now();
        let new = if exceeds { now } else { 0 };
        if self.exceeded_since.compare_exchange(since, new, Ordering::Relaxed, Ordering::Relaxed).is_ok() && !exceeds {
            self.exceeded_before.fetch_add((now - since).max(0), Ordering::Relaxed);
        }
    }

    /// For how many milliseconds it has been above the limit: in all, and in the current period.
    pub fn exceeded_millis(&self, now: i64) -> (i64, i64) {
        let since = self.exceeded_since.load(Ordering::Relaxed);
        let current = if since == 0 { 0 } else { (now - since).max(0) };
        (self.exceeded_before.load(Ordering::Relaxed) + current, current)
    }

    pub(crate) fn sampled(&self) -> u64 {
        self.sampled.load(Ordering::Relaxed)
    }

    pub(crate) fn set_sampled(&self, bytes: u64) {
        self.sampled.store(bytes, Ordering::Relaxed);
    }

    /// Returns the most that has counted, `bytes` included.
    pub(crate) fn note_peak(&self, bytes: u64) -> u64 {
        self.peak.fetch_max(bytes, Ordering::Relaxed).max(bytes)
    }

    /// Whether either limit has changed since the last call.
    pub(crate) fn are_new_limits(&self, maxmemory: u64, cgroup: u64) -> bool {
        std::mem::replace(&mut *self.limits.lock(), (maxmemory, cgroup)) != (maxmemory, cgroup)
    }

    /// `CONFIG RESETSTAT`.
    pub fn reset_stats(&self) {
        self.exceeded_before.store(0, Ordering::Relaxed);
    }

    /// Whether a refused command is to be logged now. Only one thread is told so.
    pub(crate) fn may_log_refusal(&self, now: i64) -> bool {
        let last = self.logged_at.load(Ordering::Relaxed);
        now - last >= LOG_INTERVAL_MS
            && self.logged_at.compare_exchange(last, now, Ordering::Relaxed, Ordering::Relaxed).is_ok()
    }
}
