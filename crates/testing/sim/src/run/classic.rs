//! The rules of a classic Sentinel deployment (`docs/reference/sentinel.md`), one episode at a time.
//!
//! ```text
//!   healed ─► an episode: servers and Sentinels stop, lose files and return ─► healed in time? ─► the right writes remain?
//! ```
//!
//! Each episode starts from a deployment whose replicas have every write, so it can say exactly which writes must remain. One client
//! writes throughout. It finds the primary as redis-py does, and stays with the last one while no Sentinel runs.

use super::{SLICE, World};
use crate::fault::{Episode, Name};
use crate::process::host::CONFIG;
use crate::process::sentinel::GROUP;
use crate::process::server::{ServerProgram, pid_of};
use crate::random::Random;
use crate::world::{Micros, Pid};

const SECOND: Micros = 1_000_000;
/// Within this time of an episode's end, all replicas follow one primary that takes writes.
const HEAL: Micros = 60 * SECOND;
/// The same without Sentinels.
const HEAL_ALONE: Micros = 180 * SECOND;
/// For this long after its first write, a primary that loaded no keys can still be replaced.
const GRACE: Micros = 15 * SECOND;
/// The files that a restore or a lost volume leaves in place.
const SETTINGS: [&str; 2] = [CONFIG, "sentinels-6379.conf"];

/// What the Sentinels do while a primary restarts.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Sentinels {
    Run,
    Reset,
    /// They restart with their files, some seconds after the servers.
    Late,
    /// They restart from the template, with new IDs.
    Template,
    Gone,
}

/// What the replicas do meanwhile.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Replicas {
    Run,
    Priority0,
    /// They hang for less than `down-after-milliseconds`.
    Silent,
    /// They restart, and load for longer than that.
    Loading,
    /// They restart long after the primary.
    Late,
}

struct Write {
    key: String,
    at: Micros,
}

struct Story<'w, 's> {
    world: &'w mut World<'s>,
    random: Random,
    /// The server that the client last wrote to.
    primary: Pid,
    is_writing: bool,
    /// The acknowledged writes of this episode.
    writes: Vec<Write>,
    /// A replica's claim has held a primary's writes in this episode.
    has_claim: bool,
}

impl World<'_> {
    pub(super) fn is_classic(&self) -> bool {
        self.scenario.faults.iter().any(|(name, _)| matches!(name, Name::Classic(_)))
    }

    pub(super) fn live_as_classic(&mut self) -> Result<(), String> {
        self.start_deployment()?;
        let kept = |number: &usize| self.keep.as_ref().is_none_or(|keep| keep.contains(number));
        let faults = Vec::from_iter((0..self.faults.len()).filter(kept).map(|number| self.faults[number].clone()));
        let random = Random::new(0);
        let mut story =
            Story { world: self, random, primary: Pid(0), is_writing: true, writes: vec![], has_claim: false };
        story.heal(HEAL)?;
        for fault in faults {
            let Name::Classic(episode) = fault.name else { continue };
            (story.random, story.has_claim) = (Random::new(fault.side), false);
            story.writes.clear();
            story.say(fault.name.text());
            story.wait(2 * SECOND)?;
            match episode {
                Episode::LoseData => story.lose_data(),
                Episode::RebuildHost => story.rebuild_host(),
                Episode::Restore => story.restore(),
                Episode::FreshStart => story.fresh_start(),
                Episode::Stall => story.stall(),
                Episode::EmptyReplicas => story.empty_replicas(),
            }
            .map_err(|why| format!("{}: {why}", fault.name.text()))?;
        }
        Ok(())
    }
}

