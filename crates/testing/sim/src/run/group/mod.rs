//! A `group`: identical members, each with its own Sentinel in the same process and directory.
//!
//! ```text
//!   start in any order ─► faults ─► heal, except lost hosts ─► service? ─► all hosts return ─► service? ─► converge ─► final checks
//! ```
//!
//! The checks of `durable.rs` apply, and these:
//!
//! | When | What must hold |
//! |---|---|
//! | when a member leads enough copies to commit | its roster has the same group ID as the first that did |
//! | when any member answers a read | it has what was acknowledged before it was wiped or added, or when all were last in sync |
//! | ten times a second | a seated witness keeps its ID, unless its directory was wiped or restored |
//! | ten times a second | a healthy majority with the data [acknowledges writes](crate::availability) |
//! | at the end | every listed member has its copy and its seat, and no other server has either |

mod faults;
mod service;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use roster::{CopyId, GroupId, Roster, Standing, Witnesses};

use super::{SLICE, World};
use crate::disk::Image;
use crate::process::appender::list_key;
use crate::process::group_clients::{Requests, change_members, read_anywhere};
use crate::process::host::CONFIG;
use crate::process::script::ScriptProgram;
use crate::process::sentinel::{self, GROUP};
use crate::process::server::{PORT, ServerProgram, address};
use crate::process::{ACCESS, Process, Program};
use crate::world::{Event, Micros, Pid};

const WITNESS_FILE: &str = "group.state.witness";
/// Within how long all members start.
const SPREADS: [Micros; 3] = [1_000, 300_000, 2_000_000];
/// How long a group may take to form without faults.
const READY: Micros = 15_000_000;
/// After so long in sync, every witness has saved a later stamp than a backup has (rule 23).
const STAMPED: Micros = 4_000_000;

/// What is known of the group.
#[derive(Default)]
pub(super) struct Group {
    /// The list that the operator has last set.
    listed: Vec<Pid>,
    /// The one that it is setting.
    next: Option<Vec<Pid>>,
    /// The one before, which a configuration file may still have.
    former: Vec<Pid>,
    /// Hosts that have a configuration file, and were not switched off for good.
    deployed: BTreeSet<Pid>,
    /// How many hosts have ever had one.
    used: usize,
    /// Hosts that stay down until the others have shown whether they can serve.
    absent: BTreeSet<Pid>,
    /// Hosts whose supervisor does not start a server, until a fault ends.
    stopped: BTreeSet<Pid>,
    /// The hosts of a rolling blackout, in the order in which they lose power, each with its time.
    rolling: Vec<(Pid, Micros)>,
    /// The host of each copy ID. After a full sync, it still answers for its former one (rule 13).
    copy_hosts: BTreeMap<CopyId, Pid>,
    /// The IDs that a host answered for when its directory was wiped or restored.
    lost_copies: BTreeSet<CopyId>,
    lost_witnesses: BTreeSet<String>,
    /// The witness ID that each host had last.
    witnesses: BTreeMap<Pid, String>,
    /// The directory of one member, from before the faults.
    backup: Option<(Pid, Image)>,
    /// When that was restored, in a group that was whole, and the IDs that it had to give up.
    restored: Option<(Micros, CopyId, String)>,
    /// The hosts that each fault in progress has cut off.
    cut_off: BTreeMap<usize, Vec<Pid>>,
    /// When the operator may next ask a primary to stop, because it is to be removed.
    next_stop: Micros,
    /// The host that had data before the group was founded.
    first_holder: Option<Pid>,
    /// The life in which it went on running, to become a member by `CONFIG SET group`.
    grown_in: Option<u32>,
    /// Another host is lost as soon as that process has switched `durability` on.
    is_growth_interrupted: bool,
    /// As soon as the first host has the list that is being set, the second is lost.
    change_interruption: Option<(Pid, Pid)>,
    /// The first roster group that could commit.
    id: Option<GroupId>,
    requests: Rc<RefCell<Requests>>,
}

