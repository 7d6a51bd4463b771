//! Watches servers with `durability replicated`. No failover excuses a lost write here.
//!
//! | When | What must hold |
//! |---|---|
//! | at every reply | the [history](crate::history) is linearizable |
//! | when a roster is decided or a server starts | each member has every acknowledged write |
//! | at the end | each primary leads, all its replicas are members under copy IDs of their own, and its lists complete the history |
//!
//! A group may stop for want of a member, or because restarted members wait for one whose disk is gone. The operator then ranks the
//! copies by their `INFO`, and no other copy may have kept a write that the best one lacks. If a fault has taken the last complete copy,
//! the universe ends there. Otherwise the best copy must have every write, and gets `DURABILITY FORCE`.
//!
//! A run also stops at its first violation if a server has failed just after a majority of the witnesses was replaced. So that most
//! runs reach the final checks, only one in [`RECKLESS`] has the faults that would exceed the guarantee in either way.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ::cluster::Slot;
use config::directives::replication::DurabilityRecovery;
use resp::value::{Decoder, Limits};
use roster::{CopyId, GroupId, Impairment, Member, Roster, Standing};

use super::World;
use super::cluster::view_of;
use crate::fault::Name;
use crate::process::Program;
use crate::process::appender::{Appender, Record, list_key, queue_key, strings};
use crate::process::script::ScriptProgram;
use crate::world::{Micros, Pid};

const RECKLESS: u64 = 5;
/// How long a leader may keep out a replica that was late again and again (rule 27).
const LONGEST_BAR: Micros = 270_000_000;

/// See the head of this file.
pub(super) struct Watch {
    pub record: Rc<RefCell<Record>>,
    pub tags: Vec<String>,
    /// The newest roster of each group that any server has known.
    pub rosters: BTreeMap<GroupId, Roster>,
    /// For each server: its life, its copy ID and its group, when it last ran.
    pub copies: BTreeMap<Pid, (u32, CopyId, GroupId)>,
    /// Groups in which a server has lost data in a restart while no other member was running.
    doomed: BTreeSet<GroupId>,
    /// Servers whose disk has kept everything in a power failure, until they start.
    pub intact: BTreeSet<Pid>,
    /// Servers that have started from an earlier disk, and have not caught up since.
    pub outdated: BTreeSet<Pid>,
    /// Servers with a flipped bit in their AOF, until they have loaded it.
    pub damaged: BTreeSet<Pid>,
    /// The faults have exceeded what the guarantee assumes.
    pub is_unprotected: bool,
    /// Faults that would do so are not skipped.
    is_reckless: bool,
    /// When a leader last kept a replica out as late.
    pub barred_at: Micros,
}

impl Watch {
    pub fn new(tags: Vec<String>, seed: u64) -> Watch {
        Watch {
            record: Rc::default(),
            tags,
            rosters: BTreeMap::new(),
            copies: BTreeMap::new(),
            doomed: BTreeSet::new(),
            intact: BTreeSet::new(),
            outdated: BTreeSet::new(),
            damaged: BTreeSet::new(),
            is_unprotected: false,
            is_reckless: seed.is_multiple_of(RECKLESS),
            barred_at: 0,
        }
    }

    /// The servers of the group in which this one last ran.
    pub fn group_of(&self, pid: Pid) -> Vec<Pid> {
        self.copies.get(&pid).map_or_default(|(.., group)| self.servers_of(*group))
    }

    fn servers_of(&self, group: GroupId) -> Vec<Pid> {
        self.copies.iter().filter(|(_, (.., of))| *of == group).map(|(pid, _)| *pid).collect()
    }

    /// A cluster node may found a roster of its own before it becomes a replica, and then abandons it.
    fn rosters_in_use(&self) -> impl Iterator<Item = &Roster> {
        self.rosters.values().filter(|roster| self.copies.values().any(|(.., group)| *group == roster.group))
    }
}

