//! The handle of a feature that takes snapshots on a thread of its own.

use std::ops::Deref;
use std::time::Duration;

use engine::background::Sleeper;
use engine::lease::Taken;
use persistence::Dataset;

use crate::handle::Handle;
use crate::run::{Executor, OwnTask};
use crate::server::Server;

/// A [`Handle`] that can also stop all commands to read the data set.
#[derive(Clone, Copy)]
pub struct BackupHandle<'s> {
    handle: Handle<'s>,
    server: &'s Server,
    /// The executor under whose number it takes locks. One thread at a time may do so.
    pub me: usize,
}

impl<'s> Deref for BackupHandle<'s> {
    type Target = Handle<'s>;

    fn deref(&self) -> &Handle<'s> {
        &self.handle
    }
}

impl<'s> BackupHandle<'s> {
    pub fn new(server: &'s Server, me: usize) -> Self {
        BackupHandle { handle: server.handle(), server, me }
    }

    /// The journal offset that no failover can undo; unlimited without `durability replicated`.
    pub fn committed(&self) -> u64 {
        if self.server.durability.is_on() { self.journal.committed.get().0 } else { u64::MAX }
    }

    /// Runs `work` under the global lock, and sleeps until it has that. `None` after the timeout.
    pub fn with_dataset<R>(
        &self,
        mut timeout: Option<Duration>,
        work: impl FnOnce(&mut Dataset<'_>) -> R,
    ) -> Option<R> {
        const POLL: Duration = Duration::from_millis(50);
        let sleeper = Sleeper::new();
        let mut executor = Executor::with_wake(self.server, &[], self.me, sleeper.clone());
        let mut attempt = executor.new_attempt(OwnTask::Save);
        loop {
            match (executor.lease.take_global_lock(&mut attempt), &mut timeout) {
                (Taken::Yes, _) => break,
                (Taken::Again, None) => {}
                (Taken::Parked, None) => sleeper.sleep(),
                (_, Some(left)) => {
                    *left = left.checked_sub(POLL)?;
                    self.host.sleep(POLL);
                }
            }
        }
        let result = work(&mut executor.dataset());
        executor.lease.release();
        Some(result)
    }
}
