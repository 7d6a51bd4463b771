//! `SETSLOT`, `ADDSLOTS` and `DELSLOTS` for recorded slots. A `SETSLOT` states a goal, and is answered when the entries have reached it.
//!
//! If both shards have keys of an open slot, `valkey-cli --cluster fix` makes the one with more keys the owner, and then moves the other
//! one's keys there. It stops at any error. So its commands leave the move open, turn it in that direction, and reply
//! [`SlotOutcome::StillOpen`]:
//!
//! ```text
//!   at the winner   STABLE   DELSLOTS   ADDSLOTS   BUMPEPOCH
//!   at the other    DELSLOTS   NODE winner   IMPORTING winner   MIGRATE …   STABLE
//! ```

use std::collections::BTreeMap;

use newtypes::{Slot, SlotSet};
use resp::error::{Error, cluster as error, common::NOREPLICAS};

use super::entry::{Entry, State};
use super::table::{Table, run_of, runs_of, slots_of};
use crate::action::{Action, Keys, Outbox, SetSlot};
use crate::cluster::Cluster;
use crate::id::{NodeId, ShardId};
use crate::migration::common;
use crate::node::Key;
use crate::turn::{Now, Turn};

/// Names a `SETSLOT` that waits for its outcome.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(u64);

/// How a `SETSLOT` has ended without an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SlotOutcome {
    Done,
    /// Both shards have keys of the slot, so its move remains open.
    StillOpen,
    /// The target of an open move was to take the slot, and the source has not answered. The same command at the source ends the move.
    Pending,
}

#[derive(Clone, Copy, PartialEq)]
enum Goal {
    Migrating(ShardId),
    Owner(ShardId),
    Stable,
}

struct Command {
    slot: Slot,
    goal: Goal,
    deadline: i64,
    /// The entry about which the other shard has been asked since the last tick.
    asked: Option<Entry>,
    /// The generation in which the other shard could not help.
    refused: Option<u64>,
    outcome: Option<Result<SlotOutcome, Error>>,
}

/// What a command does next.
enum Step {
    Append(Entry),
    /// Asks the other shard for a step that gives the slot to this one.
    Ask(ShardId),
    Wait,
    End(Result<SlotOutcome, Error>),
}

#[derive(Default)]
pub(super) struct Commands {
    last_ticket: u64,
    pending: BTreeMap<Ticket, Command>,
    /// The requests of other shards: the sender, the generation that it has seen, and the shard that is to own the slot.
    requests: BTreeMap<Slot, (NodeId, u64, ShardId)>,
    /// `SETSLOT IMPORTING` without an entry, with the source and the slot's generation. It only lets `MIGRATE` send stray keys away.
    marks: BTreeMap<Slot, (NodeId, Option<u64>)>,
    /// The shared slots that `DELSLOTS` has named.
    disowned: SlotSet,
}

impl Commands {
    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }
}

impl Cluster {
    /// Whether `SETSLOT` goes through [`Cluster::request_slot`]. A move that gossip has begun ends by gossip.
    pub fn uses_entries(&self, slot: Slot, what: SetSlot) -> bool {
        let is_marked = self.slots.migrating.contains_key(&slot) || self.slots.importing.contains_key(&slot);
        let begins_move = match what {
            SetSlot::Migrating(peer) | SetSlot::Importing(peer) => {
                !is_marked && self.needs_entries(&SlotSet::new(), peer)
            }
            SetSlot::Stable | SetSlot::Node(_) => false,
        };
        begins_move || self.entry_of(slot).is_some()
    }

