//! The state of a client's current request, and the reasons why it can be suspended.
//!
//! ```text
//!                  ┌─ Client::suspend(wait) ─► suspended ─ Client::resume ─┐
//!   parsed ─► running ◄────────────────────────────────────────────────────┘
//!                  └─ Client::end_request ─► its lock queue entry and its progress are dropped
//! ```
//!
//! | [`Wait`] | The request | Resumed by |
//! |---|---|---|
//! | `Parked` | has not run, and is dispatched again from the start | see [`Obstacle`] |
//! | `Replicated` | runs once the replicas have caught up | `Message::Acknowledged`, its deadline, a role change |
//! | `Keys` | is blocked, as `BLPOP` | a write to one of its keys, its deadline, `Message::Unblock` |
//! | `Replicas`, `Durable`, `Condition` | is blocked, as `WAIT` | an ack, its deadline, `Message::Unblock` |
//! | `Action` | continues on another thread, as `SAVE` | `Message::Answered` |
//! | `Output` | has not been parsed | the client reading its replies, or its deadline |
//! | `HotLock` | has not been parsed | its thread getting the lock for contended keys |
//! | `Turn` | has not been parsed | the event loop, when it has served its other clients |

use std::any::Any;
use std::sync::{Arc, OnceLock};

use command::unpacked::Unpacked;
use engine::lease::Attempt;
use engine::wait_queue::Conflict;
use keyspace::{ShardId, UnixMillis, WaitEntry};
use resp::args::OwnedArgs;
use structures::hint::unlikely_some;

/// Why a request is suspended. The client's later requests do not run meanwhile.
#[derive(Debug)]
pub enum Wait {
    /// The request cannot run yet. It is retried later with these arguments.
    Parked(Obstacle, OwnedArgs),
    /// The request runs again when `wanted` replicas have reached `offset` (`CLUSTER SETSLOT`, `PSYNC FAILOVER`).
    Replicated { args: Box<OwnedArgs>, wanted: i64, offset: u64, deadline: Option<UnixMillis> },
    /// The request is blocked on keys (`BLPOP`, `XREAD BLOCK`).
    Keys(Arc<WaitEntry>),
    /// `WAIT`: until `wanted` replicas have acknowledged `offset`.
    Replicas { wanted: i64, offset: u64, deadline: Option<UnixMillis> },
    /// `WAITAOF`: until `offset` is fsynced on `replicas` replicas, and locally if `local` is 1.
    Durable { local: i64, replicas: i64, offset: u64, deadline: Option<UnixMillis> },
    /// Until a condition holds. `poll` is type-erased, because the crate that runs commands defines its type.
    Condition { poll: Box<dyn Any + Send>, deadline: Option<UnixMillis> },
    /// Another thread completes the request (`SAVE`, `SHUTDOWN`, `MIGRATE`) and posts the reply.
    Action,
    /// Backpressure: too much output is unsent. If the client reads nothing by this time, it is resumed, because it may
    /// be sending its whole pipeline before it reads, and both sides would then wait forever.
    Output(UnixMillis),
    /// The client often contends with others for the same keys. Such clients take turns under one *hot lock*, which is
    /// cheaper than competing for shards. Another thread has that lock now.
    HotLock,
    /// The client has used up its share of this event loop iteration.
    Turn,
}

/// What keeps a parked request from running.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// A shard lock, the global lock or its gate, or a key that a long script holds. The request's [`Attempt`] is
    /// queued there, and gets `Message::Wake`.
    Lock,
    /// Admission has paused the request, as during `CLIENT PAUSE`. Retried at `Message::Recheck`.
    Pause,
    /// `MIGRATE` is sending one of its keys. Retried at `Message::Recheck`.
    Migration,
    /// Another thread is reading a file or decoding a payload for the request, and then posts `Message::Wake`. Or the
    /// request conflicts with a running `SAVE`, and is retried at `Message::Recheck`.
    Preparation,
    /// Eviction has not freed enough memory. Retried at this time, or earlier if memory becomes available.
    Memory(UnixMillis),
    /// The request is throttled because a replica or a search index lags. Retried at this time.
    Throttle(UnixMillis),
    /// The command runs in several steps, and is between two of them. Retried at this time, or at `Message::Wake`.
    Step(UnixMillis),
}

impl Wait {
    /// When the wait times out, or the request is retried.
    pub fn deadline(&self) -> Option<UnixMillis> {
        match self {
            Wait::Parked(Obstacle::Memory(at) | Obstacle::Throttle(at) | Obstacle::Step(at), _) | Wait::Output(at) => {
                Some(*at)
            }
            Wait::Keys(entry) => entry.deadline,
            Wait::Replicated { deadline, .. }
            | Wait::Replicas { deadline, .. }
            | Wait::Durable { deadline, .. }
            | Wait::Condition { deadline, .. } => *deadline,
            Wait::Parked(..) | Wait::Action | Wait::HotLock | Wait::Turn => None,
        }
    }

