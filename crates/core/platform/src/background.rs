//! What is done on threads of the host, so that nobody waits for it.

use keyspace::Db;
use parking_lot::Mutex;
use value::Value;

/// How work is to be divided for [`Background::run_parts`].
#[derive(Clone, Copy, Debug)]
pub struct Parallelism {
    /// How many parts can run at once.
    pub threads: usize,
    /// The least number of small commands or keys for which other threads are worth waking.
    pub grain: usize,
}

/// See the head of this file.
pub trait Background: Send + Sync {
    /// Frees values.
    fn free(&self, garbage: Vec<Value>);
    /// Frees whole databases.
    fn free_dbs(&self, dbs: Vec<Db>);
    /// How many values and keys that were given to be freed are yet to be.
    fn pending_garbage(&self) -> usize {
        0
    }
    /// Does something that takes long.
    fn elsewhere(&self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
    /// Runs a long computation, in parallel with others.
    fn compute(&self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
    /// Compresses data that a replica waits for, on a thread that runs no long jobs.
    fn for_compression(&self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
    /// How work is to be divided. A host without threads divides even little work, so that tests and simulations cover that.
    fn parallelism(&self) -> Parallelism {
        Parallelism { threads: 2, grain: 4 }
    }
    /// Calls `work` once with each number below `parts`, in any order and perhaps in parallel, and waits for all calls. A host
    /// without threads goes backwards, which exposes a caller that depends on the order.
    fn run_parts(&self, parts: usize, work: &(dyn Fn(usize) + Sync)) {
        (0..parts).rev().for_each(work);
    }
    /// Calls `main` on this thread, and `side` perhaps in parallel on another, and waits for both. `main` may call `run_parts`.
    fn run_beside(&self, main: &mut dyn FnMut(), side: &mut (dyn FnMut() + Send)) {
        main();
        side();
    }
    /// Runs disk I/O of the replication backlog and of other temporary files, in order, on a thread that does nothing else.
    fn for_backlog(&self, job: Box<dyn FnOnce() + Send>) {
        let _blocking = crate::event_loop::exempt(crate::event_loop::Exemption::Simulated);
        job();
    }
    /// Makes the control thread look at what is due.
    fn wake_control(&self);
}

/// Passes each item to `work` through [`Background::run_parts`], and returns the results in the order of the items.
pub fn map_in_parallel<T: Send, R: Send>(
    host: &dyn Background,
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let slots: Vec<_> = items.into_iter().map(|item| Mutex::new((Some(item), None))).collect();
    host.run_parts(slots.len(), &|part| {
        let (item, result) = &mut *slots[part].lock();
        *result = item.take().map(&work);
    });
    slots.into_iter().map(|slot| slot.into_inner().1.expect("every part has run")).collect()
}