/// The episodes.
impl Story<'_, '_> {
    /// Rules 2, 3, 4 and 6: the primary returns empty, or with older files.
    fn lose_data(&mut self) -> Result<(), String> {
        use {Replicas as R, Sentinels as S};
        let sentinels = *self.random.pick(&[S::Run, S::Run, S::Run, S::Reset, S::Late, S::Template, S::Gone]);
        let replicas = *self.random.pick(&[R::Run, R::Run, R::Priority0, R::Silent, R::Loading, R::Late]);
        let (primary, others, is_empty) = (self.primary, self.replicas(), self.random.chance(500));
        self.say(&format!("Sentinels {sentinels:?}, replicas {replicas:?}, empty: {is_empty}"));
        let backup = self.back_up()?;
        if replicas == R::Priority0 {
            self.order(&others, &["CONFIG", "SET", "replica-priority", "0"]);
        }
        // Rule 3 goes by the last INFO of a replica, which is due every ten seconds.
        self.wait(11 * SECOND)?;
        let old = self.replicate()?;
        match replicas {
            R::Silent => others.iter().for_each(|pid| self.world.processes[pid.index()].pause()),
            R::Loading | R::Late => self.shut_down(&others)?,
            R::Run | R::Priority0 => {}
        }
        self.kill(&[primary]);
        match sentinels {
            S::Run => {}
            S::Reset => self.order(&self.world.all_sentinels(), &["SENTINEL", "RESET", GROUP]),
            S::Late | S::Template | S::Gone => self.kill(&self.world.all_sentinels()),
        }
        let disk = &self.world.processes[primary.index()].disk;
        match is_empty {
            true => disk.wipe(&SETTINGS[..1 + usize::from(self.random.chance(500))]),
            false => disk.restore(backup, &SETTINGS),
        }
        self.start(&[primary]);
        if replicas == R::Loading {
            let time = self.random.between(6 * SECOND, 25 * SECOND);
            others.iter().for_each(|pid| self.world.processes[pid.index()].disk.set_load_time(time));
            self.start(&others);
            others.iter().for_each(|pid| self.world.processes[pid.index()].disk.set_load_time(0));
        }
        self.wait_up_to(3 * SECOND)?;
        if sentinels == S::Template {
            self.world.all_sentinels().into_iter().for_each(|pid| self.recreate(pid, primary));
        }
        if sentinels != S::Gone {
            self.start(&self.world.all_sentinels());
        }
        match replicas {
            R::Silent => others.iter().for_each(|pid| self.world.processes[pid.index()].resume(&mut self.world.u)),
            R::Late => self.wait(GRACE + 15 * SECOND)?,
            _ => {}
        }
        let returned = self.world.u.now;
        self.start(&others);
        self.heal(if sentinels == S::Gone { HEAL_ALONE } else { HEAL })?;
        let is_awaited = sentinels == S::Run && matches!(replicas, R::Run | R::Silent | R::Loading);
        if sentinels != S::Gone && (self.has_claim || is_awaited) {
            self.require(0..old, "the replicas had")?;
        }
        let has_settled =
            replicas == R::Late && self.writes.get(old).is_some_and(|it| it.at + GRACE + SECOND < returned);
        if !is_empty || has_settled {
            self.require(old..self.writes.len(), "the restarted primary had acknowledged")?;
        }
        if replicas == R::Priority0 {
            self.order(&others, &["CONFIG", "SET", "replica-priority", "100"]);
            self.order(&others, &["CONFIG", "REWRITE"]);
        }
        self.start(&self.world.all_sentinels());
        self.heal(HEAL)
    }

    /// Rule 7: the primary's host is rebuilt from the first files of its server and its Sentinel.
    fn rebuild_host(&mut self) -> Result<(), String> {
        let old = self.replicate()?;
        let host = [self.primary, self.world.all_sentinels()[self.primary.index()]];
        self.kill(&host);
        self.wait_up_to(20 * SECOND)?;
        host.into_iter().for_each(|pid| self.recreate(pid, Pid(0)));
        self.start(&host);
        self.heal(HEAL)?;
        self.require(0..old, "the replicas had")
    }

