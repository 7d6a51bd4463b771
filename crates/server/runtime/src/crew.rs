//! Threads that help their caller with the parts of one job, which may borrow from the caller's stack.
//!
//! The caller takes parts too, and waits only for helpers that have joined. A helper that gets no CPU in time therefore costs
//! nothing. The threads start with the first job that has several parts.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::{Condvar, Mutex};

use crate::crash;

/// A thread checks its condition this often, for some tens of microseconds, before it sleeps.
const SPINS: usize = 1500;

/// See the module's documentation.
pub struct Crew {
    threads: usize,
    stack_bytes: usize,
    /// How many helpers have been started. The caller whose job is running holds the lock.
    started: Mutex<usize>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    job: Mutex<Option<&'static (dyn Fn() + Sync)>>,
    /// Counts the jobs. It changes under the lock of `job`, as do the next two.
    posted: AtomicUsize,
    /// The helpers that are inside the job.
    working: AtomicUsize,
    is_dropped: AtomicBool,
    has_job: Condvar,
    is_idle: Condvar,
}

impl Crew {
    /// A crew of this many threads, counting the caller.
    pub fn new(threads: usize, stack_bytes: usize) -> Self {
        Crew { threads: threads.max(1), stack_bytes, started: Mutex::new(0), shared: Arc::default() }
    }

    /// How many threads can work on a job.
    pub fn threads(&self) -> usize {
        self.threads
    }

    /// Calls `work` once with each number below `parts`, and returns when all calls have ended. While the crew has another job, the
    /// caller works alone.
    pub fn run(&self, parts: usize, work: &(dyn Fn(usize) + Sync)) {
        let helpers = parts.min(self.threads).saturating_sub(1);
        let Some(mut started) = self.started.try_lock().filter(|_| helpers > 0) else {
            return (0..parts).for_each(work);
        };
        while *started < helpers && self.start_helper() {
            *started += 1;
        }
        let next = AtomicUsize::new(0);
        let take_parts = || {
            let claims = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            claims.take_while(|part| *part < parts).for_each(work);
        };
        // SAFETY: only the lifetime changes. `_posted` is dropped before `take_parts`, also in a panic, and then no helper has the
        // reference or can get it.
        let job = unsafe { std::mem::transmute::<&(dyn Fn() + Sync), &'static (dyn Fn() + Sync)>(&take_parts) };
        let _posted = Posted::new(&self.shared, job);
        for _ in 0..helpers {
            self.shared.has_job.notify_one();
        }
        take_parts();
    }

    fn start_helper(&self) -> bool {
        let shared = self.shared.clone();
        let thread = std::thread::Builder::new().name("parallel".to_owned()).stack_size(self.stack_bytes);
        thread.spawn(move || shared.help()).is_ok()
    }
}

impl Drop for Crew {
    fn drop(&mut self) {
        let _job = self.shared.job.lock();
        self.shared.is_dropped.store(true, Ordering::Relaxed);
        self.shared.has_job.notify_all();
    }
}

/// A job that helpers may join. Dropping it withdraws the job and waits for those that have joined.
struct Posted<'s>(&'s Shared);

impl<'s> Posted<'s> {
    fn new(shared: &'s Shared, job: &'static (dyn Fn() + Sync)) -> Self {
        let mut slot = shared.job.lock();
        *slot = Some(job);
        shared.posted.fetch_add(1, Ordering::Relaxed);
        Posted(shared)
    }
}

impl Drop for Posted<'_> {
    fn drop(&mut self) {
        let is_busy = || self.0.working.load(Ordering::Relaxed) > 0;
        *self.0.job.lock() = None;
        spin_while(is_busy);
        self.0.is_idle.wait_while(&mut self.0.job.lock(), |_| is_busy());
    }
}

impl Shared {
    fn help(&self) {
        // Without an alternate stack a crash report is only shorter.
        let _ = crash::arm_thread();
        let mut seen = 0;
        loop {
            let is_unchanged = || self.posted.load(Ordering::Relaxed) == seen;
            spin_while(is_unchanged);
            let mut slot = self.job.lock();
            self.has_job.wait_while(&mut slot, |_| is_unchanged() && !self.is_dropped.load(Ordering::Relaxed));
            if self.is_dropped.load(Ordering::Relaxed) {
                return;
            }
            seen = self.posted.load(Ordering::Relaxed);
            let Some(job) = *slot else { continue };
            self.working.fetch_add(1, Ordering::Relaxed);
            drop(slot);
            if catch_unwind(AssertUnwindSafe(job)).is_err() {
                // The caller must not continue as if the part were done.
                std::process::abort();
            }
            let _slot = self.job.lock();
            if self.working.fetch_sub(1, Ordering::Relaxed) == 1 {
                self.is_idle.notify_one();
            }
        }
    }
}

fn spin_while(condition: impl Fn() -> bool) {
    (0..SPINS).take_while(|_| condition()).for_each(|_| std::hint::spin_loop());
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn every_part_has_run_once_when_the_call_returns() {
        let crew = Crew::new(4, 1 << 20);
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| {
                    for parts in (0..2000).map(|round| round % 9) {
                        let runs: Vec<_> = (0..parts).map(|_| AtomicUsize::new(0)).collect();
                        crew.run(parts, &|part| {
                            std::thread::yield_now();
                            runs[part].fetch_add(1, Ordering::Relaxed);
                        });
                        assert!(runs.into_iter().all(|runs| runs.into_inner() == 1));
                    }
                });
            }
        });
    }

    #[test]
    fn parts_run_at_the_same_time() {
        let (crew, all) = (Crew::new(3, 1 << 20), Barrier::new(3));
        let leaders = AtomicUsize::new(0);
        for _ in 0..20 {
            crew.run(3, &|_| {
                leaders.fetch_add(usize::from(all.wait().is_leader()), Ordering::Relaxed);
            });
        }
        assert_eq!(leaders.into_inner(), 20);
    }
}