impl World<'_> {
    /// Starts the clients, which are the processes from `first` on.
    pub(super) fn begin_appending(&mut self, first: usize) {
        let Some(watch) = &self.durable else { return };
        for (number, pid) in (first..self.own_processes()).map(|n| Pid(n as u16)).enumerate() {
            let appender = Appender {
                number,
                servers: (0..self.servers).map(|n| Pid(n as u16)).collect(),
                tags: watch.tags.clone(),
                // An interrupted MIGRATE can bring back a key that was deleted.
                has_queues: self.scenario.chores.reshard == 0,
                think: self.think,
                random: self.u.random.fork(),
                record: watch.record.clone(),
            };
            let program = ScriptProgram::new(pid, |hand| appender.work(hand));
            self.processes[pid.index()].start(Program::Script(Box::new(program)), &mut self.u);
        }
    }

    /// Something has happened to a process.
    pub(super) fn watch_durability(&mut self, pid: Pid) -> Result<(), String> {
        let Some(watch) = &mut self.durable else { return Ok(()) };
        let process = &self.processes[pid.index()];
        let Some(server) = process.server().filter(|it| !it.is_loading()) else {
            return watch.record.borrow_mut().history.violation.take().map_or(Ok(()), Err);
        };
        if server.leads() && self.chosen != (pid, process.life) && self.cluster.is_none() {
            self.choices += usize::from(self.chosen.0 != pid);
            self.chosen = (pid, process.life);
        }
        let before = watch.copies.get(&pid).copied();
        let news = server.server.durability.with(|state, _| {
            let stored = state.member.stored();
            let is_newer = |it: &&Roster| watch.rosters.get(&it.group).is_none_or(|known| known.rank() < it.rank());
            (stored.copy, stored.roster.as_ref().map(|it| it.group), stored.roster.as_ref().filter(is_newer).cloned())
        });
        let Some((copy, group, roster)) = news else { return Ok(()) };
        let Some(group) = group.or(before.map(|(.., group)| group)) else { return Ok(()) };
        watch.copies.insert(pid, (process.life, copy, group));
        let has_restarted = before.is_some_and(|(life, ..)| life != process.life);
        // A clone has carried on under this ID while the original was down, which makes the original an earlier disk.
        if has_restarted && watch.copies.iter().any(|(other, (_, id, _))| *other != pid && *id == copy) {
            watch.outdated.insert(pid);
        }
        // Damage in the last record looks like a torn write. The copy keeps its ID, and must know that it may lack writes (rule 7).
        let is_doubtful = || server.server.durability.with(|it, _| it.member.stored().marks.is_doubtful) == Some(true);
        if has_restarted && watch.damaged.remove(&pid) && is_doubtful() {
            watch.outdated.insert(pid);
        }
        let has_changed = roster.is_some() || has_restarted;
        watch.rosters.extend(roster.map(|roster| (group, roster)));
        let has_lost_data =
            has_restarted && !watch.intact.remove(&pid) && before.is_some_and(|(_, old, _)| old != copy);
        if has_lost_data && self.members(group).is_empty() {
            self.durable.iter_mut().for_each(|watch| _ = watch.doomed.insert(group));
        }
        if self.is_outdated(pid)
            && self.processes[pid.index()].server().is_some_and(|it| it.is_in_sync())
            && self.lacks(pid).is_none()
        {
            self.durable.iter_mut().for_each(|watch| _ = watch.outdated.remove(&pid));
        }
        // While slots move, a key may be in either shard, and a restarted source may still list a slot that it has handed over.
        if has_changed && self.scenario.chores.reshard == 0 && self.scenario.chores.migrate == 0 {
            for member in self.members(group) {
                if let Some(key) = self.lacks(member).filter(|_| !self.is_outdated(member)) {
                    return Err(format!("a member lacks acknowledged writes: server {}, {key}", member.0));
                }
            }
        }
        Ok(())
    }

    pub(super) fn note_late_replicas(&mut self) {
        let Some(watch) = &mut self.durable else { return };
        let copies = || watch.copies.values().map(|(_, copy, _)| *copy);
        let mut leaders = self.processes[..self.servers].iter().filter_map(|it| it.server()).filter(|it| it.leads());
        let is_bar = |it| matches!(it, Some(Impairment::Late | Impairment::Stalling));
        let bars = |member: &Member, now| copies().any(|it| is_bar(member.impairment_of(now, it)));
        if leaders.any(|it| it.server.durability.with(|state, at| bars(&state.member, at.now)) == Some(true)) {
            watch.barred_at = self.u.now;
        }
    }

    /// When all servers must have rejoined. The time in which one is kept out as late does not count. Writes go on meanwhile.
    pub(super) fn heal_limit(&self, began: Micros) -> Micros {
        let barred_at = self.durable.as_ref().map_or(0, |watch| watch.barred_at);
        barred_at.clamp(began, began + LONGEST_BAR) + self.scenario.heal_ms * 1000
    }

    fn is_outdated(&self, pid: Pid) -> bool {
        self.durable.as_ref().is_some_and(|watch| watch.outdated.contains(&pid))
    }

    /// A fault has stopped a process. Notes whether a group depended on it.
    pub(super) fn check_assumptions(&mut self) {
        let is_unprotected = !self.is_healthy() && self.lacks_witnesses();
        self.durable.iter_mut().for_each(|watch| watch.is_unprotected |= is_unprotected);
    }

    /// Whether half of some roster's witnesses have been replaced.
    fn lacks_witnesses(&self) -> bool {
        self.durable.iter().flat_map(Watch::rosters_in_use).any(|roster| self.is_short_without(roster, None))
    }

    /// Whether half of a roster's witnesses are gone, if the one with the ID `leaving` is replaced too.
    fn is_short_without(&self, roster: &Roster, leaving: Option<&str>) -> bool {
        let is_gone = |name: &str| self.maintenance.is_retired(name) || leaving.is_some_and(|id| name.starts_with(id));
        let gone = roster.witnesses.iter().filter(|seat| is_gone(&seat.name)).count();
        gone > 0 && 2 * gone >= roster.witnesses.len()
    }

    /// Whether replacing this witness would take the majority from a roster that still lists a wiped copy.
    /// That copy could neither be dropped nor resign (rule 11).
    pub(super) fn is_needed_for_drop(&self, witness: &str) -> bool {
        let Some(watch) = &self.durable else { return false };
        let exists = |copy: &CopyId| watch.copies.values().any(|(_, it, _)| it == copy);
        watch
            .rosters_in_use()
            .any(|roster| !roster.members.iter().all(exists) && self.is_short_without(roster, Some(witness)))
    }

    /// Whether a fault is skipped, because it could take a group's last complete copy or find it without witnesses.
    pub(super) fn is_spared(&self, name: Name, who: Pid) -> bool {
        let Some(watch) = self.durable.as_ref().filter(|watch| !watch.is_reckless && !self.is_group()) else {
            return false;
        };
        let (stops, loses_data) = match name {
            Name::Crash | Name::CrashPrimary => (true, !self.template.config.aof.appendonly),
            Name::Power | Name::Fuse | Name::RestartEmpty => (true, true),
            Name::Shutdown | Name::ReplaceReplica => (true, false),
            _ => (false, false),
        };
        let is_last = |(.., group): &(u32, CopyId, GroupId)| self.members(*group).iter().all(|member| *member == who);
        stops && self.lacks_witnesses() || loses_data && watch.copies.get(&who).is_some_and(is_last)
    }

    /// A server's disk is about to be replaced. Notes whether it is the only member.
    pub(super) fn note_destruction(&mut self, pid: Pid) {
        let Some(watch) = &mut self.durable else { return };
        let Some((_, copy, group)) = watch.copies.get(&pid) else { return };
        if watch.rosters.get(group).is_some_and(|roster| roster.members.iter().eq([copy])) {
            watch.doomed.insert(*group);
        }
    }

    /// Whether each running member of a group has restarted, and a comparison needs a copy that is gone.
    fn awaits_lost_copy(&self, group: GroupId) -> bool {
        let state_of = |pid: Pid| {
            let server = self.processes[pid.index()].server().filter(|it| !it.is_loading())?.server;
            server.durability.with(|it, _| (it.member.is_unverified(), it.member.stored().clone()))
        };
        let exists = |copy: &CopyId| {
            let mut all = (0..self.servers).map(|n| state_of(Pid(n as u16)));
            all.any(|state| state.is_none_or(|(_, it)| it.copy == *copy || it.marks.former == Some(*copy)))
        };
        let awaits = |pid: &Pid| {
            state_of(*pid).is_some_and(|(_, it)| {
                !it.roster.iter().flat_map(|it| &it.members).chain(&it.marks.dropping).all(exists)
            })
        };
        // A primary also awaits the copies that it was dropping (rule 14), and is not replaced while it compares.
        let primary = self.durable.as_ref().and_then(|watch| watch.rosters.get(&group)).map(|roster| roster.primary);
        let is_primary = |pid: &Pid| {
            self.processes[pid.index()].server().is_some_and(|it| it.is_primary())
                && state_of(*pid).is_some_and(|(_, it)| Some(it.copy) == primary)
        };
        let members = self.members(group);
        members.iter().all(|pid| state_of(*pid).is_some_and(|(is_unverified, _)| is_unverified))
            && (members.iter().all(awaits) || members.iter().any(|pid| is_primary(pid) && awaits(pid)))
    }

    /// Why a roster could not survive the failure of a witness that is running.
    pub(super) fn lost_witness(&self) -> Option<String> {
        let mut seats = self.durable.as_ref()?.rosters_in_use().flat_map(|roster| &roster.witnesses);
        let seat = seats.find(|seat| self.maintenance.is_retired(&seat.name))?;
        Some(format!("the replaced witness {} still has a seat", seat.name))
    }

    /// The running servers whose copy is in the newest roster of a group.
    fn members(&self, group: GroupId) -> Vec<Pid> {
        let Some((watch, roster)) = self.durable.as_ref().and_then(|it| Some((it, it.rosters.get(&group)?))) else {
            return Vec::new();
        };
        let runs = |pid: Pid, life: u32| {
            self.processes[pid.index()].program.is_some() && self.processes[pid.index()].life == life
        };
        let members =
            watch.copies.iter().filter(|(pid, (life, copy, _))| runs(**pid, *life) && roster.members.contains(copy));
        let is_behind =
            |pid: &Pid| self.processes[pid.index()].server()?.server.durability.with(|it, _| it.member.is_behind());
        members.map(|(pid, _)| *pid).filter(|pid| is_behind(pid) != Some(true)).collect()
    }

    /// A list of its shard that is shorter on this server than clients have seen it.
    pub(super) fn lacks(&mut self, pid: Pid) -> Option<String> {
        let (watch, server) = (self.durable.as_ref()?, self.processes[pid.index()].server_mut()?);
        let (view, history) = (view_of(server), &watch.record.borrow().history);
        let mut keys = watch.tags.iter().map(|tag| list_key(tag)).enumerate();
        let is_short = |(list, key): &(usize, String)| {
            let is_ours = view.as_ref().is_none_or(|view| view.is_my_shards(Slot::of(key.as_bytes())));
            is_ours && server.length(key.as_bytes()) < history.length(*list)
        };
        keys.find(is_short).map(|(_, key)| key)
    }

    /// Helps groups that have no member left that can lead. Returns true if one of them cannot be helped.
    pub(super) fn has_stopped(&mut self) -> Result<bool, String> {
        let is_manual = self.template.config.replication.durability_recovery == DurabilityRecovery::Manual;
        let Some(watch) = &self.durable else { return Ok(false) };
        let groups: BTreeSet<GroupId> = watch.copies.values().map(|(.., group)| *group).collect();
        let stopped = groups.into_iter().filter(|group| self.awaits_lost_copy(*group));
        let stopped: Vec<_> = stopped.map(|group| (group, watch.servers_of(group))).collect();
        for (group, servers) in stopped {
            let best = self.choose_for_recovery(&servers)?;
            // A server may have finished loading during those questions, and only now shows that it has lost its copy.
            servers.iter().try_for_each(|pid| self.watch_durability(*pid))?;
            let is_doomed = self.durable.as_ref().is_some_and(|watch| watch.doomed.contains(&group));
            if is_doomed && self.members(group).is_empty() {
                return Ok(true);
            } else if !is_manual || servers.iter().any(|pid| self.processes[pid.index()].server().is_none()) {
                continue;
            }
            let pid = best.ok_or("the copies cannot be ranked")?;
            if self.lacks(pid).is_some() {
                return Err("the servers have destroyed the last complete copy".to_owned());
            }
            self.u.trace.say(self.u.now, || format!("the operator forces server {}", pid.0));
            self.order(pid, &["DURABILITY", "FORCE"]);
            self.watch_durability(pid)?;
        }
        Ok(false)
    }

    /// Why a server has yet to take its place in a roster.
    pub(super) fn roster_disagreement(&self) -> Option<String> {
        self.durable.as_ref()?;
        self.processes[..self.servers].iter().find_map(|process| {
            let status = process.server()?.server.durability.with(|state, at| state.status(at))?;
            let is_settled = status.is_member && matches!(status.standing, Standing::Leading | Standing::Following);
            (!is_settled)
                .then(|| format!("server {} is {:?}, member: {}", process.pid.0, status.standing, status.is_member))
        })
    }

    /// Reads every list and queue from its primary.
    pub(super) fn complete_history(&mut self) -> Result<(), String> {
        let Some(watch) = &self.durable else { return Ok(()) };
        if watch.copies.values().map(|(_, copy, _)| copy).collect::<BTreeSet<_>>().len() < watch.copies.len() {
            return Err("two servers share a copy ID".to_owned());
        }
        let history = &mut watch.record.borrow_mut().history;
        for (list, tag) in watch.tags.iter().enumerate() {
            let slot = Slot::of(tag.as_bytes());
            let mut servers = self.processes[..self.servers].iter_mut().filter_map(|process| process.server_mut());
            let server = servers.find(|it| it.leads() && view_of(it).is_none_or(|view| view.is_mine(slot)));
            let server = server.ok_or_else(|| format!("nobody leads for list {list}"))?;
            let [values, queued] = [list_key(tag), queue_key(tag)].map(|key| {
                let reply = server.ask(&["LRANGE", &key, "0", "-1"], &mut self.u);
                let decoded =
                    Decoder::new(Limits::default()).decode(reply.as_bytes()).ok().and_then(|(_, value)| value);
                let values = decoded.filter(|value| value.as_array().is_some()).map(|value| strings(&value));
                values
                    .ok_or_else(|| format!("the primary does not serve the final read of {key}: it answers {reply:?}"))
            });
            let values = values?;
            history.read(history.begin(list), values.len(), &values, self.u.now);
            queued?.iter().for_each(|value| history.delivered(value));
        }
        history.violation.take().map_or(Ok(()), Err)
    }
}