    /// Rule 5: the primary is shut down, and starts from a backup. That counts only if the replicas have restarted too.
    fn restore(&mut self) -> Result<(), String> {
        let (primary, others, sentinels) = (self.primary, self.replicas(), self.world.all_sentinels());
        let (backup, saved) = (self.back_up()?, self.writes.len());
        self.wait(2 * SECOND)?;
        let (old, is_stray) = (self.replicate()?, self.random.chance(250));
        if !is_stray {
            self.kill(&sentinels);
            self.shut_down(&others)?;
        }
        self.shut_down(&[primary])?;
        self.world.processes[primary.index()].disk.restore(backup, &SETTINGS);
        self.start(&[primary]);
        if is_stray {
            self.heal(HEAL)?;
            return self.require(0..old, "the running replicas had");
        }
        match self.random.below(3) {
            0 => self.kill(&[primary]),
            1 => self.shut_down(&[primary])?,
            _ => {}
        }
        self.start(&[primary]);
        self.start_in_any_order([others, sentinels].concat())?;
        self.heal(HEAL)?;
        if let Some(write) = (saved..old).find(|write| self.has(*write)) {
            return Err(format!("the restore is undone: {} is back", self.writes[write].key));
        }
        self.require(old..self.writes.len(), "the restored primary had acknowledged")
    }

    /// Rule 2: the data start afresh while a replica is off. Later the whole site restarts, with that replica.
    fn fresh_start(&mut self) -> Result<(), String> {
        let (old, forgotten) = (self.replicate()?, self.replicas()[0]);
        let rest = Vec::from_iter(self.replicas().into_iter().skip(1).chain([self.primary]));
        self.shut_down(&[forgotten])?;
        self.kill(&rest);
        rest.iter().for_each(|pid| self.world.processes[pid.index()].disk.wipe(&SETTINGS));
        self.start(&rest);
        self.wait(GRACE + 15 * SECOND)?;
        self.kill(&self.world.all_sentinels());
        self.shut_down(&rest)?;
        self.start_in_any_order([rest, vec![forgotten], self.world.all_sentinels()].concat())?;
        self.heal(HEAL)?;
        self.require(old..self.writes.len(), "the new primary had acknowledged")
    }

    /// Rule 1: the primary hangs, either until it is replaced, or briefly while most Sentinels are down.
    fn stall(&mut self) -> Result<(), String> {
        let (old, primary, is_brief) = (self.replicate()?, self.primary, self.random.chance(500));
        let stopped = if is_brief { self.world.all_sentinels().split_off(1) } else { Vec::new() };
        self.kill(&stopped);
        self.world.processes[primary.index()].pause();
        self.cut_off(primary, true);
        self.wait(if is_brief { 2 * SECOND } else { 12 * SECOND })?;
        self.world.processes[primary.index()].resume(&mut self.world.u);
        // A client that has kept its connection reaches it before any Sentinel does.
        self.world.step(self.world.u.now + 3 * SLICE)?;
        self.write_to(primary);
        self.cut_off(primary, false);
        self.wait(6 * SECOND)?;
        if self.writes.len() == old {
            return Err("writes are still held six seconds after a stall".to_owned());
        }
        self.start(&stopped);
        self.heal(HEAL)?;
        self.require(0..self.writes.len(), "a primary had acknowledged")
    }

    /// Rule 8: the primary is down for a while, and its replicas restart empty.
    fn empty_replicas(&mut self) -> Result<(), String> {
        let (old, primary, others) = (self.replicate()?, self.primary, self.replicas());
        self.shut_down(&[primary])?;
        self.kill(&others);
        others.iter().for_each(|pid| self.world.processes[pid.index()].disk.wipe(&SETTINGS));
        self.start(&others);
        self.wait(12 * SECOND)?;
        self.start(&[primary]);
        self.heal(HEAL)?;
        self.require(0..old, "the primary had saved")
    }
}

/// The operator, the client and the checks.
impl Story<'_, '_> {
    fn say(&self, what: &str) {
        self.world.u.trace.say(self.world.u.now, || format!("episode: {what}"));
    }

