//! The state of a shutdown in progress. `service::shutdown` takes its steps.

use std::time::Duration;

use config::ShutdownFlags;
use keyspace::UnixMillis;
use parking_lot::Mutex;

/// How a server is to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Wish {
    /// A snapshot is written even if there are no save points.
    pub save: bool,
    /// None is written even if there are.
    pub nosave: bool,
    /// Replicas are not waited for.
    pub now: bool,
    /// What goes wrong on the way prevents nothing.
    pub force: bool,
    /// A primary that votes in a cluster does not end.
    pub safe: bool,
    /// A replica takes over first, if one has all that was written before the wish to end.
    pub failover: bool,
    /// Then the program begins anew, after this time.
    pub again: Option<Duration>,
    /// Then the installed binary is executed. The shutdown fails if that would lose data.
    pub restart: bool,
}

impl From<&ShutdownFlags> for Wish {
    fn from(&ShutdownFlags { save, nosave, now, force, safe, failover }: &ShutdownFlags) -> Wish {
        Wish { save, nosave, now, force, safe, failover, ..Wish::default() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// A client's `SAVE` is running, which Redis would finish before it handles a signal.
    BehindSave,
    /// The control thread has not seen it.
    Asked,
    /// A replica is taking over. The time is the end of `shutdown-timeout`.
    Failover(Handover, UnixMillis),
    /// Replicas are waited for, until then.
    Replicas(UnixMillis),
    /// The last snapshot is to be written.
    Save,
    /// It is being written.
    Saves,
    /// It could not be.
    Failed,
    /// ABORT was sent.
    Aborted,
}

/// How far the failover before a shutdown has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Handover {
    /// In a cluster: writes are paused, and no replica has caught up yet.
    Choosing,
    /// The command for the replica waits for the global lock.
    Telling,
    /// The replica has until then to win its election.
    Told { until: UnixMillis },
    /// The Sentinels have until then to send `FAILOVER`.
    AskingSentinels { until: UnixMillis },
    /// One of them has.
    BySentinel,
    /// This server is a replica now, and has until then to acknowledge its successor.
    Following { until: UnixMillis },
}

/// A client that waits for the result of its `SHUTDOWN`, and its thread.
pub type Waiter = (u64, usize);

/// A shutdown in progress.
#[derive(Clone, Copy)]
pub struct Progress {
    pub wish: Wish,
    pub stage: Stage,
    /// The end of the journal when it was requested.
    pub offset: u64,
    /// A client has asked for it, not only a signal.
    pub has_waiters: bool,
}

/// The shutdown in progress, if there is one.
#[derive(Default)]
pub struct Shutdown(Mutex<Option<(Progress, Vec<Waiter>)>>);

impl Shutdown {
    /// Starts a shutdown and returns true, or adds the waiter to the one in progress. `start` is called before another thread can
    /// see a new one, and returns the end of the journal.
    pub fn request(&self, wish: Wish, waiter: Option<Waiter>, start: impl FnOnce() -> u64) -> bool {
        let mut state = self.0.lock();
        let is_new = state.is_none();
        let new = || (Progress { wish, stage: Stage::Asked, offset: start(), has_waiters: false }, Vec::new());
        let (progress, waiters) = state.get_or_insert_with(new);
        // A request to stop outranks a restart.
        progress.wish.restart &= wish.restart;
        waiters.extend(waiter);
        progress.has_waiters = !waiters.is_empty();
        is_new
    }

    /// Whether a shutdown has been requested and has neither failed nor been aborted.
    pub fn is_under_way(&self) -> bool {
        self.progress().is_some_and(|it| !matches!(it.stage, Stage::Failed | Stage::Aborted))
    }

    pub fn progress(&self) -> Option<Progress> {
        self.0.lock().as_ref().map(|(progress, _)| *progress)
    }

    /// Returns false if no shutdown is in progress.
    pub fn set_stage(&self, stage: Stage) -> bool {
        self.0.lock().as_mut().map(|(progress, _)| progress.stage = stage).is_some()
    }

    /// Moves on from the stage `from`, unless another thread has changed it.
    pub fn advance(&self, from: Stage, to: Stage) {
        if let Some((progress, _)) = self.0.lock().as_mut().filter(|(progress, _)| progress.stage == from) {
            progress.stage = to;
        }
    }

    /// Gives the shutdown up, and returns the clients that wait for it.
    pub fn cancel(&self) -> Vec<Waiter> {
        self.0.lock().take().map_or_default(|(_, waiters)| waiters)
    }
}
