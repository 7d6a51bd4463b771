//! The commands that start and end migrations, and what a node learns about them from its primary and from files.

use newtypes::{Slot, SlotSet};
use resp::error::{Error, cluster as error, common::SYNTAX};

use super::export::Export;
use super::import::{Import, RESTARTED};
use super::job::{FLUSHED, Side};
use super::ranges::{common, overlap};
use super::{JobState, OpenImport, Record, SavedSlots, SlotRanges, Task};
use crate::action::{Action, Outbox, SetSlot};
use crate::cluster::Cluster;
use crate::id::{NAME_LEN, NodeId};
use crate::node::Key;
use crate::ownership::Entry;
use crate::turn::{Now, Turn};

impl Cluster {
    /// `CLUSTER MIGRATESLOTS`, with the arguments that follow it.
    pub fn migrate_slots(&mut self, now: Now, mut words: &[&[u8]], out: &mut Outbox) -> Result<(), Error> {
        self.check_may_migrate()?;
        let mut planned: Vec<(SlotRanges, Key)> = Vec::new();
        while let Some((first, rest)) = words.split_first() {
            // valkey-cli 9.1 sends this word with its terminating NUL.
            if !first.strip_suffix(b"\0").unwrap_or(first).eq_ignore_ascii_case(b"slotsrange") {
                return Err(SYNTAX);
            }
            words = rest;
            let ranges = SlotRanges::take(&mut words)?;
            if self.sole_owner(&ranges)? != self.nodes.me {
                return Err(error::MIGRATE_NOT_SERVED);
            }
            let mut running = self.migrations.running.iter();
            if let Some(slot) = running.find_map(|job| common(job.ranges.slots(), ranges.slots()).iter().next()) {
                return Err(error::migrate_already(slot.number()));
            }
            if planned.iter().any(|(other, _)| overlap(other.slots(), ranges.slots())) {
                return Err(error::MIGRATE_OVERLAP);
            }
            let [option, name, rest @ ..] = words else { return Err(SYNTAX) };
            if !option.eq_ignore_ascii_case(b"node") {
                return Err(SYNTAX);
            }
            let target = self.target_named(name)?;
            if self.would_downgrade(&self.nodes[target].id) {
                return Err(error::SETSLOT_NOT_DURABLE);
            }
            if overlap(ranges.slots(), &self.ownership.routes.table.slots(Entry::is_shared)) {
                return Err(error::MIGRATE_MANUAL_EXPORT);
            }
            if let Some(old) =
                self.node_without_entries().filter(|_| self.needs_entries(ranges.slots(), self.nodes[target].id))
            {
                return Err(self.obstacle_error(old));
            }
            planned.push((ranges, target));
            words = rest;
        }
        self.turn(now, out, |cluster, t| {
            for (ranges, target) in planned {
                let name = NodeId::random(&mut cluster.random);
                let export = Export::new(cluster.nodes[target].id, Some(cluster.open_link(t, target)));
                cluster.add_job(t, name, ranges, JobState::Connecting, Side::Export(export));
            }
        });
        Ok(())
    }

    /// `CLUSTER CANCELSLOTMIGRATIONS`. A job that was granted is cancelled only if the target turns out not to have the slots.
    pub fn cancel_slot_migrations(&mut self, now: Now, out: &mut Outbox) -> Result<(), Error> {
        if self.migrations.running.iter().all(|job| job.is_import()) {
            return Err(error::MIGRATE_NONE);
        }
        self.turn(now, out, |cluster, t| {
            cluster.for_each_job(t, |cluster, t, job, side| {
                if let Side::Export(export) = side {
                    cluster.end_export(t, job, export, JobState::Cancelled, "");
                }
            });
        });
        Ok(())
    }

