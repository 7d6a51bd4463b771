//! What is done on threads of the host, so that nobody waits for it.

use keyspace::Db;
use value::Value;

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
    /// Runs disk I/O of the replication backlog and of other temporary files, in order, on a thread that does nothing else.
    fn for_backlog(&self, job: Box<dyn FnOnce() + Send>) {
        let _blocking = crate::event_loop::exempt(crate::event_loop::Exemption::Simulated);
        job();
    }
    /// Makes the control thread look at what is due.
    fn wake_control(&self);
}