    /// Whether an acknowledgement from a replica, or an AOF fsync, may end the wait.
    pub fn needs_acks(&self) -> bool {
        matches!(self, Wait::Replicated { .. } | Wait::Replicas { .. } | Wait::Durable { .. } | Wait::Condition { .. })
    }

    /// Whether the client counts as paused: it is parked, with neither a lock queue entry nor a timer.
    pub fn is_pause(&self) -> bool {
        matches!(self, Wait::Parked(Obstacle::Pause | Obstacle::Migration | Obstacle::Preparation, _))
    }

    /// Whether the client counts as blocked in `CLIENT LIST` and `INFO`.
    pub(crate) fn is_blocking(&self) -> bool {
        matches!(self, Wait::Keys(_) | Wait::Action) || self.needs_acks() || self.is_pause()
    }
}

/// The state of a client's current request. None of it carries over to the next request.
pub struct Request {
    /// The request's place in a lock queue.
    pub attempt: Attempt,
    progress: Option<Box<Progress>>,
    pub(crate) wait: Option<Wait>,
}

/// The state that a request keeps between retries.
#[derive(Default)]
pub struct Progress {
    /// What the request needs in order to run again after a rollback (see [`Rerun`]).
    pub rerun: Option<Rerun>,
    /// The `RESTORE` payload that another thread decodes for the request.
    pub unpacked: Option<Unpacked>,
    /// The state of a command that runs in several steps.
    pub task: Option<Box<dyn Any + Send>>,
    /// The file that the disk thread reads for the request.
    pub file_input: Option<Arc<FileRead>>,
    /// The request's [`Wait::Replicated`] has ended.
    pub is_replicated: bool,
}

impl Request {
    pub(crate) fn new(client: u64) -> Self {
        Request { attempt: Attempt::new(client), progress: None, wait: None }
    }

    /// The state saved by earlier attempts, if any.
    #[inline(always)]
    pub fn progress(&self) -> Option<&Progress> {
        unlikely_some(self.progress.as_deref())
    }

    /// The saved state, which is created if there is none.
    pub fn progress_mut(&mut self) -> &mut Progress {
        self.progress.get_or_insert_default()
    }

    /// Takes one field out of the saved state, if it is set.
    #[inline]
    pub fn take<T>(&mut self, part: impl FnOnce(&mut Progress) -> &mut Option<T>) -> Option<T> {
        part(self.progress.as_mut()?).take()
    }

    /// What the request needs in order to run again, if it was rolled back.
    #[inline]
    pub fn rerun(&self) -> Option<&Rerun> {
        self.progress()?.rerun.as_ref()
    }

    /// Whether the request has already waited for the replicas.
    pub fn is_replicated(&self) -> bool {
        self.progress().is_some_and(|progress| progress.is_replicated)
    }

    /// Ends the request: leaves the lock queue, and drops the saved state.
    #[inline]
    pub fn finish(&mut self) {
        self.attempt.reset();
        self.progress = None;
    }
}

/// What a script or a transaction needs in order to run again after a rollback.
///
/// Unlike in Redis, scripts run in parallel, each with only the shards of its keys. If a script accesses an undeclared
/// key whose shard is locked, or turns out to need the global lock, its writes are undone and it starts again. A
/// transaction is rolled back with the script that it contains. The client sees only the last attempt.
#[derive(Clone, Debug, Default)]
pub struct Rerun {
    /// The shards of the keys that it accessed, which the next attempt locks up front.
    pub shards: Vec<ShardId>,
    /// The next attempt needs the global lock.
    pub alone: bool,
    /// How many times it has started.
    pub times: u32,
    /// How many log lines it has written. The next attempt does not repeat them.
    pub lines: usize,
    /// The script has turned out to run long. The next attempt reserves each key that it accesses, and unlocks the
    /// shards, so that other clients can use the remaining keys in them.
    pub keeps: bool,
    /// The conflict that must end before it starts again.
    pub conflict: Option<Conflict>,
    /// How many times it was rolled back because a long script held one of its keys, or an older request was waiting
    /// for that key.
    pub conflicts: u32,
}

/// The content of a file, or the text of an error.
pub type FileInput = Result<Vec<u8>, Vec<u8>>;

/// A file that the disk thread reads for a parked command, such as the ACL file for `ACL LOAD`.
pub struct FileRead {
    /// For `ACL LOAD`: how many saves of the ACL file were requested before this read. If another save is requested,
    /// the file is read again, so that stale content does not undo the saved change. 0 for other commands.
    pub version: u64,
    /// Set by the disk thread.
    pub result: OnceLock<FileInput>,
}
