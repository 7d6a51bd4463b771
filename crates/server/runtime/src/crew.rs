//! Threads that help their caller with the parts of a job, and with one side job. Both may borrow from the caller's stack.
//!
//! The caller takes parts too, and waits only for helpers that have joined. A helper that gets no CPU in time therefore costs
//! nothing. The threads start with the first job that can use them.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::crash;

/// A thread checks its condition this often, for some tens of microseconds, before it sleeps.
const SPINS: usize = 1500;

/// The two jobs that can be posted at once. A helper looks at the side job first, because that cannot be divided.
const SIDE: usize = 0;
const PARTS: usize = 1;

/// See the module's documentation.
pub struct Crew {
    threads: usize,
    stack_bytes: usize,
    /// How many helpers have been started.
    started: Mutex<usize>,
    /// The caller whose job is running holds its lock.
    owners: [Mutex<()>; 2],
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    jobs: Mutex<[Option<&'static (dyn Fn() + Sync)>; 2]>,
    /// Counts the jobs. It changes under the lock of `jobs`, as do the next two.
    posted: AtomicUsize,
    /// The helpers that are inside each job.
    working: [AtomicUsize; 2],
    is_dropped: AtomicBool,
    has_job: Condvar,
    is_idle: Condvar,
}

impl Crew {
    /// A crew of this many threads, counting the caller.
    pub fn new(threads: usize, stack_bytes: usize) -> Self {
        let (started, owners, shared) = Default::default();
        Crew { threads: threads.max(1), stack_bytes, started, owners, shared }
    }

    /// How many threads can work on a job.
    pub fn threads(&self) -> usize {
        self.threads
    }

    /// Calls `work` once with each number below `parts`, and returns when all calls have ended. While the crew has another job, the
    /// caller works alone.
    pub fn run(&self, parts: usize, work: &(dyn Fn(usize) + Sync)) {
        let next = AtomicUsize::new(0);
        let take_parts = || {
            let claims = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            claims.take_while(|part| *part < parts).for_each(work);
        };
        self.offer(PARTS, parts, &take_parts, take_parts);
    }

    /// Calls `main`, which may call [`Crew::run`], while a helper calls `side`. If none has begun to by then, the caller does.
    pub fn run_beside(&self, main: &mut dyn FnMut(), side: &mut (dyn FnMut() + Send)) {
        let unclaimed = Mutex::new(Some(side));
        let take_side = || {
            let side = unclaimed.lock().take();
            side.into_iter().for_each(|side| side());
        };
        self.offer(SIDE, 2, &take_side, || {
            main();
            take_side();
        });
    }

    /// Lets helpers call `job` during `own`, up to `threads` with the caller, and waits for those that have.
    fn offer(&self, slot: usize, threads: usize, job: &(dyn Fn() + Sync), own: impl FnOnce()) {
        let helpers = threads.min(self.threads).saturating_sub(1);
        let Some(_owner) = self.owners[slot].try_lock().filter(|_| helpers > 0) else { return own() };
        let mut started = self.started.lock();
        while *started < helpers && self.start_helper() {
            *started += 1;
        }
        drop(started);
        // SAFETY: only the lifetime changes. `_posted` is dropped before this call ends, also in a panic, and then no helper has the
        // reference or can get it.
        let job = unsafe { std::mem::transmute::<&(dyn Fn() + Sync), &'static (dyn Fn() + Sync)>(job) };
        let _posted = Posted::new(&self.shared, slot, job);
        for _ in 0..helpers {
            self.shared.has_job.notify_one();
        }
        own();
    }

    fn start_helper(&self) -> bool {
        let shared = self.shared.clone();
        let thread = std::thread::Builder::new().name("parallel".to_owned()).stack_size(self.stack_bytes);
        thread.spawn(move || shared.help()).is_ok()
    }
}

impl Drop for Crew {
    fn drop(&mut self) {
        let _jobs = self.shared.jobs.lock();
        self.shared.is_dropped.store(true, Ordering::Relaxed);
        self.shared.has_job.notify_all();
    }
}

/// A job that helpers may join. Dropping it withdraws the job and waits for those that have joined.
struct Posted<'s>(&'s Shared, usize);

impl<'s> Posted<'s> {
    fn new(shared: &'s Shared, slot: usize, job: &'static (dyn Fn() + Sync)) -> Self {
        let mut jobs = shared.jobs.lock();
        jobs[slot] = Some(job);
        shared.posted.fetch_add(1, Ordering::Relaxed);
        Posted(shared, slot)
    }
}

impl Drop for Posted<'_> {
    fn drop(&mut self) {
        let Posted(shared, slot) = *self;
        let is_busy = || shared.working[slot].load(Ordering::Relaxed) > 0;
        shared.jobs.lock()[slot] = None;
        spin_while(is_busy);
        shared.is_idle.wait_while(&mut shared.jobs.lock(), |_| is_busy());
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
            let mut jobs = self.jobs.lock();
            self.has_job.wait_while(&mut jobs, |_| is_unchanged() && !self.is_dropped.load(Ordering::Relaxed));
            if self.is_dropped.load(Ordering::Relaxed) {
                return;
            }
            seen = self.posted.load(Ordering::Relaxed);
            for slot in [SIDE, PARTS] {
                let Some(job) = jobs[slot] else { continue };
                self.working[slot].fetch_add(1, Ordering::Relaxed);
                if MutexGuard::unlocked(&mut jobs, || catch_unwind(AssertUnwindSafe(job))).is_err() {
                    // The caller must not continue as if the part were done.
                    std::process::abort();
                }
                if self.working[slot].fetch_sub(1, Ordering::Relaxed) == 1 {
                    self.is_idle.notify_all();
                }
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
                        let runs = Vec::from_fn(parts, |_| AtomicUsize::new(0));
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
    fn a_helper_runs_the_side_job_and_then_joins_the_parts() {
        let (crew, both) = (Crew::new(2, 1 << 20), Barrier::new(2));
        let (mut sides, parts) = (0, AtomicUsize::new(0));
        for _ in 0..20 {
            let mut main = || {
                both.wait();
                crew.run(2, &|_| {
                    both.wait();
                    parts.fetch_add(1, Ordering::Relaxed);
                });
            };
            crew.run_beside(&mut main, &mut || {
                both.wait();
                sides += 1;
            });
        }
        Crew::new(1, 1 << 20).run_beside(&mut || {}, &mut || sides += 1);
        assert_eq!((sides, parts.into_inner()), (21, 40));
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