    /// `CLUSTER SYNCSLOTS ESTABLISH` from a source, with the arguments that follow it. `client` carries the import from now on.
    pub fn establish_import(&mut self, now: Now, client: u64, words: &[&[u8]], out: &mut Outbox) -> Result<(), Error> {
        self.check_may_migrate()?;
        let open = Record::establish(words)?;
        let source_id = open.source.ok_or(SYNTAX)?;
        let source = self.nodes.find(&source_id).ok_or(error::MIGRATE_UNKNOWN_SOURCE)?;
        if source == self.nodes.me {
            return Err(error::MIGRATE_SOURCE_IS_TARGET);
        }
        let owner = self.sole_owner(&open.ranges)?;
        let mut running = self.migrations.running.iter();
        if running
            .any(|job| job.name == open.name || job.is_import() && overlap(job.ranges.slots(), open.ranges.slots()))
        {
            return Err(error::MIGRATE_OTHER_IMPORT);
        }
        if owner != source {
            return Err(error::MIGRATE_OWNERSHIP);
        }
        if self.needs_entries(open.ranges.slots(), source_id) && !self.is_logged_import(open.ranges.slots()) {
            return Err(self.node_without_entries().map_or(error::MIGRATE_OWNERSHIP, |old| self.obstacle_error(old)));
        }
        self.turn(now, out, |cluster, t| {
            // Commands rebuild a key by appending to it.
            t.out.push(Action::DropSlotKeys { slots: open.ranges.slots().clone() });
            t.task(Task::Propagate(Record::Establish(open.clone())));
            cluster.forget_receipts(open.ranges.slots());
            let import = Import::new(source_id, client, t.now);
            cluster.add_job(t, open.name, open.ranges, JobState::WaitingForAck, Side::Import(import));
        });
        Ok(())
    }

