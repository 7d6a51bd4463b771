//! The path of a request, in stages.
//!
//! ```text
//!   dispatch ─► admission ─► eviction ─► locking ─► execution ─► effects
//!      │            └───────────┴───────────┴───────────┴─► waiting: the request is suspended (`session::Wait`)
//!      └─► transaction, script: several commands under one set of locks, each through execution
//! ```
//!
//! A stage uses only those above it in this table. `cargo xtask tidy` checks its imports and its calls of the
//! executor's methods. The executor stores the state of every stage, so it alone names types of later ones.
//!
//! | Stage | Responsibility |
//! |---|---|
//! | [`executor`] | What one thread needs to run commands; which command a request names |
//! | [`admission`] | Whether a connection or a command is accepted, refused or delayed |
//! | [`effects`] | What follows from a command: commit, held replies, messages, tracking, statistics |
//! | [`eviction`] | Making room under `maxmemory` |
//! | [`locking`] | Which shards a command needs, and taking them; `WATCH` |
//! | [`waiting`] | Blocking on keys, and work that another thread does before a command runs |
//! | [`execution`] | The loop that runs commands; the calls that handlers get |
//! | [`script`] | The calls of a script, and its restart |
//! | [`transaction`] | The queue of `MULTI`, and `EXEC` |
//! | [`dispatch`] | Takes one request of a client through the stages |

use command::registry::RowId;
use command::row::Row;
use engine::id::ShardId;
use engine::lease::Taken;
use resp::args::Args;
use session::{Client, Obstacle};
use smallvec::SmallVec;
use structures::hint::cold_path;

use crate::handlers::Bound;

pub mod admission;
pub mod dispatch;
pub mod effects;
pub mod eviction;
pub mod execution;
pub mod executor;
pub mod locking;
pub mod script;
pub mod transaction;
pub mod waiting;

pub use self::execution::{call, feature_call, task};
pub use self::executor::{Executor, OwnTask, Pending};

/// What an operation runs for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Purpose {
    /// One command of a client.
    #[default]
    Client,
    /// The queue of a transaction.
    Exec,
    /// A script, within the operation of the command that has called it.
    Script {
        /// That command is obeyed.
        obeys: bool,
    },
    /// What our primary has sent. It is obeyed, and stands in our journal already.
    Stream,
    /// One command of a file, or a plan of many that commits once. It is obeyed, and never logged.
    Replay,
    /// Commands for slots that move to this server. They are obeyed, and logged.
    Migration,
}

impl Purpose {
    /// Whether each command that the executor performs is an operation of its own.
    pub(crate) fn is_one_command(self) -> bool {
        matches!(self, Purpose::Client | Purpose::Replay)
    }

    /// Whether commands are executed as they stand, whatever the rules of this server are.
    fn obeys(self) -> bool {
        matches!(self, Purpose::Stream | Purpose::Replay | Purpose::Migration | Purpose::Script { obeys: true })
    }

    /// Whether the effects of commands are appended to the journal of a primary.
    fn is_logged(self) -> bool {
        !self.obeys() || self == Purpose::Migration
    }
}

/// The result of one try to run a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It has its reply, or has blocked.
    Done,
    /// Something has changed: it starts again at once, with its checks.
    Retry,
    /// It was rolled back, and starts again as its [`Rerun`](session::Rerun) says.
    Restart,
    /// It is suspended, and starts again when the obstacle may be gone.
    Park(Obstacle),
}

impl Outcome {
    /// What becomes of a request unless it has got its locks.
    #[inline(always)]
    pub(crate) fn unless_taken(taken: Taken, client: &Client) -> Result<(), Outcome> {
        if taken != Taken::Yes {
            cold_path();
        }
        match taken {
            Taken::Yes => Ok(()),
            Taken::Again => Err(Outcome::Retry),
            Taken::Parked if client.request.attempt.is_waiting() => Err(Outcome::Park(Obstacle::Lock)),
            // Only keys that `MIGRATE` has frozen have no queue.
            Taken::Parked => Err(Outcome::Park(Obstacle::Migration)),
        }
    }
}

/// A command with all that is known of it. It is admitted and has its shards before it is performed.
#[derive(Clone, Copy)]
pub struct Ready<'c> {
    pub id: RowId,
    pub row: &'static Row,
    pub args: Args<'c>,
    pub bound: Bound,
}

pub(crate) type Shards = SmallVec<ShardId, 16>;