impl Group {
    /// The list that the operator has set, and the one that it is setting. Either may be in effect.
    pub fn lists(&self) -> impl Iterator<Item = &Vec<Pid>> {
        std::iter::once(&self.listed).chain(&self.next)
    }
}

fn list_of(members: &[Pid]) -> String {
    members.iter().fold(GROUP.to_owned(), |list, pid| format!("{list} {}:{PORT}", address(*pid)))
}

impl World<'_> {
    pub(super) fn is_group(&self) -> bool {
        self.scenario.members.high > 0
    }

    /// Whether a server may be started on this host.
    pub(super) fn may_run(&self, pid: Pid) -> bool {
        let Group { deployed, absent, stopped, .. } = &self.group;
        !self.is_group() || deployed.contains(&pid) && !absent.contains(&pid) && !stopped.contains(&pid)
    }

    pub(super) fn live_as_group(&mut self) -> Result<(), String> {
        self.group.used = self.servers - self.scenario.spares;
        self.group.listed = (0..self.group.used).map(|n| Pid(n as u16)).collect();
        self.begin_appending(self.servers);
        if self.scenario.calm_ms == 0 && self.u.random.chance(500) {
            self.fill_one_server()?;
        }
        let spread = *self.u.random.pick(&SPREADS);
        for pid in self.group.listed.clone() {
            self.deploy(pid, &self.group.listed.clone());
            let delay = self.u.random.below(spread);
            self.u.later(delay, Event::Start { pid });
        }
        self.begin_group_clients();
        self.begin_probing();
        if self.scenario.calm_ms > 0 {
            self.await_group()?;
            self.await_rest()?;
        }
        self.schedule_faults();
        while self.u.now < self.faults_end {
            self.step((self.u.now + SLICE).min(self.faults_end))?;
        }
        self.end_faults()?;
        self.processes[..self.servers].iter_mut().for_each(|it| it.set_clock(0, &mut self.u));
        self.await_service()?;
        if !self.group.absent.is_empty() {
            self.u.trace.say(self.u.now, || "the lost hosts return".to_owned());
            std::mem::take(&mut self.group.absent).into_iter().for_each(|pid| self.revive(pid));
            self.await_service()?;
        }
        self.converge_group()?;
        self.check_restored_member()?;
        self.complete_history()?;
        self.last_checks()
    }

    /// One host runs a single server for a while, so that the group is founded with its data. Half of the time it keeps
    /// running.
    fn fill_one_server(&mut self) -> Result<(), String> {
        let pid = *self.u.random.pick(&self.group.listed);
        let text = format!("{ACCESS}{}appendonly yes\nappendfsync always\n", self.scenario.server);
        self.processes[pid.index()].disk.place(CONFIG, text.into_bytes());
        self.start_server(pid, None);
        while self.acknowledged() < 3 && self.u.now < READY {
            self.step(self.u.now + SLICE)?;
        }
        if self.u.random.chance(500) {
            self.group.grown_in = Some(self.processes[pid.index()].life);
            self.group.is_growth_interrupted = self.u.random.chance(400);
            self.group.requests.borrow_mut().entry = Some((list_of(&self.group.listed), vec![pid]));
        } else {
            self.processes[pid.index()].stop(true, &mut self.u);
        }
        self.group.first_holder = Some(pid);
        Ok(())
    }

    /// Whether the process that served before the group is still running.
    fn is_growing(&self) -> bool {
        let process = self.group.first_holder.map(|pid| &self.processes[pid.index()]);
        process.is_some_and(|it| it.server().is_some() && Some(it.life) == self.group.grown_in)
    }

    /// Gives a host its configuration file.
    fn deploy(&mut self, pid: Pid, list: &[Pid]) {
        let text = format!("{ACCESS}{}group {}\n", self.scenario.server, list_of(list));
        self.processes[pid.index()].disk.place(CONFIG, text.into_bytes());
        self.processes[pid.index()].disk.reorder_writes();
        self.group.deployed.insert(pid);
        self.raise_floor(pid, self.processes[pid.index()].life + 1);
    }

    /// From this life on, a server has all that clients have seen so far, or serves nothing.
    fn raise_floor(&self, pid: Pid, life: u32) {
        let seen = self.durable.as_ref().map_or(0, |watch| watch.record.borrow().history.length(0));
        self.group.requests.borrow_mut().floors.insert(pid, (life, seen));
    }

    fn begin_group_clients(&mut self) {
        let key = self.durable.as_ref().map(|watch| list_key(&watch.tags[0])).expect("the history is linearizable");
        for key in [Some(key), None] {
            let (pid, random) = (Pid(self.processes.len() as u16), self.u.random.fork());
            let requests = self.group.requests.clone();
            let program = match key {
                Some(key) => ScriptProgram::new(pid, |hand| read_anywhere(hand, random, key, requests)),
                None => ScriptProgram::new(pid, |hand| change_members(hand, random, requests)),
            };
            let mut process = Process::new(pid, &mut self.u);
            process.start(Program::Script(Box::new(program)), &mut self.u);
            self.processes.push(process);
        }
    }

    /// Waits until the group has formed, and takes a backup if a fault will restore it.
    fn await_group(&mut self) -> Result<(), String> {
        while let Some(why) = self.group_disagreement() {
            if self.u.now >= READY {
                return Err(format!("the group does not form without faults: {why}"));
            }
            self.step(self.u.now + SLICE)?;
        }
        self.group.listed.iter().for_each(|pid| self.raise_floor(*pid, 1));
        if let Some(draw) = self.faults.iter().find(|fault| fault.name.restores()).map(|fault| fault.side) {
            let pid = self.group.listed[draw as usize % self.group.listed.len()];
            self.group.backup = Some((pid, self.processes[pid.index()].disk.image()));
            let until = self.u.now + STAMPED;
            while self.u.now < until {
                self.step(self.u.now + SLICE)?;
            }
        }
        Ok(())
    }

    /// Something has happened to a process. Starts or ends its Sentinel as the server wishes.
    pub(super) fn watch_member(&mut self, pid: Pid) -> Result<(), String> {
        let copy = self.copy_id(pid);
        self.group.copy_hosts.extend(copy.map(|copy| (copy, pid)));
        let process = &mut self.processes[pid.index()];
        let Some(server) = process.server().filter(|it| !it.has_ended()).map(|it| it.server) else {
            return self.group.requests.borrow_mut().violation.take().map_or(Ok(()), Err);
        };
        process.end_stopped_sentinel(&mut self.u);
        if process.sentinel.is_none() && process.is_up() && ::service::group::wants_sentinel(server) {
            let (desk, clock) = (process.new_desk(self.u.trace.loud), process.clock.clone());
            let built = sentinel::build_for_member(self.template, server, clock.clone(), desk.clone(), &process.disk);
            match built.and_then(|it| ServerProgram::new(pid, self.arena.put(it), desk, clock, &process.disk)) {
                Ok(program) => process.sentinel = Some(Box::new(program)),
                Err(_) if process.disk.is_dark() || !process.disk.is_writable() => {}
                Err(why) => return Err(format!("the Sentinel of a member cannot start: {}, {why}", pid.0)),
            }
            process.nudge(&mut self.u);
        }
        if server.durability.is_on() && self.group.first_holder == Some(pid) {
            self.interrupt_growth(pid);
        }
        self.interrupt_change(pid);
        let id = server.durability.with(|state, _| {
            state.member.roster().filter(|roster| state.member.leads() && roster.members.len() > 1).map(|it| it.group)
        });
        match id.flatten() {
            Some(id) if *self.group.id.get_or_insert(id) != id => {
                Err(format!("a second group serves: server {}", pid.0))
            }
            _ => Ok(()),
        }
    }

    /// The periodic checks, and the operator's part in a change of the list.
    pub(super) fn tend_group(&mut self) -> Result<(), String> {
        for pid in self.group.deployed.clone() {
            let Some(id) = self.witness_id(pid) else { continue };
            let before = self.group.witnesses.insert(pid, id.clone()).filter(|before| *before != id);
            let is_seated = |id: &String| self.newest_roster().is_some_and(|it| has_seat(&it, id));
            if before.is_some_and(|before| !self.group.lost_witnesses.contains(&before) && is_seated(&before)) {
                return Err(format!("an intact witness has given up its ID: server {}", pid.0));
            }
        }
        if !self.is_growing() {
            // The next process has the list in its file.
            self.group.requests.borrow_mut().entry = None;
        }
        self.continue_blackout();
        self.continue_change();
        self.correct_lists();
        Ok(())
    }

    fn witness_id(&self, pid: Pid) -> Option<String> {
        let witnesses = Witnesses::load(&self.processes[pid.index()].disk.look(WITNESS_FILE.as_ref())?, 0).ok()?;
        let record = witnesses.get(&GroupId::named(GROUP.as_bytes()).to_string())?.to_string();
        record.split(' ').next().map(str::to_owned)
    }

    /// The copy ID that a host had when it last ran.
    fn copy_id(&self, pid: Pid) -> Option<CopyId> {
        self.durable.as_ref()?.copies.get(&pid).map(|(_, copy, _)| *copy)
    }

    /// The newest roster that any server has known. Before the group could commit, that of a server that still has one.
    fn newest_roster(&self) -> Option<Roster> {
        let watch = self.durable.as_ref()?;
        let mut known = watch.copies.values().filter(|(_, copy, _)| !self.group.lost_copies.contains(copy));
        watch.rosters.get(&self.group.id.or_else(|| known.next().map(|(.., group)| *group))?).cloned()
    }

    pub(super) fn is_in_roster(&self, pid: Pid) -> bool {
        self.copy_id(pid).zip(self.newest_roster()).is_some_and(|(copy, roster)| roster.members.contains(&copy))
    }

    fn leader(&self) -> Option<Pid> {
        self.group
            .deployed
            .iter()
            .copied()
            .find(|pid| self.processes[pid.index()].server().is_some_and(|it| it.leads()))
    }

    /// Why the group is not whole: all listed members run, and have the only copies and seats of a roster.
    fn defect(&self) -> Option<String> {
        let (Some(leader), Some(roster)) = (self.leader(), self.newest_roster()) else {
            return Some("no member leads".to_owned());
        };
        let (copies, seats, listed) = (roster.members.len(), roster.witnesses.len(), self.group.listed.len());
        if self.group.next.is_some() {
            return Some("a change of the list has not succeeded".to_owned());
        }
        let why = self.group.listed.iter().find_map(|pid| {
            let process = &self.processes[pid.index()];
            let server = process.server().filter(|it| process.is_up() && !it.is_loading());
            let server = server.filter(|it| !it.server.life.shutdown.is_under_way());
            let Some(server) = server else { return Some(format!("server {} is down", pid.0)) };
            let status = server.server.durability.with(|state, at| state.status(at))?;
            let wanted = if *pid == leader { Standing::Leading } else { Standing::Following };
            let is_linked = *pid == leader || server.follows() == Some((leader, true));
            let is_seated = self.witness_id(*pid).is_some_and(|id| has_seat(&roster, &id));
            let is_intact = !self.group.lost_copies.contains(&status.copy);
            let has_copy = status.is_member && roster.members.contains(&status.copy);
            let is_lagging = !is_intact && self.durable.as_ref().is_some_and(|it| it.outdated.contains(pid));
            (status.standing != wanted || !is_linked || !has_copy || is_lagging || !is_seated).then(|| {
                let (standing, follows) = (status.standing, server.follows());
                format!("server {} is {standing:?}, follows {follows:?}, copy: {has_copy}, seat: {is_seated}", pid.0)
            })
        });
        why.or_else(|| {
            (copies != listed || seats != listed)
                .then(|| format!("{listed} members have {copies} copies, {seats} seats"))
        })
    }

    /// The same, or why a member or its Sentinel does not report that.
    fn group_disagreement(&mut self) -> Option<String> {
        let Some(leader) = self.leader().filter(|_| self.defect().is_none()) else { return self.defect() };
        let list = list_of(&self.group.listed);
        let members = format!("group_members:{}\r", list.split(' ').skip(1).collect::<Vec<_>>().join(","));
        for pid in self.group.listed.clone() {
            let process = &mut self.processes[pid.index()];
            let info = process.server_mut()?.ask(&["INFO", "group"], &mut self.u);
            let view = process.sentinel.as_mut().map(|it| it.ask(&["SENTINEL", "MASTER", GROUP], &mut self.u));
            process.nudge(&mut self.u);
            if !["group_state:member\r", "group_reason:none\r", &members].iter().all(|line| info.contains(line)) {
                return Some(format!("server {} reports {info:?}", pid.0));
            }
            let agrees = |view: &String| {
                view.contains(&format!("\n{}\r", address(leader))) && !view.contains("failover_in_progress")
            };
            if !view.as_ref().is_some_and(agrees) {
                return Some(format!("the Sentinel of server {} does not name server {}", pid.0, leader.0));
            }
        }
        None
    }

    fn converge_group(&mut self) -> Result<(), String> {
        let began = self.u.now;
        loop {
            self.step(self.u.now + SLICE)?;
            let why = self.group_disagreement();
            if why.is_none() {
                self.durable.iter().for_each(|watch| watch.record.borrow_mut().quiet = true);
            }
            let position = |pid: &Pid| self.processes[pid.index()].server().map(ServerProgram::position);
            let is_level = self.group.listed.windows(2).all(|pair| position(&pair[0]) == position(&pair[1]));
            let Some(why) = why.or_else(|| (!is_level).then(|| "the offsets differ".to_owned())) else { break };
            if self.u.now >= self.heal_limit(began) {
                return Err(format!("no agreement {} ms after service has returned: {why}", self.scenario.heal_ms));
            }
            self.u.trace.say(self.u.now, || format!("not yet: {why}"));
        }
        for pid in
            self.group.deployed.clone().into_iter().filter(|pid| !self.group.listed.contains(pid)).collect::<Vec<_>>()
        {
            self.retire(pid);
        }
        Ok(())
    }

    /// A host's directory is gone.
    fn lose_ids(&mut self, pid: Pid) {
        let (copy, witness) = (self.copy_id(pid), self.witness_id(pid));
        let earlier = self.group.copy_hosts.iter().filter(|(_, host)| **host == pid).map(|(copy, _)| *copy);
        self.group.lost_copies.extend(earlier.chain(copy));
        self.group.lost_witnesses.extend(witness.into_iter().chain(self.group.witnesses.remove(&pid)));
    }

    /// Switches a host off for good.
    fn retire(&mut self, pid: Pid) {
        self.lose_ids(pid);
        self.processes[pid.index()].stop(true, &mut self.u);
        self.group.deployed.remove(&pid);
        self.group.requests.borrow_mut().floors.remove(&pid);
    }

    /// If no other fault has interfered, a restored member has rejoined as a wiped one.
    fn check_restored_member(&self) -> Result<(), String> {
        let (Some((at, copy, witness)), Some(roster)) = (&self.group.restored, self.newest_roster()) else {
            return Ok(());
        };
        let is_alone = self.faults.iter().filter(|fault| fault.until >= *at).count() == 1;
        match is_alone && (roster.members.contains(copy) || has_seat(&roster, witness)) {
            true => Err("a restored member has kept its copy ID or its witness ID".to_owned()),
            false => Ok(()),
        }
    }
}

fn has_seat(roster: &Roster, witness: &str) -> bool {
    roster.witnesses.iter().any(|seat| seat.id.to_string() == witness)
}