    fn replicas(&self) -> Vec<Pid> {
        (0..self.world.servers).map(|n| Pid(n as u16)).filter(|pid| *pid != self.primary).collect()
    }

    fn order(&mut self, pids: &[Pid], words: &[&str]) {
        for pid in pids {
            let process = &mut self.world.processes[pid.index()];
            if let Some(sentinel) = process.sentinel_mut() {
                sentinel.ask(words, &mut self.world.u);
                process.nudge(&mut self.world.u);
            }
            self.world.order(*pid, words);
        }
    }

    fn cut_off(&mut self, server: Pid, begins: bool) {
        for sentinel in self.world.all_sentinels() {
            self.world.u.net.cut(server, sentinel, begins);
            self.world.u.net.cut(sentinel, server, begins);
        }
    }

    fn back_up(&mut self) -> Result<crate::disk::Image, String> {
        self.order(&[self.primary], &["BGSAVE"]);
        self.replicate()?;
        Ok(self.world.processes[self.primary.index()].disk.image())
    }

    fn kill(&mut self, pids: &[Pid]) {
        pids.iter().for_each(|pid| self.world.processes[pid.index()].stop(true, &mut self.world.u));
    }

    fn shut_down(&mut self, pids: &[Pid]) -> Result<(), String> {
        self.world.layouts.unused.extend(pids);
        self.order(pids, &["SHUTDOWN"]);
        let limit = self.world.u.now + HEAL;
        while pids.iter().any(|pid| self.world.processes[pid.index()].program.is_some()) {
            if self.world.u.now > limit {
                return Err("a server does not shut down".to_owned());
            }
            self.world.step(self.world.u.now + SLICE)?;
        }
        Ok(())
    }

    fn start(&mut self, pids: &[Pid]) {
        for pid in pids {
            self.world.layouts.unused.remove(pid);
            self.world.revive(*pid);
        }
    }

    fn start_in_any_order(&mut self, mut pids: Vec<Pid>) -> Result<(), String> {
        let gap = *self.random.pick(&[SLICE, SECOND]);
        while !pids.is_empty() {
            let pid = pids.swap_remove(self.random.below(pids.len() as u64) as usize);
            self.start(&[pid]);
            self.wait_up_to(gap)?;
        }
        Ok(())
    }

    /// Replaces all files of a process with its template. That of a Sentinel names this primary.
    fn recreate(&mut self, pid: Pid, primary: Pid) {
        let text = match pid.index() < self.world.servers {
            true => self.world.first_server_paper(pid.index()),
            false => self.world.first_paper(primary, self.world.sentinels),
        };
        self.world.processes[pid.index()].disk.wipe(&[]);
        self.world.processes[pid.index()].disk.place(CONFIG, text);
    }

    /// Gives the replicas time to receive every write. Returns the number of writes.
    fn replicate(&mut self) -> Result<usize, String> {
        self.is_writing = false;
        self.wait(SECOND / 2)?;
        self.is_writing = true;
        Ok(self.writes.len())
    }

    fn wait_up_to(&mut self, span: Micros) -> Result<(), String> {
        let span = self.random.below(span);
        self.wait(span)
    }

    fn wait(&mut self, span: Micros) -> Result<(), String> {
        let until = self.world.u.now + span;
        while self.world.u.now < until {
            self.world.step(until.min(self.world.u.now + 2 * SLICE))?;
            let reason = |it: &ServerProgram| it.server.control.load().authority.on_writes().reason();
            let is_claimed = |it: &ServerProgram| reason(it).is_some_and(|reason| reason.name() == "stale-data");
            self.has_claim |= self.world.processes.iter().any(|it| it.server().is_some_and(is_claimed));
            if self.is_writing
                && let Some(pid) = self.find_primary()
            {
                self.write_to(pid);
            }
        }
        Ok(())
    }

