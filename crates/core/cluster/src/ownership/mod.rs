//! Which durable shard owns a slot. Only its owner changes that, by committing an [entry](entry) in its own journal.
//!
//! ```text
//!   command, job or received entry ─► settle, under the global lock ─► the shard's log ─► commit ─► announced on the bus
//!                                                                            │                           │
//!                                                                            └──► routes ◄── known ◄─────┘
//! ```
//!
//! A committed entry stays true, so it may be delayed, repeated or relayed. `docs/internals/cluster.md` numbers the rules.
//!
//! Invariants
//! 1. The log is part of the data set. It changes only under the global lock, together with the journal.
//! 2. Only committed entries are known. A replica learns them from the bus, never from its own log.
//! 3. At the end of every call, a recorded slot belongs to a primary of the shard that holds it, or to no node.

mod commands;
mod entry;
mod exchange;
#[cfg(test)]
mod model;
mod recording;
mod routing;
mod settle;
mod table;

use std::sync::LazyLock;

use newtypes::{Slot, SlotSet};

use self::commands::Commands;
pub use self::commands::{SlotOutcome, Ticket};
pub(crate) use self::entry::{Entry, State};
use self::recording::Recording;
use self::routing::Routes;
pub use self::table::SlotLog;
pub(crate) use self::table::{Table, runs_of};
use crate::action::Action;
use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::migration::Barrier;
use crate::turn::Turn;

/// The variable of `nodes.conf` that caches the known entries.
pub(crate) const VAR: &str = "slotEntries";

#[derive(Default)]
pub(crate) struct Ownership {
    /// The latest committed entries of all shards.
    pub known: Table,
    /// The entries of this node's data set.
    log: Option<SlotLog>,
    pub routes: Routes,
    /// `known` or `log` has changed since the routes were computed.
    pub is_stale: bool,
    /// The entries that are announced when the barrier is passed.
    committing: Option<(Barrier, Table)>,
    recording: Option<Recording>,
    /// Since when this primary has had slots without an entry.
    unrecorded_since: Option<i64>,
    commands: Commands,
    /// The result of [`Cluster::leads`] at the end of the last call.
    has_led: bool,
    /// This primary has removed the keys that its predecessor left in slots which are gone.
    has_swept: bool,
    /// [`Cluster::settle`] may have work.
    pub is_due: bool,
    /// [`Action::Settle`] has been requested since the last tick.
    is_requested: bool,
}

impl Cluster {
    /// The entries of this shard's log. Those of another shard come from copied files, and are ignored.
    pub(crate) fn log(&self) -> &Table {
        static EMPTY: LazyLock<Table> = LazyLock::new(Table::default);
        let log = self.ownership.log.as_ref().filter(|log| log.shard == self.nodes.myself().shard);
        log.map_or(&EMPTY, |log| &log.table)
    }

    /// What a snapshot must record. The caller holds the global lock.
    pub fn slot_log(&self) -> Option<&SlotLog> {
        self.ownership.log.as_ref()
    }

    /// A load has replaced the data set.
    pub(crate) fn replace_log(&mut self, log: Option<SlotLog>) {
        let it = &mut self.ownership;
        it.is_stale |= it.log != log;
        (it.log, it.committing, it.has_swept) = (log, None, false);
    }

    /// The journal has a further record of entries.
    pub(crate) fn extend_log(&mut self, record: SlotLog) {
        record.append_to(&mut self.ownership.log);
        self.ownership.is_stale = true;
    }

    /// The entry that decides who owns a slot. Without one, gossip does.
    pub(crate) fn entry_of(&self, slot: Slot) -> Option<Entry> {
        let routes = &self.ownership.routes;
        routes.table.get(slot).filter(|_| routes.recorded.contains(slot))
    }

    /// Whether these slots move to or from `peer` only by entries, now or once they are recorded.
    pub(crate) fn needs_entries(&self, slots: &SlotSet, peer: NodeId) -> bool {
        let is_asynchronous = self.nodes.find(&peer).is_some_and(|key| {
            let part = self.participation_of(key);
            self.nodes[key].features.is_some() && !part.is_active && !part.is_loading
        });
        self.durability.own.is_active && !is_asynchronous
            || crate::migration::overlap(slots, &self.ownership.routes.recorded)
    }

    /// Whether this node may append entries.
    pub(crate) fn leads(&self, now: i64) -> bool {
        let is_confirmed =
            if self.durability.own.is_active { self.has_read_lease(now) } else { !self.config.is_durable };
        is_confirmed && self.may_propagate()
    }

    pub(crate) fn tick_ownership(&mut self, t: &mut Turn<'_>) {
        self.ownership.is_requested = false;
        self.tick_commands(t);
        self.tick_recording(t);
        self.update_waits(t);
    }

    /// Runs at the end of every call.
    pub(crate) fn advance_ownership(&mut self, t: &mut Turn<'_>) {
        let (leads, is_primary) = (self.leads(t.now), self.nodes.myself().is_primary());
        let has_entries = !self.ownership.routes.table.is_empty();
        let it = &mut self.ownership;
        if std::mem::replace(&mut it.has_led, leads) != leads {
            (it.committing, it.recording) = (None, None);
            it.is_due |= has_entries;
        }
        it.has_swept &= is_primary;
        if leads && it.is_due && !std::mem::replace(&mut it.is_requested, true) {
            t.out.push(Action::Settle);
        }
        if !is_primary {
            self.drop_commands(t);
        }
    }
}
