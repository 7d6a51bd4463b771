//! A run of servers that share an archive. Every primary takes writes, including clones and deposed ones.
//!
//! 1. Each time that a server reports as restorable restores to the model's data: at once, and again just before it leaves retention.
//! 2. A writer that restarts empty does not become the writer again, nor does a primary that restarts after its successor has
//!    archived writes. A writer that restarts from its own files with no other primary around is never fenced.
//! 3. After the faults the remaining primary is archived, if need be after `ARCHIVE TAKEOVER`, and a restore gives its data.

mod faults;
mod model;
mod store;

use std::thread::Scope;

use archive::catalog::Catalog;
use archive::driver::{Archive, Bases, Logs};
use archive::plan::Point;
use node::persistence::backups::BackupHandle;
use node::server::Server;
use service::drive::assemble;

use self::model::{Model, Primary, Report};
use self::store::{Access, Faults, Objects, Task};
use super::World;
use crate::process::host::CONFIG;
use crate::process::{ACCESS, Process};
use crate::random::Random;
use crate::world::{EPOCH_MS, Micros, Pid};

/// How often the archive's threads get a turn.
const TURN: Micros = 200_000;
const KEY: &str = "key";

/// What must become of a primary that has just started.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Expected {
    Anything,
    Fenced,
    Admitted,
}

/// A running server.
struct Member<'t> {
    pid: Pid,
    server: &'t Server,
    logs: Task<'t, Logs>,
    bases: Task<'t, Bases>,
    /// With their end.
    faults: (Faults, Micros),
    reported: Option<i64>,
    expected: Expected,
}

struct Run<'t, 'e, 's> {
    world: &'t mut World<'s>,
    scope: &'t Scope<'t, 'e>,
    random: Random,
    config: String,
    retention_ms: i64,
    objects: Objects,
    members: Vec<Member<'t>>,
    /// The server that the operator regards as the primary.
    primary: Pid,
    /// Where the operator's commands come from.
    operator: Pid,
    model: Model,
    /// The chance of a write per turn and primary, per mille.
    load: u64,
}

impl World<'_> {
    pub(super) fn live_with_archive(&mut self) -> Result<(), String> {
        let (random, config) = (self.u.random.fork(), format!("{ACCESS}{}", self.scenario.server));
        std::thread::scope(|scope| {
            let (objects, members, model) = Default::default();
            let (retention_ms, operator, primary) =
                (self.template.config.archive.retention as i64 * 1000, Pid(0), Pid(1));
            Run {
                world: self,
                scope,
                random,
                config,
                retention_ms,
                objects,
                members,
                primary,
                operator,
                model,
                load: 400,
            }
            .live()
        })
    }
}

impl<'t> Run<'t, '_, '_> {
    fn live(&mut self) -> Result<(), String> {
        (self.operator, self.primary) = (self.add_machine(), self.add_machine());
        self.start(self.primary, None);
        for _ in 0..self.world.scenario.replicas.draw(&mut self.random) {
            let pid = self.add_machine();
            self.start(pid, Some(self.primary));
        }
        while self.world.u.now < self.world.scenario.run_ms * 1000 {
            self.pass_up_to(6)?;
            self.fault()?;
        }
        self.stop_other_primaries();
        self.members.iter_mut().for_each(|member| member.faults.1 = 0);
        self.load = 0;
        let (healed, deadline) = (self.now(), self.world.u.now + self.world.scenario.heal_ms * 1000);
        while self.member(self.primary).reported.is_none_or(|time| time <= healed) {
            if self.world.u.now > deadline {
                return Err(format!("the primary is not archived: {}", self.ask(self.primary, &["INFO", "archive"])));
            }
            let status = self.ask(self.primary, &["INFO", "archive"]);
            if status.contains("ARCHIVE TAKEOVER") && !status.contains("archive_state:starting") {
                self.take_over(self.primary);
            }
            self.send(self.primary, &["ARCHIVE", "FLUSH"]);
            self.pass_up_to(4)?;
        }
        let store = self.store();
        self.model.reports.iter().try_for_each(|report| self.model.check(&store, report))?;
        let latest = Catalog::read(&store).and_then(|catalog| model::restore(&store, &catalog, Point::Latest, None));
        if latest != Ok(self.value(self.primary)) {
            return Err(format!("the latest restore is not the primary's data: {latest:?}"));
        }
        Ok(())
    }

    fn now(&self) -> i64 {
        EPOCH_MS + (self.world.u.now / 1000) as i64
    }

    /// The store without faults.
    fn store(&self) -> Access {
        Access::new(&self.objects, Faults::default(), Random::new(0))
    }

