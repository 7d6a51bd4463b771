//! How committed entries spread (rule 2), and how a shard asks the other one of a move for a step.
//!
//! ```text
//!   slots entries <table>            a leader's new entries, to all nodes; or all that a node knows, if a ping's digest differs
//!   slots want <shard> <table>       take a step from this entry, so that the shard ends up with the slot
//!   slots stuck <table>              the step is not possible, because the sender has keys
//! ```
//!
//! The messages travel in durability packets, and only to nodes that have the header bit [`ENTRIES`].

use std::collections::BTreeSet;

use roster::weaken::{Rule, is_weak};
use structures::crc64::crc64;

use super::table::Table;
use crate::cluster::Cluster;
use crate::codec::Header;
use crate::codec::header::{Digest, ENTRIES, LEADS};
use crate::id::{LinkId, ShardId};
use crate::migration::{Report, Task};
use crate::node::{Key, Node};
use crate::turn::Turn;

/// So many runs fit a durability packet.
const RUNS_PER_MESSAGE: usize = 100;
/// While slots move, many pings show another digest. A link waits so long for each further packet that all entries take.
const RESEND_MS: i64 = 200;

impl Digest {
    pub(super) fn of(known: &Table, unknown: &BTreeSet<ShardId>) -> Digest {
        let unknown_shards = unknown.iter().fold(0, |crc, shard| crc64(crc, shard.as_bytes())) as u16;
        Digest { entries: crc64(0, known.to_string().as_bytes()), unknown_shards }
    }
}

impl Node {
    pub(super) fn has_entries_bit(&self) -> bool {
        self.features.is_some_and(|bits| bits & ENTRIES != 0)
    }

    /// Whether it runs a release of Rubellite without entries.
    pub(super) fn lacks_entries(&self) -> bool {
        self.participation.is_some() && !self.has_entries_bit()
    }
}

impl Cluster {
    /// The bits of [`Header::features`] about entries. A cluster without a durable node sets neither.
    pub(crate) fn entry_features(&self) -> u8 {
        let is_in_use =
            self.config.is_durable || self.has_roster() || self.nodes.iter().any(|(_, it)| it.has_entries_bit());
        match is_in_use || !self.ownership.known.is_empty() {
            true if self.leads(self.last_turn) => ENTRIES | LEADS,
            true => ENTRIES,
            false => 0,
        }
    }

    /// Sends all known entries if a ping or pong shows others. They precede the pong, so a primary has them when it gains its lease.
    pub(crate) fn compare_entries(&mut self, t: &mut Turn<'_>, link: LinkId, header: &Header) {
        let differs = header.digest.entries != self.ownership.routes.digest.entries;
        let due = self.links.get_mut(link).filter(|link| t.now >= link.entries_due);
        if let Some(due) = due.filter(|_| header.features & ENTRIES != 0 && differs && !is_weak(Rule::Relay)) {
            due.entries_due = t.now + RESEND_MS * (self.ownership.known.runs().count() / RUNS_PER_MESSAGE) as i64;
            self.send_entries(t, &[link], &self.ownership.known.clone());
        }
    }

    fn send_entries(&mut self, t: &mut Turn<'_>, links: &[LinkId], entries: &Table) {
        for runs in Vec::from_iter(entries.runs()).chunks(RUNS_PER_MESSAGE) {
            let message = format!("slots entries {}", Table::from_iter(runs.iter().cloned()));
            links.iter().for_each(|link| self.send_durability_on(t, *link, message.as_bytes()));
        }
    }

    pub(super) fn send_slot_message(&mut self, t: &mut Turn<'_>, to: Key, message: &str) {
        if let Some(link) = self.nodes[to].link.filter(|_| self.nodes[to].has_entries_bit()) {
            self.send_durability_on(t, link, format!("slots {message}").as_bytes());
        }
    }

    /// Handles a message without its first word. `None` if it is malformed.
    pub(crate) fn receive_slot_message(&mut self, sender: Key, message: &[u8]) -> Option<()> {
        let words = Vec::from_iter(message.splitn(3, |byte| *byte == b' '));
        // The bound leaves room for the generations that follow.
        let entries = Table::parse(words.last()?).filter(|it| it.highest_generation() < 1 << 62)?;
        self.learn(&entries);
        match words[..] {
            [b"want", shard, _] => self.receive_request(sender, ShardId::parse(shard)?, &entries),
            [b"stuck", _] => self.receive_refusal(&entries),
            _ => {}
        }
        Some(())
    }

    fn learn(&mut self, committed: &Table) {
        self.ownership.is_stale |= self.ownership.known.merge(committed);
    }

    /// Begins to wait for the commit of the log's entries that are not known yet. A new leader finds those of its predecessor.
    pub(super) fn await_commit(&mut self, t: &mut Turn<'_>) {
        let entries = self.log().later_than(&self.ownership.known);
        if is_weak(Rule::Announce) {
            self.announce(t, &entries);
        } else if self.ownership.committing.is_none() && !entries.is_empty() {
            let barrier = self.next_barrier();
            self.ownership.committing = Some((barrier, entries));
            t.task(Task::AwaitCommit { barrier });
        }
    }

    pub(crate) fn awaits_commit(&self, barrier: crate::Barrier) -> bool {
        self.ownership.committing.as_ref().is_some_and(|(own, _)| *own == barrier)
    }

    pub(crate) fn commit_report(&mut self, t: &mut Turn<'_>, report: Report<'_>) {
        let (Report::Replicated { barrier } | Report::Superseded { barrier }) = report else { return };
        let Some((_, entries)) = self.ownership.committing.take_if(|(own, _)| *own == barrier) else { return };
        self.ownership.is_due = true;
        if matches!(report, Report::Replicated { .. }) {
            self.announce(t, &entries);
        }
    }

    fn announce(&mut self, t: &mut Turn<'_>, entries: &Table) {
        self.learn(entries);
        let links =
            Vec::from_iter(self.nodes.iter().filter_map(|(_, node)| node.link.filter(|_| node.has_entries_bit())));
        self.send_entries(t, &links, entries);
    }
}