    /// Begins a `SETSLOT`. [`Action::Recheck`] announces its outcome. The caller holds the global lock.
    pub fn request_slot(
        &mut self,
        now: Now,
        (slot, what): (Slot, SetSlot),
        timeout_ms: Option<i64>,
        keys: &dyn Keys,
        out: &mut Outbox,
    ) -> Result<Ticket, Error> {
        self.turn(now, out, |cluster, t| {
            let goal = cluster.goal_of(slot, what)?;
            let deadline = t.now.saturating_add(timeout_ms.unwrap_or(cluster.config.migration.timeout_ms));
            let outcome = goal.is_none().then_some(Ok(SlotOutcome::Done));
            let commands = &mut cluster.ownership.commands;
            commands.last_ticket += 1;
            let (ticket, goal) = (Ticket(commands.last_ticket), goal.unwrap_or(Goal::Stable));
            commands.pending.insert(ticket, Command { slot, goal, deadline, asked: None, refused: None, outcome });
            cluster.ownership.is_due = true;
            cluster.settle_slots(t, keys);
            Ok(ticket)
        })
    }

    /// The outcome of a command, once it has one.
    pub fn take_outcome(&mut self, ticket: Ticket) -> Option<Result<SlotOutcome, Error>> {
        let pending = &mut self.ownership.commands.pending;
        match pending.get(&ticket) {
            Some(Command { outcome: None, .. }) => None,
            Some(_) => pending.remove(&ticket)?.outcome,
            None => Some(Err(NOREPLICAS)),
        }
    }

    /// Checks a command. `None` if that is all that it needs.
    fn goal_of(&mut self, slot: Slot, what: SetSlot) -> Result<Option<Goal>, Error> {
        if self.nodes.myself().is_replica() {
            return Err(error::SETSLOT_ON_REPLICA);
        }
        self.check_no_job(slot)?;
        let (me, entry) = (self.nodes.myself().shard, self.entry_of(slot));
        let is_involved = entry.is_some_and(|entry| entry.involves(me));
        let goal = match what {
            SetSlot::Migrating(_) if self.slots.owner(slot) != Some(self.nodes.me) => {
                return Err(error::setslot_not_owner(slot.number()));
            }
            SetSlot::Migrating(id) => Some(Goal::Migrating(self.other_shard(id)?)),
            SetSlot::Importing(id) => return self.mark_import(slot, id).map(|()| None),
            SetSlot::Stable => is_involved.then_some(Goal::Stable),
            SetSlot::Node(id) => {
                let shard = if id == self.my_id() { me } else { self.other_shard(id)? };
                (is_involved || shard == me).then_some(Goal::Owner(shard))
            }
        };
        self.unmark(slot);
        Ok(goal)
    }

    fn other_shard(&self, id: NodeId) -> Result<ShardId, Error> {
        let key = self.other_primary(id)?;
        if self.nodes.same_shard(key, self.nodes.me) {
            Err(error::SETSLOT_NOT_PRIMARY)
        } else {
            Ok(self.nodes[key].shard)
        }
    }

    fn mark_import(&mut self, slot: Slot, source: NodeId) -> Result<(), Error> {
        let (me, entry) = (self.nodes.myself().shard, self.entry_of(slot));
        if self.slots.owner(slot) == Some(self.nodes.me) && !self.ownership.commands.disowned.contains(slot) {
            return Err(error::setslot_owner(slot.number()));
        }
        // A source of 0.9.0 would redirect clients to this node, which would not admit them.
        if let Some(old) = Some(self.other_primary(source)?).filter(|key| self.nodes[*key].lacks_entries()) {
            return Err(self.obstacle_error(old));
        }
        self.slots.lost.remove(slot);
        if !entry.is_some_and(|entry| entry.is_shared() && entry.involves(me)) {
            self.ownership.commands.marks.insert(slot, (source, entry.map(|entry| entry.generation)));
            self.todo.view = true;
        }
        Ok(())
    }

    pub(crate) fn unmark(&mut self, slot: Slot) {
        self.todo.view |= self.ownership.commands.marks.remove(&slot).is_some();
    }

    /// The marks, each with its source.
    pub(crate) fn import_marks(&self) -> impl Iterator<Item = (Slot, Key)> {
        self.ownership.commands.marks.iter().filter_map(|(slot, (source, _))| Some((*slot, self.nodes.find(source)?)))
    }

