//! Where a partial resynchronization is served from: the backlog, or else the AOF.

use std::sync::Arc;

use config::Config;
use journal::{Journal, ReplId, ReplOffset};
use persistence::aof::{Aof, Replay, outlasts_failures};
use persistence::export::{Position, Tail};

use crate::state::lag::keeps_for_departed;

/// The fixed cost of a full sync, in bytes of the stream.
const FULL_SYNC_COST: u64 = 64 << 20;

/// The stream from the offset that a replica has asked for.
pub struct Resync {
    /// The part before `tail`, if the backlog lacks one.
    pub(crate) replay: Option<Replay>,
    pub(crate) tail: Tail,
}

impl Resync {
    /// Whether a full sync is clearly cheaper than so many `missing` bytes of the stream.
    pub fn is_too_long(missing: u64, dataset_bytes: u64) -> bool {
        missing > dataset_bytes + FULL_SYNC_COST
    }

    /// `None` if the replica needs a full sync.
    pub fn find(journal: &Arc<Journal>, aof: &Aof, config: &Config, (id, from): (ReplId, ReplOffset)) -> Option<Self> {
        let tail = |id, offset| Tail::spillable(journal, Position { id, offset, db: None }).ok();
        if let Some(tail) = tail(id, from) {
            return Some(Resync { replay: None, tail });
        }
        // Commits may wait for this replica, so a small backlog does not ask for full syncs there.
        let is_durable = config.replication.repl_backlog_disk_size > 0 && outlasts_failures(config);
        let replay = aof.replay(&id, from).filter(|_| is_durable || keeps_for_departed(config))?;
        Some(Resync { tail: tail(journal.history().id, ReplOffset(replay.unread().end))?, replay: Some(replay) })
    }

    /// The offset from which the journal is held for the replica. Its lag counts from there, because the AOF's part costs no memory.
    pub fn held_from(&self) -> u64 {
        self.tail.offset().0
    }
}
