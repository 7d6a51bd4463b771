//! What event loops know of the log, and what they have ordered its writer to do. Its lock is never held during a disk call.

use std::collections::VecDeque;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use journal::{History, Hold, ReplOffset};
use log_text::Complaint;

use super::format::{Identity, Point};
use super::pace::{Backoff, Pace};

/// Why the log does not have the latest writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Cause {
    /// There is no snapshot from which it could continue, as after a change of `save`, `appendonly`, `dir` or `dbfilename`.
    NoSnapshot,
    /// The data have changed in a way that the journal does not show.
    Unjournaled,
    /// The data were replaced, as by a full sync.
    Replaced,
    /// The last snapshot lacks keys.
    LacksKeys,
    /// Another process has written or removed the snapshot file.
    SnapshotChanged,
    /// Its files cannot be written, for this reason.
    Failed(String),
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cause::NoSnapshot => "it has no snapshot to continue",
            Cause::Unjournaled => "a write has bypassed replication",
            Cause::Replaced => "the data were replaced without a snapshot file",
            Cause::LacksKeys => "the last snapshot lacks keys",
            Cause::SnapshotChanged => "another process has changed or removed the snapshot file",
            Cause::Failed(reason) => reason,
        })
    }
}

/// Whether a crash would lose acknowledged writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum State {
    /// The configuration asks for no log.
    Off,
    /// It would not.
    Ok,
    /// It would lose the latest, because replies do not wait for the log.
    Behind,
    /// It would lose the writes since this happened, or since the snapshot if that has cost the log its files. The next snapshot resumes the log.
    Ended(Cause),
}

impl State {
    /// Its name in `INFO`.
    pub fn name(&self) -> &'static str {
        match self {
            State::Off => "off",
            State::Ok => "ok",
            State::Behind => "behind",
            State::Ended(_) => "ended",
        }
    }
}

/// One file of the log, which is created when it has something to store.
pub(super) struct Segment {
    pub(super) id: u64,
    /// The snapshot file beside which it lies.
    pub(super) snapshot: PathBuf,
    pub(super) start: Point,
    pub(super) identity: Identity,
    /// Segments that continue each other have the same number.
    pub(super) chain: u64,
}

pub(super) enum Order {
    /// The journal goes into this segment from its start on.
    Begin(Arc<Segment>),
    /// Nothing after this offset is written.
    Stop(ReplOffset),
    /// Removes the files that this process has written.
    Discard,
    /// Removes the files of this chain, whose snapshot has failed.
    Abandon(u64),
    /// Removes the log that was set aside.
    RemoveAside,
}

impl Order {
    /// Where in the journal it takes effect.
    pub(super) fn offset(&self) -> Option<ReplOffset> {
        match self {
            Order::Begin(segment) => Some(segment.start.offset),
            Order::Stop(offset) => Some(*offset),
            Order::Discard | Order::Abandon(_) | Order::RemoveAside => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Plan {
    /// This is a server that has looked for its log. The offline server of a restore leaves all logs alone.
    pub(super) is_enabled: bool,
    pub(super) is_wanted: bool,
    pub(super) is_load_incomplete: bool,
    /// The AOF has been turned on, and has no base yet. Until then the log goes on, but replies wait only for the AOF.
    pub(super) is_bridging: bool,
    /// `None` while the snapshot file and the log have all data.
    pub(super) ended: Option<Cause>,
    /// The segment that takes the next writes. After an end, it counts only when its snapshot is in place.
    pub(super) open: Option<Arc<Segment>>,
    pub(super) chains: u64,
    pub(super) orders: VecDeque<Order>,
    /// Keeps what has not been written.
    pub(super) hold: Option<Hold>,
    pub(super) written: ReplOffset,
    /// The running flush ends here. One large value in it is no lag.
    pub(super) taken: ReplOffset,
    /// The replication IDs as the log has them at `written`.
    pub(super) history: Option<History>,
    /// Counts the times that the unwritten part was given up.
    pub(super) aborts: u64,
    /// Counts the snapshots that have begun.
    pub(super) cuts: u64,
    /// The log has ended, and should not wait for a save point.
    pub(super) wants_snapshot: bool,
    /// The bytes in its files, and the size at which it asks for a snapshot.
    pub(super) size: u64,
    pub(super) limit: u64,
    /// When the running fsync began, in ns.
    pub(super) sync_began: Option<u64>,
    pub(super) pace: Pace,
    pub(super) backoff: Backoff,
    pub(super) slow_disk: Complaint,
}
