//! Samples the hosts ten times a second for the [availability check](crate::availability), in scenarios with `outage-ms`.
//!
//! A group may have any faults. Other deployments have one at a time, so they must always serve. No server may need a full sync
//! while all have kept their files.

use std::collections::{BTreeMap, BTreeSet};

use super::{SLICE, World};
use crate::availability::majority::{Demand, Facts, Hosts};
use crate::availability::outage::Outage;
use crate::fault::Name;
use crate::process::appender::list_key;
use crate::process::probe::probe;
use crate::process::script::ScriptProgram;
use crate::process::{Process, Program};
use crate::world::{Micros, Pid};

/// A clock that is further off is wrong.
const CLOCK_ERROR_MS: i64 = 2_000;
/// How long a leader may distrust a disk after its first fault (rule 27). Each further fault triples that.
const QUARANTINE: Micros = 11_000_000;
/// How long it may keep out a replica that was late once. Each further time multiplies that by five.
const BAR: Micros = 2_000_000;
/// How long a reply from before a fault may be on its way.
const IN_FLIGHT: Micros = 300_000;
/// How long a deployment must have been healthy for the next fault to count as its only one.
const REST: Micros = 5_000_000;

/// The state of the check.
#[derive(Default)]
pub(super) struct Watch {
    pub hosts: Hosts,
    pub outage: Outage,
    pub demand: Demand,
    probes: BTreeSet<Pid>,
    /// The healthy hosts of the last sample, and its last write.
    healthy: BTreeSet<Pid>,
    last_write: Micros,
    /// When a fault was last active, writes had stopped, or a host was unhealthy or behind.
    disturbed_at: Micros,
    /// For each host: how many faults of its disk have ended, and when the last did.
    disk_faults: BTreeMap<Pid, (u32, Micros)>,
    /// The hosts that were in the healthy majority with the data at the last sample.
    current: BTreeSet<Pid>,
    /// For each host: its process, how often that has ceased to be one of those, and when it last did.
    absences: BTreeMap<Pid, (u32, u32, Micros)>,
    /// When a process crashed in a rested deployment, unless another fault has begun since.
    lone_crash: Option<Micros>,
    /// No directory has been added, lost or damaged since the deployment was last rested.
    are_files_intact: bool,
}

impl Watch {
    /// Whether a write was acknowledged in the last second.
    pub fn is_serving(&self, now: Micros) -> bool {
        now <= self.last_write + 1_000_000
    }

    /// A host of a group gets an empty or an earlier directory.
    pub fn lose_directory(&mut self, pid: Pid) {
        self.hosts.lose_directory(pid);
        self.allow_full_syncs();
    }

    /// Until the deployment is rested. It applies to all hosts, because one that was refilled has no log for the others.
    pub fn allow_full_syncs(&mut self) {
        self.are_files_intact = false;
    }

    /// A fault of a host's disk is over.
    pub fn note_disk_fault(&mut self, pid: Pid, now: Micros) {
        let (count, ended) = self.disk_faults.entry(pid).or_default();
        (*count, *ended) = (*count + 1, now);
    }

    fn is_quarantined(&self, pid: Pid, now: Micros) -> bool {
        self.disk_faults.get(&pid).is_some_and(|(count, ended)| now < ended + QUARANTINE * 3u64.pow(count - 1))
    }

    fn may_be_barred(&self, pid: Pid, life: u32, now: Micros) -> bool {
        let absences = self.absences.get(&pid).filter(|(of, ..)| *of == life);
        absences.is_some_and(|(_, count, at)| now < at + 2 * BAR * 5u64.pow(count.min(&4) - 1))
    }

    /// Partitions do not affect a probe.
    pub fn is_probe(&self, pid: Pid) -> bool {
        self.probes.contains(&pid)
    }
}