    /// A mark ends with any later generation, so it never outlives its move.
    ///
    /// Another shard's first entry for a slot ends no move. This node may be returning stray keys, which an import by gossip has left.
    pub(super) fn expire_marks(&mut self) {
        let super::Ownership { commands, routes, .. } = &mut self.ownership;
        let imports = self.slots.importing.extract_if(.., |slot, _| routes.recorded.contains(*slot));
        commands.marks.extend(imports.map(|(slot, source)| (slot, (self.nodes[source].id, None))));
        commands.marks.retain(|slot, (_, generation)| {
            let latest = routes.table.get(*slot).filter(|_| routes.recorded.contains(*slot));
            let foreign = latest.filter(|entry| entry.state == State::Held && entry.owner != self.nodes.myself().shard);
            *generation = generation.or(foreign.map(|entry| entry.generation));
            *generation == latest.map(|entry| entry.generation)
        });
        commands.disowned.intersect(&routes.table.slots(Entry::is_shared));
    }

    pub(crate) fn obstacle_error(&self, node: Key) -> Error {
        error::slots_wait_for(self.nodes[node].id.as_str(), self.nodes[node].lacks_entries())
    }

    /// Takes every step that the commands and the requests of other shards allow.
    pub(super) fn settle_commands(&mut self, t: &mut Turn<'_>, keys: &dyn Keys) {
        let me = self.nodes.myself().shard;
        for (slot, (sender, generation, wanted)) in std::mem::take(&mut self.ownership.commands.requests) {
            let Some(entry) = self.entry_of(slot).filter(|entry| entry.generation == generation) else { continue };
            let next =
                entry.step_towards(wanted, me, keys.count(slot) > 0).filter(|next| self.check_step(*next).is_ok());
            self.append(t, next.map(|next| (run_of(slot), next)).into_iter().collect());
            let committed = self.ownership.known.get(slot).filter(|_| next.is_none_or(|next| next.is_shared()));
            if let Some((sender, entry)) = self.nodes.find(&sender).zip(committed) {
                self.send_slot_message(t, sender, &format!("stuck {}", Table::from_iter([(run_of(slot), entry)])));
            }
        }
        let mut pending = std::mem::take(&mut self.ownership.commands.pending);
        for command in pending.values_mut().filter(|command| command.outcome.is_none()) {
            self.advance_command(t, command, keys.count(command.slot) > 0);
        }
        self.ownership.commands.pending = pending;
    }

    fn advance_command(&mut self, t: &mut Turn<'_>, command: &mut Command, has_keys: bool) {
        let (me, slot) = (self.nodes.myself().shard, command.slot);
        let outcome = match (self.entry_of(slot), command.goal) {
            (None, Goal::Migrating(_)) if self.slots.owner(slot) == Some(self.nodes.me) => return,
            (None, Goal::Stable) => Ok(SlotOutcome::Done),
            (None, Goal::Owner(shard)) if self.slots.owner(slot).is_some_and(|it| self.nodes[it].shard == shard) => {
                Ok(SlotOutcome::Done)
            }
            // Its entry was freed, or its shard forgotten. A repetition takes the other path.
            (None, _) => Err(NOREPLICAS),
            (Some(entry), _) => match self.next_step(command, entry, has_keys) {
                Step::Wait => return,
                Step::End(outcome) => outcome,
                Step::Append(next) => match self.check_step(next) {
                    Ok(()) => return self.append(t, Table::from_iter([(run_of(slot), next)])),
                    Err(error) => Err(error),
                },
                Step::Ask(wanted) => {
                    let primary = self.primary_of_shard(entry.peer_of(me));
                    if let Some(primary) = primary.filter(|_| command.asked.replace(entry) != Some(entry)) {
                        let entry = Table::from_iter([(run_of(slot), entry)]);
                        self.send_slot_message(t, primary, &format!("want {wanted} {entry}"));
                    }
                    return;
                }
            },
        };
        command.outcome = Some(outcome);
        t.out.push(Action::Recheck);
    }