    fn member(&mut self, pid: Pid) -> &mut Member<'t> {
        self.members.iter_mut().find(|member| member.pid == pid).expect("it runs")
    }

    fn primaries(&self) -> Vec<Pid> {
        self.members.iter().filter(|it| !it.server.control.load().is_replica()).map(|it| it.pid).collect()
    }

    /// Some machines have the same boot ID, as containers on one host do.
    fn add_machine(&mut self) -> Pid {
        let process = Process::new(Pid(self.world.processes.len() as u16), &mut self.world.u);
        (0..self.random.below(3)).for_each(|_| process.disk.lose(&mut self.random));
        process.disk.place(CONFIG, self.config.clone().into_bytes());
        let pid = process.pid;
        self.world.processes.push(process);
        pid
    }

    fn start(&mut self, pid: Pid, primary: Option<Pid>) {
        self.world.u.net.power(pid, true);
        self.world.start_server(pid, primary);
        let server = self.world.processes[pid.index()].server().expect("it has started").server;
        let (logs, bases, faults) = Default::default();
        self.members.push(Member { pid, server, logs, bases, faults, reported: None, expected: Expected::Anything });
        self.note_primaries();
    }

    fn ask(&mut self, pid: Pid, words: &[&str]) -> String {
        let process = &mut self.world.processes[pid.index()];
        let reply = process.server_mut().expect("it runs").ask(words, &mut self.world.u);
        process.nudge(&mut self.world.u);
        reply
    }

    fn value(&mut self, pid: Pid) -> String {
        self.ask(pid, &["GET", KEY]).lines().nth(1).unwrap_or_default().to_owned()
    }

    fn history(&mut self, pid: Pid) -> String {
        self.member(pid).server.journal.history().id.to_string()
    }

    fn note_primaries(&mut self) {
        for pid in self.primaries() {
            let id = self.history(pid);
            if !self.model.primaries.contains_key(&id) {
                let primary = Primary { began: self.now(), initial: self.value(pid), writes: Vec::new() };
                self.model.primaries.insert(id, primary);
            }
        }
    }

    fn pass_up_to(&mut self, seconds: u64) -> Result<(), String> {
        (0..self.random.between(1, seconds * 1_000_000 / TURN)).try_for_each(|_| self.turn())
    }

    fn turn(&mut self) -> Result<(), String> {
        self.world.pass(self.world.u.now + TURN)?;
        let (now, store) = (self.now(), self.store());
        let leaving: Vec<_> = self.model.reports.extract_if(.., |it| it.time < now - self.retention_ms).collect();
        leaving.iter().try_for_each(|report| self.model.check(&store, report))?;
        self.write();
        for index in 0..self.members.len() {
            let (member, at) = (&mut self.members[index], self.world.u.now);
            let (server, faults) =
                (member.server, if at < member.faults.1 { member.faults.0 } else { Faults::default() });
            let mut access = || Access::new(&self.objects, faults, self.random.fork());
            let (handle, archive) = archive_of(server);
            member.logs.turn(self.scope, at, access(), move |logs, store| _ = logs.step(&handle, archive, store));
            member.bases.turn(self.scope, at, access(), move |bases, store| bases.step(&handle, archive, store));
            self.observe(index)?;
        }
        self.write();
        Ok(())
    }

    fn write(&mut self) {
        self.note_primaries();
        for pid in self.primaries() {
            let text = format!("{},", self.world.progress.acknowledged);
            if self.random.chance(self.load / 2) && self.ask(pid, &["APPEND", KEY, &text]).starts_with(':') {
                let (id, now) = (self.history(pid), self.now());
                self.model.primaries.get_mut(&id).expect("it was noted").writes.push((now, text));
                self.world.progress.acknowledged += 1;
            }
        }
    }

    fn observe(&mut self, index: usize) -> Result<(), String> {
        let Member { pid, server, expected, .. } = self.members[index];
        let status = archive_of(server).1.archiver.status();
        match (expected, &status.timeline) {
            (Expected::Fenced, Some(_)) => return Err("a server whose data are stale has become the writer".to_owned()),
            (Expected::Admitted, None) if self.ask(pid, &["INFO", "archive"]).contains("archive_state:fenced") => {
                return Err("a writer that has restarted from its own files is fenced".to_owned());
            }
            _ => {}
        }
        let before = std::mem::replace(&mut self.members[index].reported, status.restorable);
        let is_new = |time: &i64| Some(*time) != before && *time >= self.now() - self.retention_ms;
        let (Some(time), Some(timeline)) = (status.restorable.filter(is_new), status.timeline) else { return Ok(()) };
        let report = Report { id: timeline.id, epoch: status.epoch, time };
        self.world.u.trace.say(self.world.u.now, || format!("server {}: {report:?}", pid.0));
        self.world.u.trace.note(self.world.u.now, time as u64, report.id.as_bytes());
        self.model.check(&self.store(), &report)?;
        self.model.reports.push(report);
        Ok(())
    }
}

fn archive_of(server: &Server) -> (BackupHandle<'_>, &Archive) {
    let handle = BackupHandle::new(server, server.clients.mailboxes.len() + assemble::ARCHIVE);
    (handle, server.features.get().expect("it has archive-url"))
}
