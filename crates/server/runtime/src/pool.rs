//! Threads that run jobs in parallel. They start when they are needed, and end after some idle seconds.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::crash;

const IDLE: Duration = Duration::from_secs(10);
const STACK: usize = 4 << 20;

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Box<dyn FnOnce() + Send>>,
    threads: usize,
    idle: usize,
}

/// A bounded set of threads with one queue. Dropping it does not wait for them.
pub struct Pool {
    name: &'static str,
    max_threads: usize,
    shared: Arc<(Mutex<Queue>, Condvar)>,
}

impl Pool {
    /// A pool without threads.
    pub fn new(name: &'static str, max_threads: usize) -> Self {
        Pool { name, max_threads, shared: Arc::default() }
    }

    /// Queues a job. It runs on the calling thread if no other can be started.
    pub fn submit(&self, job: impl FnOnce() + Send + 'static) {
        let mut queue = self.shared.0.lock();
        if queue.idle <= queue.jobs.len() && queue.threads < self.max_threads {
            let shared = self.shared.clone();
            let thread = std::thread::Builder::new().name(self.name.to_owned()).stack_size(STACK);
            queue.threads += usize::from(thread.spawn(move || work(&shared.0, &shared.1)).is_ok());
        }
        if queue.threads == 0 {
            drop(queue);
            return job();
        }
        queue.jobs.push_back(Box::new(job));
        drop(queue);
        self.shared.1.notify_one();
    }
}

fn work(queue: &Mutex<Queue>, has_jobs: &Condvar) {
    // Without an alternate stack a crash report is only shorter.
    let _ = crash::arm_thread();
    let mut queue = queue.lock();
    loop {
        while let Some(job) = queue.jobs.pop_front() {
            MutexGuard::unlocked(&mut queue, job);
        }
        queue.idle += 1;
        let has_timed_out = has_jobs.wait_for(&mut queue, IDLE).timed_out();
        queue.idle -= 1;
        if has_timed_out && queue.jobs.is_empty() {
            queue.threads -= 1;
            return;
        }
    }
}