    fn next_step(&self, command: &Command, entry: Entry, has_keys: bool) -> Step {
        let (me, number) = (self.nodes.myself().shard, command.slot.number());
        let is_refused = command.refused == Some(entry.generation);
        let is_passing = matches!(entry.state, State::Given | State::Declined) || entry.is_atomic;
        if is_passing || self.ownership.known.get(command.slot) != Some(entry) {
            return Step::Wait;
        }
        let wanted = match command.goal {
            Goal::Migrating(target) => return self.open_step(command.slot, entry, target, SlotOutcome::Done),
            Goal::Owner(shard) => shard,
            Goal::Stable if !entry.is_shared() || !entry.involves(me) => return Step::End(Ok(SlotOutcome::Done)),
            // The move is cancelled if the target has no keys, and otherwise completed if the source has none.
            Goal::Stable if entry.owner == me && (has_keys || !is_refused) => me,
            Goal::Stable if entry.target == me && !has_keys => entry.owner,
            Goal::Stable => entry.target,
        };
        if let Some(next) = entry.step_towards(wanted, me, has_keys) {
            return Step::Append(next);
        }
        match () {
            () if entry.state == State::Held && entry.owner == wanted => Step::End(Ok(SlotOutcome::Done)),
            () if !entry.involves(me) && wanted != me => Step::End(Ok(SlotOutcome::Done)),
            () if entry.is_shared() && !entry.involves(wanted) => Step::End(Err(error::setslot_moving(number))),
            () if entry.owner == me && wanted != me && self.ownership.commands.disowned.contains(command.slot) => {
                self.open_step(command.slot, entry, wanted, SlotOutcome::StillOpen)
            }
            () if entry.owner == me && wanted != me => Step::End(Err(error::setslot_keys(number))),
            () if !is_refused => Step::Ask(wanted),
            () if command.goal == Goal::Owner(me) && entry.owner != me => Step::End(Err(error::setslot_kept(number))),
            () => Step::End(Ok(SlotOutcome::StillOpen)),
        }
    }

    /// The next step until the target imports the slot.
    fn open_step(&self, slot: Slot, entry: Entry, target: ShardId, outcome: SlotOutcome) -> Step {
        match entry.state {
            _ if entry.owner != self.nodes.myself().shard => Step::End(Err(error::setslot_not_owner(slot.number()))),
            State::Held => Step::Append(entry.opened(target, false)),
            _ if entry.target != target => Step::End(Err(error::setslot_moving(slot.number()))),
            State::Returning => Step::Append(entry.opened(target, false)),
            State::Importing => Step::End(Ok(outcome)),
            _ => Step::Wait,
        }
    }

    /// Clients wait from such an entry until the target's answer. So the target must be able to give one.
    pub(crate) fn check_step(&self, next: Entry) -> Result<(), Error> {
        if !matches!(next.state, State::Open | State::Given) {
            return Ok(());
        }
        let Some(target) = self.primary_of_shard(next.target) else { return Err(error::SETSLOT_NO_LEADER) };
        match self.node_without_entries() {
            Some(old) => Err(self.obstacle_error(old)),
            None if self.would_downgrade(&self.nodes[target].id) => Err(error::SETSLOT_NOT_DURABLE),
            None if self.nodes[target].has_failed() || self.is_deposed(target) => Err(error::SETSLOT_NO_LEADER),
            None => Ok(()),
        }
    }

    pub(super) fn receive_request(&mut self, sender: Key, wanted: ShardId, entries: &Table) {
        let requests = entries.runs().flat_map(|(run, entry)| slots_of(run).map(move |slot| (slot, entry.generation)));
        let sender = self.nodes[sender].id;
        self.ownership
            .commands
            .requests
            .extend(requests.map(|(slot, generation)| (slot, (sender, generation, wanted))));
        self.ownership.is_due = true;
    }

    pub(super) fn receive_refusal(&mut self, entries: &Table) {
        for command in self.ownership.commands.pending.values_mut() {
            command.refused = entries.get(command.slot).map(|entry| entry.generation).or(command.refused);
        }
        self.ownership.is_due = true;
    }

