//! Work that commands leave for the end of the event loop iteration.
//!
//! It belongs to the thread, not to one executor: while a long script lets other clients run, the whole value moves to the
//! executor that serves them, and back.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::lease::Attempt;
use keyspace::WaitEntry;
use replication::feed::Feeds;
use session::WatchSet;

use crate::control::Change;
use crate::frozen::Migration;
use crate::run::script::debug::Debugging;

/// What a thread still has to do for the commands that it has run.
#[derive(Default)]
pub struct Pending {
    /// Ended waits that are still registered in shards.
    pub tombstones: Vec<Arc<WaitEntry>>,
    /// Ended watches that are still registered in shards.
    pub(crate) stale_watches: Vec<WatchSet>,
    /// An empty set for the next `WATCH`.
    pub(crate) spare_watch: Option<Box<WatchSet>>,
    /// The AOF is flushed up to this offset.
    pub turn_hold: u64,
    /// The reply in progress depends on slot state that `nodes.conf` must record first.
    pub rests_on_nodes: bool,
    /// The reply in progress waits for this pass of the disk thread.
    pub(crate) file_pass: u64,
    /// Changes of the control value, which need the global lock.
    pub(crate) changes: Vec<Change>,
    pub(crate) change_attempt: Attempt,
    /// The `MIGRATE` commands of this thread that wait for their target.
    pub migrations: Vec<Arc<Migration>>,
    /// Those of them that have not been sent yet.
    pub(crate) unsent: Vec<crate::frozen::Unsent>,
    pub(crate) migrate_attempt: Attempt,
    /// The replication streams of this thread's replicas.
    pub feeds: Feeds,
    /// A client has started to wait for replicas, which are asked for their offsets.
    pub wants_acks: bool,
    /// The `SCRIPT DEBUG` sessions of this thread, by client.
    pub(crate) debugging: BTreeMap<u64, Debugging>,
}

impl Pending {
    pub(crate) fn new(change_attempt: Attempt, migrate_attempt: Attempt) -> Self {
        Pending { change_attempt, migrate_attempt, ..Pending::default() }
    }

    /// Takes over the work of a spare executor, which has run only commands that need no lock.
    #[inline]
    pub(crate) fn absorb(&mut self, spare: &mut Pending) {
        if !(spare.tombstones.is_empty() && spare.stale_watches.is_empty() && spare.changes.is_empty()) {
            self.absorb_lists(spare);
        }
        self.turn_hold = self.turn_hold.max(std::mem::take(&mut spare.turn_hold));
        self.rests_on_nodes |= std::mem::take(&mut spare.rests_on_nodes);
    }

    #[cold]
    fn absorb_lists(&mut self, spare: &mut Pending) {
        self.tombstones.append(&mut spare.tombstones);
        self.stale_watches.append(&mut spare.stale_watches);
        self.changes.append(&mut spare.changes);
    }
}
