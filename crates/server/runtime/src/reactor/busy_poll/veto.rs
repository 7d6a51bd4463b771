//! Stops polling while it would take CPU time from work, that of the server or of another process.

use std::time::Duration;

/// The CPUs are crowded if a thread waits for one for this share of a window.
const CROWDED_WAIT: f32 = 0.1;
/// How long a veto lasts after two crowded windows in a row. The first may be an accident.
const AFTER_CROWDING: Duration = Duration::from_millis(200);
/// The same after a CPU quota was reached. It is long, because polling may have been the cause.
const AFTER_THROTTLING: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(in crate::reactor) struct Veto {
    until: Duration,
    has_several_cpus: bool,
    was_crowded: bool,
    throttled_periods: Option<u64>,
}

impl Veto {
    /// No thread may poll before this time.
    pub(in crate::reactor) fn until(&self) -> Duration {
        if self.has_several_cpus { self.until } else { Duration::MAX }
    }

    /// The process may use `cpus` at once, and has reached a quota in so many periods so far.
    pub(in crate::reactor) fn note_limits(&mut self, now: Duration, cpus: usize, throttled_periods: u64) {
        self.has_several_cpus = cpus > 1;
        if self.throttled_periods.replace(throttled_periods).is_some_and(|former| former < throttled_periods) {
            self.until = now + AFTER_THROTTLING;
        }
    }

    /// `cpu_wait` is the largest share of the window for which one of our threads has waited for a CPU.
    pub(in crate::reactor) fn note_window(&mut self, now: Duration, cpu_wait: f32, is_host_overloaded: bool) {
        let is_crowded = cpu_wait >= CROWDED_WAIT || is_host_overloaded;
        if std::mem::replace(&mut self.was_crowded, is_crowded) && is_crowded {
            self.until = self.until.max(now + AFTER_CROWDING);
        }
    }
}