impl World<'_> {
    /// Starts the check, if the scenario has it.
    pub(super) fn begin_probing(&mut self) {
        if self.scenario.outage_ms.is_some() {
            self.start_probes();
        }
    }

    /// Gives each server a probe.
    pub(super) fn start_probes(&mut self) {
        let Some(watch) = &self.durable else { return };
        for server in (0..self.servers).map(|n| Pid(n as u16)) {
            let pid = Pid(self.processes.len() as u16);
            let program = ScriptProgram::new(pid, |hand| probe(hand, server, watch.tags.clone(), watch.record.clone()));
            let mut process = Process::new(pid, &mut self.u);
            process.start(Program::Script(Box::new(program)), &mut self.u);
            self.processes.push(process);
            self.availability.probes.insert(pid);
        }
        self.availability.outage.restart(self.u.now);
    }

    /// Whether all hosts have been healthy and had the data for a while.
    pub(super) fn is_rested(&self) -> bool {
        let (watch, now) = (&self.availability, self.u.now);
        now >= watch.disturbed_at.max(self.durable.as_ref().map_or(0, |it| it.barred_at)) + REST
            && watch.hosts.are_settled()
            && !watch.disk_faults.keys().any(|pid| watch.is_quarantined(*pid, now))
    }

    /// Waits for that, if the scenario has the check.
    pub(super) fn await_rest(&mut self) -> Result<(), String> {
        let limit = self.u.now + self.scenario.heal_ms * 1000;
        while self.scenario.outage_ms.is_some() && !self.is_rested() {
            if self.u.now >= limit {
                return Err("the deployment does not settle without faults".to_owned());
            }
            self.step(self.u.now + SLICE)?;
        }
        Ok(())
    }

    /// Waits until the outage of the last fault is over, so that the check covers it.
    pub(super) fn await_write(&mut self) -> Result<(), String> {
        let due = self.u.now + IN_FLIGHT;
        while self.scenario.outage_ms.is_some() && self.availability.last_write <= due {
            if self.u.now > due + self.scenario.heal_ms * 1000 {
                return Err("service does not return after the faults".to_owned());
            }
            self.step(self.u.now + SLICE)?;
        }
        Ok(())
    }

    /// A fault begins.
    pub(super) fn note_fault(&mut self, name: Name) {
        let is_crash = matches!(name, Name::Crash | Name::CrashPrimary | Name::Kill);
        self.availability.lone_crash = (is_crash && self.is_rested()).then_some(self.u.now);
        self.availability.disturbed_at = self.u.now;
        self.availability.outage.restart(self.u.now);
    }

    pub(super) fn check_availability(&mut self) -> Result<(), String> {
        let (Some(durable), Some(outage_ms)) = (&self.durable, self.scenario.outage_ms) else { return Ok(()) };
        if self.availability.probes.is_empty() || durable.record.borrow().quiet {
            return Ok(());
        }
        let writes = (0..durable.tags.len()).map(|list| durable.record.borrow().history.last_write(list));
        let (now, last_write) = (self.u.now, writes.min().unwrap_or(0));
        self.check_full_syncs()?;
        let (demand, healthy) = if self.is_group() { self.sample_group(last_write) } else { self.sample_servers() };
        let watch = &mut self.availability;
        if (demand, &healthy) != (watch.demand, &watch.healthy) {
            self.u.trace.say(now, || format!("availability: {demand:?} with {healthy:?}"));
        }
        if !watch.healthy.is_subset(&healthy) {
            watch.outage.restart(now);
        }
        if self.active.iter().any(Option::is_some) || !watch.is_serving(now) {
            watch.disturbed_at = now;
        }
        (watch.demand, watch.healthy, watch.last_write) = (demand, healthy, last_write);
        watch.lone_crash.take_if(|at| last_write > *at + IN_FLIGHT);
        let (bound_ms, what) = match watch.lone_crash.and(self.scenario.crash_outage_ms) {
            Some(ms) => (ms, "one crash stops writes"),
            None => (outage_ms, "writes stop"),
        };
        if !watch.outage.is_overdue(now, demand, last_write, bound_ms * 1000) {
            return Ok(());
        }
        let (hosts, at) = (Vec::from_iter(watch.healthy.iter().map(|pid| pid.0)), last_write as f64 / 1e6);
        Err(format!("{what} for over {bound_ms} ms although hosts {hosts:?} are healthy; the last was at {at:.3} s"))
    }

    fn check_full_syncs(&mut self) -> Result<(), String> {
        let is_listed = |pid: &Pid| !self.is_group() || self.group.lists().all(|list| list.contains(pid));
        let mut servers = self.processes[..self.servers].iter().filter(|it| is_listed(&it.pid));
        match servers.find(|it| it.server().is_some_and(|server| server.has_full_sync())) {
            Some(it) if self.availability.are_files_intact => {
                return Err(format!("a full sync between intact copies, to server {}", it.pid.0));
            }
            Some(_) => {}
            // Servers that have yet to start look rested too, and each needs its first sync.
            None => self.availability.are_files_intact |= self.is_rested() && self.availability.last_write > 0,
        }
        Ok(())
    }

    fn sample_servers(&mut self) -> (Demand, BTreeSet<Pid>) {
        let healthy = BTreeSet::from_iter(self.healthy_hosts());
        self.processes.iter_mut().filter_map(Process::server_mut).for_each(|it| _ = it.take_full_sync());
        let is_syncing = self.processes.iter().filter_map(Process::server).any(|it| it.sends_snapshot());
        if healthy.len() < self.servers || is_syncing || healthy.iter().any(|pid| self.lacks(*pid).is_some()) {
            self.availability.disturbed_at = self.u.now;
        }
        (Demand::Writes, healthy)
    }

    fn sample_group(&mut self, last_write: Micros) -> (Demand, BTreeSet<Pid>) {
        let (healthy, net) = (self.healthy_hosts(), &self.u.net);
        let mut sides = healthy.iter().map(|a| {
            BTreeSet::from_iter(healthy.iter().copied().filter(|b| net.is_open(*a, *b) && net.is_open(*b, *a)))
        });
        let is_majority = |side: &BTreeSet<Pid>| {
            self.group.lists().all(|list| 2 * list.iter().filter(|pid| side.contains(pid)).count() > list.len())
        };
        let majority = sides.find(is_majority).unwrap_or_default();
        let mut sample = Vec::new();
        for pid in (0..self.servers).map(|n| Pid(n as u16)) {
            // A host may have lost its seat although the operator has no reply yet.
            let is_removed = self.group.lists().last().is_none_or(|newest| !newest.contains(&pid));
            if !is_removed || self.availability.hosts.contains(pid) {
                sample.push((pid, Facts { is_in_majority: majority.contains(&pid), is_removed, ..self.facts(pid) }));
            }
        }
        let watch = &mut self.availability;
        for (pid, facts) in &sample {
            if facts.is_in_majority && facts.has_data == Some(true) {
                watch.current.insert(*pid);
            } else if watch.current.remove(pid) {
                let before = watch.absences.get(pid).filter(|(life, ..)| *life == facts.life).map_or(0, |it| it.1);
                watch.absences.insert(*pid, (facts.life, before + 1, self.u.now));
            }
        }
        watch.hosts.observe(self.u.now, &sample, last_write > watch.last_write);
        (watch.hosts.demand(self.u.now), majority)
    }

    fn facts(&mut self, pid: Pid) -> Facts {
        // The roster can show that a host is not kept out, and so reject an excuse.
        let is_barred = self.availability.may_be_barred(pid, self.processes[pid.index()].life, self.u.now)
            && !self.is_in_roster(pid);
        let process = &mut self.processes[pid.index()];
        let is_quarantined = is_barred || self.availability.is_quarantined(pid, self.u.now);
        let facts = Facts { life: process.life, is_quarantined, ..Facts::default() };
        let server = process.server_mut().filter(|it| !it.is_loading());
        let Some((server, durable)) = server.zip(self.durable.as_ref()) else { return facts };
        let (key, record) = (list_key(&durable.tags[0]), durable.record.borrow());
        Facts {
            has_data: Some(record.history.is_within(0, |index| server.element(key.as_bytes(), index))),
            streams: server.streams(),
            receives_snapshot: server.take_full_sync(),
            sends_snapshot: server.sends_snapshot(),
            ..facts
        }
    }

    /// The servers that run, have loaded, and have a working disk, network card and clock.
    fn healthy_hosts(&self) -> Vec<Pid> {
        let is_healthy = |process: &&Process| {
            let mut faults = self.faults.iter().zip(&self.active);
            process.is_up()
                && process.server().is_some_and(|it| !it.is_loading() && !it.is_stopping())
                && process.disk.is_writable()
                && process.clock.error_ms().abs() <= CLOCK_ERROR_MS
                && !faults.any(|(fault, hit)| *hit == Some(process.pid) && fault.name.impairs())
        };
        self.processes[..self.servers].iter().filter(is_healthy).map(|process| process.pid).collect()
    }
}