    /// A field of `SENTINEL MASTER`, from each running Sentinel.
    fn views<const N: usize>(&mut self, names: [&str; N]) -> Vec<[String; N]> {
        let World { processes, u, .. } = &mut *self.world;
        let replies =
            processes.iter_mut().filter_map(|it| Some(it.sentinel_mut()?.ask(&["SENTINEL", "MASTER", GROUP], u)));
        let field = |reply: &str, name| reply.lines().skip_while(|line| *line != name).nth(2).unwrap_or("").to_owned();
        replies.map(|reply| names.map(|name| field(&reply, name))).collect()
    }

    fn find_primary(&mut self) -> Option<Pid> {
        let views = self.views(["ip", "flags"]);
        if views.is_empty() {
            return Some(self.primary);
        }
        let [ip, flags] = self.random.pick(&views);
        ip.parse().ok().and_then(pid_of).filter(|_| !flags.contains("down"))
    }

    /// A write that would be held is not sent, because it would block the connection that all checks use.
    fn write_to(&mut self, pid: Pid) {
        let World { processes, u, progress, .. } = &mut *self.world;
        let process = &mut processes[pid.index()];
        let is_open = |it: &node::control::Control| !it.is_replica() && !it.loading && !it.keeps_still();
        let is_up = process.is_up();
        let Some(server) = process.server_mut().filter(|it| is_up && is_open(&it.server.control.load())) else {
            return;
        };
        let key = format!("write:{}", u.now);
        if server.ask(&["SET", &key, "1"], u) == "+OK\r\n" {
            self.writes.push(Write { key, at: u.now });
            (self.primary, progress.acknowledged) = (pid, progress.acknowledged + 1);
        }
        process.nudge(u);
    }

    /// Why the deployment has not healed yet.
    fn ailment(&mut self) -> Option<String> {
        let (primary, now) = (self.primary, self.world.u.now);
        if self.writes.last().is_none_or(|last| last.at < now) {
            return Some("no write is acknowledged".to_owned());
        }
        let follows = |pid: &Pid| self.world.processes[pid.index()].server().and_then(ServerProgram::follows);
        if let Some(pid) = self.replicas().iter().find(|pid| follows(pid) != Some((primary, true))) {
            return Some(format!("server {} follows {:?}, and not {}", pid.0, follows(pid), primary.0));
        }
        let address = crate::process::server::address(primary).to_string();
        let wanted =
            [address, "master".into(), (self.world.servers - 1).to_string(), (self.world.sentinels - 1).to_string()];
        let views = self.views(["ip", "flags", "num-slaves", "num-other-sentinels"]);
        views.into_iter().find(|view| *view != wanted).map(|view| format!("a Sentinel reports {view:?}"))
    }

    /// Waits until the deployment has healed, and has stayed so for as long as a Sentinel's `INFO` can be old.
    fn heal(&mut self, limit: Micros) -> Result<(), String> {
        let (began, mut ailing_at) = (self.world.u.now, self.world.u.now);
        while self.world.u.now - ailing_at < 11 * SECOND {
            self.wait(SECOND)?;
            let Some(why) = self.ailment() else { continue };
            ailing_at = self.world.u.now;
            if ailing_at - began > limit {
                return Err(format!("not healed after {} s: {why}", limit / SECOND));
            }
        }
        self.world.healed_in = self.world.healed_in.max(ailing_at - began);
        Ok(())
    }

    fn has(&mut self, write: usize) -> bool {
        let server = self.world.processes[self.primary.index()].server_mut();
        server.is_some_and(|server| server.glance(self.writes[write].key.as_bytes()))
    }

    fn require(&mut self, mut writes: std::ops::Range<usize>, whose: &str) -> Result<(), String> {
        let lost = writes.find(|write| !self.has(*write));
        lost.map_or(Ok(()), |write| Err(format!("a write is lost that {whose}: {}", self.writes[write].key)))
    }
}
