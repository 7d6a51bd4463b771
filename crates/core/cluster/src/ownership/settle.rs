//! Everything that a leader appends to its log of its own accord. It runs under the global lock, so keys and entries change together.

use newtypes::SlotSet;
use roster::weaken::{Rule, is_weak};

use super::entry::{Entry, Keys as Fate, State};
use super::table::{Run, SlotLog, Table, slots_of};
use crate::action::{Action, Keys, Outbox};
use crate::cluster::Cluster;
use crate::migration::{Record, Task};
use crate::turn::{Now, Turn};

impl Cluster {
    /// Answers [`Action::Settle`]. The caller holds the global lock until it has performed the resulting actions.
    pub fn settle(&mut self, now: Now, keys: &dyn Keys, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.settle_slots(t, keys));
    }

    pub(super) fn settle_slots(&mut self, t: &mut Turn<'_>, keys: &dyn Keys) {
        self.ownership.is_requested = false;
        if !self.leads(t.now) {
            return;
        }
        self.answer_entries(t, keys);
        if !std::mem::replace(&mut self.ownership.has_swept, true) {
            self.sweep(t, keys);
        }
        self.cancel_orphaned_exports(t);
        if let Some(entries) = self.take_recording() {
            self.append(t, entries);
        }
        if !self.config.is_durable && !self.durability.own.is_active {
            self.append_after(t, |entry| (entry.state == State::Held).then(|| entry.freed()));
        }
        self.settle_exports(t);
        self.settle_commands(t, keys);
        self.await_commit(t);
        self.ownership.is_due = false;
    }

    /// Appends one record to the log and the journal.
    pub(crate) fn append(&mut self, t: &mut Turn<'_>, table: Table) {
        if table.is_empty() {
            return;
        }
        t.verbose(|| format!("Appending slot entries {table}"));
        let record = SlotLog { shard: self.nodes.myself().shard, table };
        t.task(Task::Propagate(Record::Entries(record.clone())));
        self.extend_log(record);
        self.reroute(t);
    }

    /// Appends what `next` makes of the entries of the slots that this shard owns.
    fn append_after(&mut self, t: &mut Turn<'_>, next: impl Fn(Entry) -> Option<Entry>) {
        let own = self.log().runs().filter(|(_, entry)| entry.owner == self.nodes.myself().shard);
        let entries = own.filter_map(|(run, entry)| Some((run, next(entry)?))).collect();
        self.append(t, entries);
    }

    /// Takes the step that each later entry calls for (rules 3, 8 and 9).
    fn answer_entries(&mut self, t: &mut Turn<'_>, keys: &dyn Keys) {
        let me = self.nodes.myself().shard;
        let pairs = self.ownership.known.beside(self.log());
        let answers =
            Vec::from_iter(pairs.filter_map(|(run, known, mine)| Some((run, known, known.answer(mine, me)?))));
        let (mut kept, mut taken) = (SlotSet::new(), SlotSet::new());
        for (run, known, (next, fate)) in &answers {
            let slots: SlotSet = slots_of(run.clone()).collect();
            if *fate != Fate::Keep {
                self.fail_logged_imports(t, &slots);
            } else if next.owner == me {
                kept.unite(&slots);
            }
            // A successor may inherit only a prefix of these records. It must not find older keys in a slot that it serves.
            if next.involves(me) {
                self.remove_keys(t, keys, run, *known, *fate);
                self.slots.lost.subtract(&slots);
            }
            if known.state == State::Given && known.target == me {
                taken.unite(&slots);
            }
        }
        self.append(t, answers.iter().map(|(run, _, (next, _))| (run.clone(), *next)).collect());
        for (run, known, (_, fate)) in answers.iter().filter(|(.., (next, _))| !next.involves(me)) {
            self.remove_keys(t, keys, run, *known, *fate);
        }
        self.complete_logged_imports(t, &kept);
        if !taken.is_empty() {
            t.notice(|| format!("Slots {taken} have been given to this shard."));
            // Archives, some clients and Valkey's nodes compare claims by their epochs.
            self.bump(t);
            self.todo.broadcast |= self.nodes.iter().any(|(key, it)| key != self.nodes.me && !it.has_entries_bit());
        }
    }

    fn remove_keys(&mut self, t: &mut Turn<'_>, keys: &dyn Keys, run: &Run, entry: Entry, fate: Fate) {
        let slots: SlotSet = slots_of(run.clone()).filter(|slot| fate != Fate::Keep && keys.count(*slot) > 0).collect();
        let owner = self.primary_of_shard(entry.holder().unwrap_or(entry.owner)).filter(|key| *key != self.nodes.me);
        match fate {
            _ if slots.is_empty() => {}
            Fate::Delete => t.out.push(Action::DropSlotKeys { slots }),
            _ => t.out.push(Action::JournalSetAside { slots, owner: owner.map(|key| self.nodes[key].id) }),
        }
    }

    /// A predecessor may have failed between the entry with which a slot left and the removal of its keys.
    fn sweep(&mut self, t: &mut Turn<'_>, keys: &dyn Keys) {
        let me = self.nodes.myself().shard;
        let has_left = |entry: Entry| {
            entry.holder().is_some_and(|holder| holder != me && self.is_known_shard(holder)) && !entry.is_import_of(me)
        };
        for (run, entry) in Vec::from_iter(self.log().runs().filter(|(_, entry)| has_left(*entry))) {
            self.remove_keys(t, keys, &run, entry, Fate::SetAside);
        }
    }

    /// An atomic move ends with its job, and a new leader has none (rule 4).
    fn cancel_orphaned_exports(&mut self, t: &mut Turn<'_>) {
        let (me, running) = (self.nodes.myself().shard, self.migrations.logged_exports());
        let is_export = |entry: Entry| entry.owner == me && entry.is_atomic && entry.is_open();
        let is_orphaned = |run: &Run, entry: Entry| {
            let has_job = |slot| running.iter().any(|(it, slots)| *it == entry.generation && slots.contains(slot));
            is_export(entry) && !slots_of(run.clone()).all(has_job) && !is_weak(Rule::Cancel)
        };
        let orphaned = self.log().runs().filter(|(run, entry)| is_orphaned(run, *entry));
        let entries = orphaned.map(|(run, entry)| (run, entry.held_by(me))).collect();
        self.append(t, entries);
    }
}