    /// Follows a record of the primary's replication stream.
    pub fn follow_migration(&mut self, now: Now, record: Record, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| match record {
            Record::Establish(open) => {
                cluster.abandon_imports(t, open.ranges.slots(), "Replaced by a newer import");
                cluster.forget_receipts(open.ranges.slots());
                cluster.track_import(t, &open);
            }
            Record::Complete(name) | Record::Aborted(name) => cluster.for_each_job(t, |_, _, job, side| match side {
                Side::Import(import) if job.name == name => import.is_complete = record == Record::Complete(name),
                _ => {}
            }),
            Record::Finish { name, success, message } => {
                cluster.for_each_job(t, |cluster, t, job, side| match side {
                    Side::Import(import) if job.name == name => {
                        if let Some(source) = import.source.filter(|_| success) {
                            cluster.remember_receipt(name, source, job.ranges.clone());
                        }
                        import.disconnect(t);
                        job.finish(t, if success { JobState::Success } else { JobState::Failed }, &message);
                    }
                    _ => {}
                });
            }
            Record::Granted(grant) => {
                cluster.close_reopened_imports(grant.ranges.slots());
                cluster.remember_grant(grant);
            }
            Record::Revoked(name) => cluster.forget_grants(|grant| grant.name == name),
            Record::Entries(record) => cluster.extend_log(record),
        });
    }

    /// The data set was replaced by one with these entries and open imports: at startup, by a full sync, or by `DEBUG RELOAD`.
    pub fn data_replaced(&mut self, now: Now, imports: &SavedSlots, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| {
            cluster.replace_log(imports.log.clone());
            if cluster.nodes.myself().is_replica() {
                cluster.abandon_imports(t, &SlotSet::full(), "Full resynchronization occurred");
            }
            cluster.for_each_job(t, |cluster, t, job, side| match side {
                Side::Export(export) if export.is_in_doubt() => {}
                Side::Export(export) => cluster.end_export(t, job, export, JobState::Failed, FLUSHED),
                Side::Import(import) if import.client.is_none() => {}
                Side::Import(import) => import.fail(t, job, "A new RDB is being loaded"),
            });
            imports.iter().for_each(|open| cluster.track_import(t, open));
        });
    }

    fn track_import(&mut self, t: &mut Turn<'_>, open: &OpenImport) {
        if self.migrations.running.iter().all(|job| job.name != open.name) {
            let mut import = Import::tracked(open.source, open.is_complete);
            import.interrupted_by = RESTARTED;
            self.add_job(t, open.name, open.ranges.clone(), JobState::OccurringOnPrimary, Side::Import(import));
        }
    }

    /// Ends imports on a replica, whose keys are its primary's to delete.
    fn abandon_imports(&mut self, t: &mut Turn<'_>, slots: &SlotSet, reason: &str) {
        self.for_each_job(t, |_, t, job, side| match side {
            Side::Import(import) if overlap(job.ranges.slots(), slots) => {
                import.disconnect(t);
                job.finish(t, JobState::Failed, reason);
            }
            _ => {}
        });
    }

    /// Refuses `CLUSTER SETSLOT` for a recorded slot that a job is moving.
    pub(crate) fn check_no_job(&self, slot: Slot) -> Result<(), Error> {
        match self.migrations.running.iter().find(|job| job.ranges.slots().contains(slot)) {
            Some(job) if job.is_import() => Err(error::SETSLOT_IMPORTING),
            Some(_) => Err(error::SETSLOT_EXPORTING),
            None => Ok(()),
        }
    }

    /// Refuses `CLUSTER SETSLOT` while a job runs. True if it settles an export whose outcome is unknown, which it may.
    pub(crate) fn check_no_migration(&self, slot: Slot, what: SetSlot) -> Result<bool, Error> {
        let running = &self.migrations.running;
        let settles = running.iter().any(|job| match (&job.side, what) {
            (Side::Export(export), SetSlot::Node(id)) if export.is_in_doubt() && job.ranges.slots().contains(slot) => {
                let is_target = |key: Key| self.is_in_shard_of(&export.target, key);
                id == self.my_id() || self.nodes.find(&id).is_some_and(is_target)
            }
            _ => false,
        });
        match running.first() {
            Some(_) if !settles && running.iter().any(|job| job.is_import()) => Err(error::SETSLOT_IMPORTING),
            Some(_) if !settles => Err(error::SETSLOT_EXPORTING),
            _ => Ok(settles),
        }
    }

    /// `CLUSTER SETSLOT NODE` decides where all slots of an export with an unknown outcome belong.
    pub(crate) fn settle_export(&mut self, t: &mut Turn<'_>, slot: Slot, owner: Key) {
        self.for_each_job(t, |cluster, t, job, side| match side {
            Side::Export(_) if !job.ranges.slots().contains(slot) => {}
            Side::Export(export) if owner == cluster.nodes.me => cluster.keep_slots(t, job, export),
            Side::Export(_) => cluster.release_slots(t, job.ranges.slots(), owner),
            Side::Import(_) => {}
        });
    }

    fn check_may_migrate(&self) -> Result<(), Error> {
        match () {
            () if self.nodes.myself().is_replica() => Err(error::MIGRATE_ON_REPLICA),
            () if !self.slots.importing.is_empty() => Err(error::MIGRATE_MANUAL_IMPORT),
            () if !self.slots.migrating.is_empty() => Err(error::MIGRATE_MANUAL_EXPORT),
            () if self.has_unverified_data() => Err(error::DOWN),
            () => Ok(()),
        }
    }

    fn sole_owner(&self, ranges: &SlotRanges) -> Result<Key, Error> {
        let mut sole = None;
        for slot in ranges.slots().iter() {
            let owner = self.slots.owner(slot).ok_or_else(|| error::migrate_no_node(slot.number()))?;
            if *sole.get_or_insert(owner) != owner {
                return Err(error::MIGRATE_SHARDS);
            }
        }
        sole.ok_or(error::MIGRATE_NO_RANGES)
    }

    fn target_named(&self, name: &[u8]) -> Result<Key, Error> {
        if name.len() != NAME_LEN {
            return Err(error::migrate_invalid_name(name));
        }
        let key = NodeId::parse(name).and_then(|id| self.nodes.find(&id));
        let key = key.ok_or_else(|| error::migrate_unknown_name(name))?;
        if key == self.nodes.me { Err(error::MIGRATE_TO_MYSELF) } else { Ok(key) }
    }
}