    pub(super) fn tick_commands(&mut self, t: &mut Turn<'_>) {
        if self.ownership.commands.pending.is_empty() {
            return;
        }
        let (me, obstacle) = (self.nodes.myself().shard, self.recording_obstacle().map(|key| self.obstacle_error(key)));
        let super::Ownership { commands, routes, is_due, .. } = &mut self.ownership;
        // A client that has disconnected does not take its outcome.
        commands.pending.retain(|_, command| t.now - self.config.timeout_ms() <= command.deadline);
        for command in commands.pending.values_mut().filter(|command| command.outcome.is_none()) {
            (command.asked, *is_due) = (None, true);
            if t.now >= command.deadline {
                let obstacle = obstacle.clone().filter(|_| !routes.recorded.contains(command.slot));
                let is_open = routes.table.get(command.slot).is_some_and(|it| it.is_shared() && it.target == me);
                command.outcome = Some(match is_open && command.goal == Goal::Owner(me) {
                    true => Ok(SlotOutcome::Pending),
                    false => Err(obstacle.unwrap_or(NOREPLICAS)),
                });
            }
        }
        t.out.push(Action::Recheck);
    }

    /// A replica keeps no commands, requests or marks.
    pub(super) fn drop_commands(&mut self, t: &mut Turn<'_>) {
        let commands = &mut self.ownership.commands;
        if !commands.pending.is_empty() {
            t.out.push(Action::Recheck);
        }
        self.todo.view |= !commands.marks.is_empty();
        *commands = Commands { last_ticket: commands.last_ticket, ..Commands::default() };
    }

    /// `ADDSLOTS` of a slot. True if it is recorded and nothing is left to do.
    pub(crate) fn adds_recorded(&self, slot: Slot) -> Result<bool, Error> {
        let is_down = self.slots.owner(slot).is_none_or(|owner| !self.nodes[owner].is_normal());
        match self.entry_of(slot) {
            None => Ok(false),
            Some(_) if self.ownership.commands.disowned.contains(slot) => Ok(true),
            Some(_) if is_down => Err(error::slot_recorded(slot.number())),
            Some(_) => Err(error::slot_busy(slot.number())),
        }
    }

    /// Whether the holder has freed the slot, and no longer claims it. This node may have missed the `DELSLOTS`.
    pub(crate) fn is_freed(&self, slot: Slot) -> bool {
        self.ownership.routes.table.get(slot).is_some_and(|it| it.state == State::Free) && self.slots.is_free(slot)
    }

    pub(crate) fn reown(&mut self, slots: &SlotSet) {
        self.ownership.commands.disowned.subtract(slots);
    }

    /// `DELSLOTS`: frees the recorded slots that this primary holds, and keeps their keys. Other nodes cannot free them.
    pub(crate) fn free_slots(&mut self, t: &mut Turn<'_>, slots: &SlotSet, keys: &dyn Keys) -> Result<(), Error> {
        let me = self.nodes.myself().shard;
        let named = |cluster: &Cluster, is_selected: &dyn Fn(Entry) -> bool| {
            common(slots, &cluster.ownership.routes.table.slots(is_selected))
        };
        let shared = named(self, &|entry| entry.is_shared() && entry.involves(me));
        if self.nodes.myself().is_replica()
            || shared.is_empty() && named(self, &|it| it.holder() == Some(me)).is_empty()
        {
            return Ok(());
        }
        self.leads(t.now).ok_or(error::DOWN)?;
        self.settle_slots(t, keys);
        if let Some(slot) = named(self, &|it| it.owner == me && it.is_atomic && it.is_open()).iter().next() {
            return Err(error::setslot_moving(slot.number()));
        }
        let held = named(self, &|entry| entry.owner == me && entry.state == State::Held);
        let parts = runs_of(&held).flat_map(|run| self.log().parts(&run));
        let entries = parts.filter_map(|(run, entry)| Some((run, entry?.freed()))).collect();
        self.append(t, entries);
        self.await_commit(t);
        self.ownership.commands.disowned.unite(&shared);
        self.todo.broadcast = true;
        Ok(())
    }
}
