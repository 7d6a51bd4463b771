//! An atomic migration of recorded slots. The job moves the data, and [entries](crate::ownership) move the slots.
//!
//! ```text
//!   source                                        target
//!   connects, and commits open ─────── bus ─────► commits importing
//!   ESTABLISH … PAUSED ◄────────────── bus ──────┘
//!                     └──────────────────────────► commits the complete import
//!   commits given, and deletes the keys ◄──────── REQUEST-FAILOVER
//!                     └─────────────── bus ─────► commits held
//! ```
//!
//! There are no grants, receipts or inquiries. The target keeps a complete import until the source's next entry.

use newtypes::SlotSet;

use super::export::Export;
use super::job::{Common, Side};
use super::ranges::overlap;
use super::{JobState, Migrations};
use crate::action::Action;
use crate::cluster::Cluster;
use crate::id::ShardId;
use crate::ownership::{State, runs_of};
use crate::turn::Turn;

const CANCELLED: &str = "The source has cancelled the migration";

/// How far the entries of an export are, with the generation of the last one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Logged {
    /// It is connected, and waits until this shard holds all its slots.
    Unopened,
    Open(u64),
    /// It has sent `ESTABLISH`.
    Running(u64),
    Given(u64),
}

impl Logged {
    /// Why the job fails if it times out before `ESTABLISH`.
    pub fn timeout(self) -> Option<&'static str> {
        match self {
            Logged::Unopened => Some("The slots are not recorded yet, or are still in another move. See CLUSTER INFO"),
            Logged::Open(_) => Some("The target's shard has not committed the import"),
            Logged::Running(_) | Logged::Given(_) => None,
        }
    }
}

impl Migrations {
    /// The generation and the slots of each export that has an open entry.
    pub fn logged_exports(&self) -> Vec<(u64, SlotSet)> {
        let exports = self.running.iter().filter_map(|job| match job.side {
            Side::Export(Export { logged: Some(Logged::Open(at) | Logged::Running(at)), .. }) => {
                Some((at, job.ranges.slots().clone()))
            }
            _ => None,
        });
        exports.collect()
    }

    /// The slots that are being exported without entries.
    pub fn exporting_slots(&self) -> SlotSet {
        let mut slots = self.handovers.granted_slots();
        for job in self.running.iter().filter(|job| matches!(job.side, Side::Export(Export { logged: None, .. }))) {
            slots.unite(job.ranges.slots());
        }
        slots
    }
}

impl Cluster {
    /// `None` if the target is no primary of another shard. It then refuses the job itself.
    fn target_shard(&self, export: &Export) -> Option<ShardId> {
        let shard = self.nodes[self.other_primary(export.target).ok()?].shard;
        (shard != self.nodes.myself().shard).then_some(shard)
    }

    /// Whether a connected export has to wait for entries before it sends `ESTABLISH`.
    pub(super) fn awaits_entries(&mut self, job: &Common, export: &mut Export) -> bool {
        let waits = export.logged.is_none()
            && self.target_shard(export).is_some()
            && self.needs_entries(job.ranges.slots(), export.target);
        if waits {
            (export.logged, self.ownership.is_due) = (Some(Logged::Unopened), true);
        }
        waits
    }

    /// Appends the entries that the exports are ready for.
    pub(crate) fn settle_exports(&mut self, t: &mut Turn<'_>) {
        self.for_each_job(t, |cluster, t, job, side| {
            let Side::Export(export) = side else { return };
            let (slots, me, log) = (job.ranges.slots(), cluster.nodes.myself().shard, cluster.log());
            // One entry for all slots, so that the target takes all or none.
            let latest = || slots.iter().filter_map(|slot| log.get(slot)).max();
            let next = match export.logged {
                Some(Logged::Unopened) if log.all(slots, |it| it.state == State::Held && it.owner == me) => {
                    latest().zip(cluster.target_shard(export)).map(|(entry, target)| entry.opened(target, true))
                }
                Some(Logged::Running(at))
                    if export.is_requested(job.state) && log.all(slots, |it| it.generation == at) =>
                {
                    latest().map(|entry| entry.given(entry.target))
                }
                _ => None,
            };
            let Some(next) = next else { return };
            if let Err(error) = cluster.check_step(next) {
                let reason = String::from_utf8_lossy(error.text()).into_owned();
                return cluster.end_export(t, job, export, JobState::Failed, &reason);
            }
            cluster.append(t, runs_of(slots).map(|run| (run, next)).collect());
            export.logged = Some(Logged::Open(next.generation));
            if next.state == State::Given {
                export.logged = Some(Logged::Given(next.generation));
                // After the entry: a successor that inherited only the deletion would cancel the move, and serve empty slots.
                t.out.push(Action::DropSlotKeys { slots: slots.clone() });
                job.enter(t, JobState::FailoverGranted);
            }
        });
    }

    /// Goes on once the target has answered the last entry. Returns whether the job has given its slots away.
    pub(super) fn advance_logged_export(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export) -> bool {
        let (slots, routes) = (job.ranges.slots(), &self.ownership.routes);
        match export.logged {
            Some(Logged::Open(at)) => {
                if routes.table.all(slots, |entry| (entry.generation, entry.state) == (at, State::Importing)) {
                    export.logged = Some(Logged::Running(at));
                    self.establish(t, job, export);
                }
            }
            Some(Logged::Given(at)) => {
                let latest = slots.iter().next().and_then(|slot| self.entry_of(slot));
                // After a failover, the successor's next entry shows whether `given` was committed.
                if latest
                    .is_none_or(|entry| entry.generation > at || (entry.generation, entry.state) == (at, State::Held))
                {
                    export.close(t);
                    match latest.is_some_and(|entry| entry.owner != self.nodes.myself().shard) {
                        true => job.finish(t, JobState::Success, ""),
                        false => job.finish(t, JobState::Failed, super::export::NOT_CLAIMED),
                    }
                }
                return true;
            }
            _ => {}
        }
        false
    }

    /// Whether only the source's next entry can end a complete import of these slots.
    pub(super) fn is_logged_import(&self, slots: &SlotSet) -> bool {
        let me = self.nodes.myself().shard;
        overlap(slots, &self.ownership.routes.recorded)
            && self.log().all(slots, |it| it.is_atomic && it.is_import_of(me))
    }

    /// The source's next entry does not give these slots to this shard.
    pub(crate) fn fail_logged_imports(&mut self, t: &mut Turn<'_>, slots: &SlotSet) {
        self.for_each_job(t, |cluster, t, job, side| match side {
            Side::Import(import) if overlap(job.ranges.slots(), slots) => {
                import.disconnect(t);
                cluster.finish_failed_import(t, job, CANCELLED.to_owned());
            }
            _ => {}
        });
    }

    /// This shard has taken these slots with the keys that it had imported.
    pub(crate) fn complete_logged_imports(&mut self, t: &mut Turn<'_>, slots: &SlotSet) {
        self.for_each_job(t, |cluster, t, job, side| match side {
            Side::Import(import) if overlap(job.ranges.slots(), slots) => cluster.complete_import(t, job, import),
            _ => {}
        });
    }
}
