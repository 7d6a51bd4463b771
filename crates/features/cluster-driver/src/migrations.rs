//! The control thread's part in atomic slot migrations: their exports and their waits for replicas.

use std::collections::BTreeMap;

use bytes::Bytes;
use cluster::{LinkId, Report, SlotSet};
use node::cluster_actions::{BusHandle, BusLocks, Wait};
use persistence::export::Export;
use session::ClientInfo;

use super::export::Outgoing;

/// An export that waits for the global lock.
pub(super) struct Requested {
    pub link: LinkId,
    pub slots: SlotSet,
    pub to_valkey: bool,
    pub types: Vec<String>,
    pub info: ClientInfo,
}

#[derive(Default)]
pub(super) struct Migrations {
    pub requested: Vec<Requested>,
    pub exports: BTreeMap<LinkId, Outgoing>,
    /// Exports that have ended while their shard was locked.
    ending: Vec<Export>,
    pub waits: Vec<Wait>,
    next_poll: i64,
}

impl Migrations {
    /// The caller holds the global lock.
    pub fn begin_exports(&mut self, server: &BusHandle<'_>, locks: &mut BusLocks<'_, '_>) {
        for Requested { link, slots, to_valkey, types, info } in self.requested.drain(..) {
            match Outgoing::begin(server, locks, link, slots, to_valkey, &types, info) {
                Ok(export) => drop(self.exports.insert(link, export)),
                Err(reason) => server.report_migration(Report::ExportFailed { link, reason: &reason }),
            }
        }
    }

    pub fn end_export(&mut self, server: &BusHandle<'_>, link: LinkId) {
        self.requested.retain(|requested| requested.link != link);
        self.ending.extend(self.exports.remove(&link).map(|export| export.end(server)));
    }

    /// When [`Migrations::work`] is due, in ms.
    pub fn deadline(&self) -> Option<i64> {
        let poll = (!self.waits.is_empty() || !self.ending.is_empty()).then_some(self.next_poll);
        self.exports.values().map(|export| export.due).chain(poll).min()
    }

    /// Does what is due, and returns the bytes to send. They precede whatever the state machine sends in response.
    pub fn work(&mut self, server: &BusHandle<'_>, locks: &mut BusLocks<'_, '_>) -> Vec<(LinkId, Bytes)> {
        if self.deadline().is_none() {
            return Vec::new();
        }
        let control = server.control.load();
        let now = server.engine.now().0;
        locks.ask_for_acks();

        self.waits.retain(|wait| {
            if wait.is_over(server) {
                server.report_migration(Report::Replicated { barrier: wait.barrier });
            } else if wait.is_superseded(server) {
                server.report_migration(Report::Superseded { barrier: wait.barrier });
            }
            server.node.ask(|machine| machine.awaits(wait.barrier))
        });
        self.next_poll = now + self.waits.iter().map(|wait| wait.poll_ms(now)).min().unwrap_or(1);

        let mut shards = locks.shards();
        self.ending.retain_mut(|export| !export.cancel(&mut shards));
        // After a step of the wall clock, a time may lie far ahead.
        let due = self.exports.iter_mut().filter(|(_, export)| !(now + 1..now + 1000).contains(&export.due));
        let batches = due.map(|(link, export)| (*link, export.pump(server, &control.config, &mut shards)));
        batches.filter(|(_, bytes)| !bytes.is_empty()).map(|(link, bytes)| (link, bytes.into())).collect()
    }
}
