//! The request in progress of one client, and what it waits for.
//!
//! ```text
//!                  ┌─ Client::suspend(wait) ─► suspended ─ Client::resume ─┐
//!   parsed ─► running ◄────────────────────────────────────────────────────┘
//!                  └─ Client::end_request ─► its place in a queue and its progress are dropped
//! ```
//!
//! | [`Wait`] | The request | Resumed by |
//! |---|---|---|
//! | `Parked` | has not run, and starts again with its checks | see [`Obstacle`] |
//! | `Replicated` | runs when the replicas have it | `Message::Acknowledged`, its deadline, a role change |
//! | `Keys` | is blocked, as `BLPOP` | a write to one of its keys, its deadline, `Message::Unblock` |
//! | `Replicas`, `Durable`, `Condition` | is blocked, as `WAIT` | an acknowledgement, its deadline, `Message::Unblock` |
//! | `Action` | continues on another thread, as `SAVE` | `Message::Answered` |
//! | `Output` | has not been parsed | the client reading its replies, or its deadline |
//! | `HotLock` | has not been parsed | its thread getting the hot lock |
//! | `Turn` | has not been parsed | the event loop, when it has served its other clients |

use std::any::Any;
use std::sync::{Arc, OnceLock};

use command::unpacked::Unpacked;
use engine::lease::Attempt;
use engine::wait_queue::Conflict;
use keyspace::{ShardId, UnixMillis, WaitEntry};
use resp::args::OwnedArgs;
use structures::hint::unlikely_some;

/// Why a request is suspended. The client's further input is not executed meanwhile.
#[derive(Debug)]
pub enum Wait {
    /// It cannot run yet.
    Parked(Obstacle, OwnedArgs),
    /// It runs again when `wanted` replicas have reached `offset` (`CLUSTER SETSLOT`, `PSYNC FAILOVER`).
    Replicated { args: OwnedArgs, wanted: i64, offset: u64, deadline: Option<UnixMillis> },
    /// It is blocked on keys.
    Keys(Arc<WaitEntry>),
    /// `WAIT`: until `wanted` replicas have acknowledged `offset`.
    Replicas { wanted: i64, offset: u64, deadline: Option<UnixMillis> },
    /// `WAITAOF`: until `offset` is on the local disk, if `local` is 1, and on that of so many replicas.
    Durable { local: i64, replicas: i64, offset: u64, deadline: Option<UnixMillis> },
    /// Until a condition holds. `poll` has a type of the crate that runs commands.
    Condition { poll: Box<dyn Any + Send>, deadline: Option<UnixMillis> },
    /// Another thread completes it (`SAVE`, `SHUTDOWN`, `MIGRATE`) and posts the reply.
    Action,
    /// Too much output is unsent. A client that reads none until this time may be one that sends everything first.
    Output(UnixMillis),
    /// The client is hot, and another thread has the hot lock.
    HotLock,
    /// The client has used up its turn.
    Turn,
}

/// What keeps a parked request from running.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// A shard, the gate, the global lock or a long script. Its [`Attempt`] is queued there, and gets `Message::Wake`.
    Lock,
    /// Admission holds it back, as during `CLIENT PAUSE`. Retried at `Message::Recheck`.
    Pause,
    /// `MIGRATE` is sending one of its keys. Retried at `Message::Recheck`.
    Migration,
    /// Another thread reads a file or decodes a payload for it, and then posts `Message::Wake`. Or it conflicts with
    /// a running `SAVE`, and is retried at `Message::Recheck`.
    Preparation,
    /// Eviction has not freed enough memory. Retried at this time, or when the wait queue wakes it.
    Memory(UnixMillis),
    /// A replica or an index lags. Retried at this time.
    Throttle(UnixMillis),
    /// It runs in steps, and is between two. Retried at this time, or at `Message::Wake`.
    Step(UnixMillis),
}

impl Wait {
    /// When it ends by itself, or is retried.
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

    /// Whether an acknowledgement of a replica or of the AOF may end it.
    pub fn needs_acks(&self) -> bool {
        matches!(self, Wait::Replicated { .. } | Wait::Replicas { .. } | Wait::Durable { .. } | Wait::Condition { .. })
    }

    /// Whether the client counts as paused: it is parked without a place in a queue or a timer.
    pub fn is_pause(&self) -> bool {
        matches!(self, Wait::Parked(Obstacle::Pause | Obstacle::Migration | Obstacle::Preparation, _))
    }

    /// Whether the client counts as blocked in `CLIENT LIST` and `INFO`.
    pub(crate) fn is_blocking(&self) -> bool {
        matches!(self, Wait::Keys(_) | Wait::Action) || self.needs_acks() || self.is_pause()
    }
}

/// Everything that belongs to a client's current request, and must not reach the next one.
pub struct Request {
    /// Its place in the queue of a lock.
    pub attempt: Attempt,
    progress: Option<Box<Progress>>,
    pub(crate) wait: Option<Wait>,
}

/// What a request keeps from one try to the next.
#[derive(Default)]
pub struct Progress {
    /// What it needed when it was rolled back.
    pub rerun: Option<Rerun>,
    /// The value that another thread decodes for it.
    pub unpacked: Option<Unpacked>,
    /// Its state, if it runs in steps.
    pub task: Option<Box<dyn Any + Send>>,
    /// What the disk thread reads for it.
    pub file_input: Option<Arc<FileRead>>,
    /// Its [`Wait::Replicated`] is over.
    pub is_replicated: bool,
}

impl Request {
    pub(crate) fn new(client: u64) -> Self {
        Request { attempt: Attempt::new(client), progress: None, wait: None }
    }

    /// What earlier tries have left, if anything.
    #[inline(always)]
    pub fn progress(&self) -> Option<&Progress> {
        unlikely_some(self.progress.as_deref())
    }

    /// The same, for a change.
    pub fn progress_mut(&mut self) -> &mut Progress {
        self.progress.get_or_insert_default()
    }

    /// Takes a part out of the progress, if there is any.
    #[inline]
    pub fn take<T>(&mut self, part: impl FnOnce(&mut Progress) -> &mut Option<T>) -> Option<T> {
        part(self.progress.as_mut()?).take()
    }

    /// What it needed when it was rolled back.
    #[inline]
    pub fn rerun(&self) -> Option<&Rerun> {
        self.progress()?.rerun.as_ref()
    }

    /// Whether it has waited for its replicas already.
    pub fn is_replicated(&self) -> bool {
        self.progress().is_some_and(|progress| progress.is_replicated)
    }

    /// It will not be tried again.
    #[inline]
    pub fn finish(&mut self) {
        self.attempt.reset();
        self.progress = None;
    }
}

/// What a script or a transaction that was rolled back needs when it starts again.
#[derive(Clone, Debug, Default)]
pub struct Rerun {
    /// The shards of the keys that it touched.
    pub shards: Vec<ShardId>,
    /// It needs the global lock.
    pub alone: bool,
    /// How often it has started.
    pub times: u32,
    /// How many lines it has logged, which are not logged again.
    pub lines: usize,
    /// It runs for long, and records its keys from the start.
    pub keeps: bool,
    /// What it waits for before it starts.
    pub conflict: Option<Conflict>,
    /// How often it has been rolled back at a key that another operation held or had claimed.
    pub conflicts: u32,
}

/// The content of a file, or the text of an error.
pub type FileInput = Result<Vec<u8>, Vec<u8>>;

/// A request to the disk thread for a parked command.
pub struct FileRead {
    /// How many writes of the file were requested before it.
    pub version: u64,
    /// Set by the disk thread.
    pub result: OnceLock<FileInput>,
}
