//! Busy polling in a pool: a thread's wait within its [`Budget`](crate::reactor::busy_poll::Budget), and the monitor's
//! measurements for the [`Veto`].

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::{Pool, Running};
use crate::reactor::bell::Sleep;
use crate::reactor::busy_poll::{Veto, Wait};
use crate::usage::Scheduled;
use crate::{cgroup, clock, cores, usage};

/// How long the waits for a CPU are measured.
const WINDOW: Duration = Duration::from_millis(20);
/// The CPU limits take many system calls to read.
const LIMITS_AGE: Duration = Duration::from_millis(500);
/// Under less load than this, a veto is left to expire.
const LEAST_LOAD: f32 = 0.1;

impl<H> Pool<H> {
    /// Waits for an event, the alarm or the timeout, and perhaps polls for up to `limit` before it sleeps.
    #[inline]
    pub(super) fn wait(&self, thread: &mut Running<'_>, timeout: Option<Duration>, limit: u64) -> io::Result<()> {
        let (poller, began) = (thread.poller.as_mut().expect("no loop has it"), thread.now);
        let (is_wait, mut has_news, mut polled) = (timeout != Some(Duration::ZERO), false, 0);
        if is_wait && limit > 0 && thread.budget.allows_poll() && began >= self.no_poll_before.load(Relaxed) {
            // The monitor decides on the veto.
            self.bell.ring(Sleep::Park);
            while !has_news && polled < limit {
                has_news = poller.has_news()?;
                if polled > 0 || !has_news {
                    polled = clock::monotonic_ns().saturating_sub(began);
                }
            }
            self.threads[thread.me].polled_nanos.fetch_add(polled.min(limit), Relaxed);
        }
        if !has_news {
            poller.wait(timeout)?;
        }
        thread.now = clock::monotonic_ns();
        if is_wait {
            thread.budget.note_wait(Wait {
                limit,
                polled,
                has_slept: !has_news,
                took: thread.now.saturating_sub(began),
            });
        }
        thread.budget.note_requests(poller.ready.len());
        Ok(())
    }

    /// How long all threads have polled.
    pub(super) fn polled(&self) -> Duration {
        Duration::from_nanos(self.threads.iter().map(|thread| thread.polled_nanos.load(Relaxed)).sum())
    }
}

/// Looks for a lack of CPU time, but only while threads poll or are kept from it.
pub(super) struct Watch {
    veto: Veto,
    limits_at: Duration,
    /// The start of the window, with the time of all work and of all polls until then.
    start: (Duration, Duration, Duration),
    /// When each thread was last measured, and the result.
    waits: Vec<(Duration, Scheduled)>,
}

impl Watch {
    pub(super) fn new<H>(pool: &Pool<H>, now: Duration) -> Self {
        let (start, waits) =
            ((now, Duration::ZERO, Duration::ZERO), vec![(now, Scheduled::default()); pool.threads.len()]);
        let mut watch = Watch { veto: Veto::default(), limits_at: now, start, waits };
        watch.read_limits(now);
        watch.publish(pool);
        watch
    }

    /// `busy` is the time of all work so far.
    pub(super) fn check<H>(&mut self, pool: &Pool<H>, now: Duration, busy: Duration, in_use: &[usize]) {
        if now < self.start.0 + WINDOW {
            return;
        }
        let (began, was_busy, had_polled) = std::mem::replace(&mut self.start, (now, busy, pool.polled()));
        let is_kept = now < self.veto.until() && (busy - was_busy).div_duration_f32(now - began) >= LEAST_LOAD;
        if self.start.2 == had_polled && !is_kept {
            return;
        }
        if now >= self.limits_at + LIMITS_AGE {
            self.read_limits(now);
        }
        if self.veto.until() != Duration::MAX {
            let cpu_wait = |thread: &usize| {
                let scheduled = pool.threads[*thread].scheduler.get()?.read()?;
                let (then, earlier) = std::mem::replace(&mut self.waits[*thread], (now, scheduled));
                Some(scheduled.wait_for_others(&earlier).div_duration_f32(now - then))
            };
            let cpu_wait = in_use.iter().filter_map(cpu_wait).fold(0.0, f32::max);
            self.veto.note_window(now, cpu_wait, usage::is_host_overloaded());
        }
        self.publish(pool);
    }

    fn read_limits(&mut self, now: Duration) {
        // Other systems do not report when threads wait for a CPU.
        let cpus = if cfg!(target_os = "linux") { cores::available() } else { 1 };
        self.veto.note_limits(now, cpus, cgroup::throttled_periods());
        self.limits_at = now;
    }

    fn publish<H>(&self, pool: &Pool<H>) {
        pool.no_poll_before.store(self.veto.until().as_nanos().try_into().unwrap_or(u64::MAX), Relaxed);
    }
}
