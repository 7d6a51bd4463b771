//! Faults begin and end.

use std::collections::BTreeMap;

use super::World;
use super::cluster::view_of;
use crate::fault::{Fault, Name};
use crate::net::Rejection;
use crate::process::host::CONFIG;
use crate::world::Pid;

impl World<'_> {
    pub(super) fn fault(&mut self, number: usize, begins: bool) -> Result<(), String> {
        let fault = self.faults[number].clone();
        let who = match (begins, self.active[number], fault.name) {
            (false, Some(who), _) => who,
            (false, None, _) => return Ok(()),
            (
                true,
                _,
                Name::CrashPrimary
                | Name::PowerInTurn
                | Name::PausePrimary
                | Name::HangPrimaries
                | Name::IsolatePrimary
                | Name::RestartEmpty
                | Name::HangDisk
                | Name::DelayBus
                | Name::StrandPrimary
                | Name::StallPrimary
                | Name::Firewall
                | Name::UnlinkReplicas
                | Name::CutReplicas
                | Name::PauseReplicas
                | Name::CrashReplicas,
            ) => self.some_primary(fault.side),
            (true, _, name) if name.is_sickness() || name == Name::StopAll => self.sick_host(&fault),
            (true, ..) => fault.who,
        };
        let is_early = self.scenario.has_single_faults && !self.is_rested();
        if begins && (is_early || self.is_spared(fault.name, who) || self.hides_wiped_server(&fault, who)) {
            return Ok(());
        }
        self.active[number] = begins.then_some(who);
        if begins {
            self.hit[number] = Some(who);
            self.note_fault(fault.name);
        } else if matches!(fault.name, Name::FullDisk | Name::FailingDisk | Name::DegradedDisk) {
            self.availability.note_disk_fault(who, self.u.now);
        }
        let verb = if begins { "begins" } else { "is over" };
        self.u
            .trace
            .say(self.u.now, || format!("fault {number} {verb}: {} {} {:x}", fault.name.text(), who.0, fault.side));
        if self.is_group() && self.group_fault(number, who, begins) {
            return Ok(());
        }
        let all = self.processes[..self.own_processes()].iter().map(|process| process.pid);
        let all: Vec<Pid> = all.filter(|pid| !self.availability.is_probe(*pid)).collect();
        let is_volatile = self.processes[who.index()].server().is_some_and(|server| !server.is_durable());
        let forgets = match fault.name {
            Name::Crash | Name::CrashPrimary | Name::Power | Name::ReuseAddress => is_volatile,
            name => name == Name::RestartEmpty,
        };
        if begins && forgets && self.sentinels > 0 {
            self.forgets(who);
        }
        match fault.name {
            Name::Crash | Name::CrashPrimary if begins => self.processes[who.index()].stop(true, &mut self.u),
            Name::Power if begins => self.processes[who.index()].stop(false, &mut self.u),
            Name::Crash | Name::CrashPrimary | Name::Power => self.revive(who),
            Name::PowerInTurn if begins => self.active[number] = self.begin_power_in_turn(who).then_some(who),
            Name::PowerInTurn => self.end_power_in_turn(who),
            // See `black_out_cluster`.
            Name::Blackout if self.cluster.is_some() => {}
            // See `lose_zones` and `play_rounds`.
            Name::ZoneOutage | Name::Move(_) => {}
            Name::DelayBus if begins => self.delay_bus(who, fault.who, fault.until),
            Name::DelayBus => {}
            Name::CutBus => self.cut_bus(&fault, begins),
            Name::PrimariesVote => self.let_replicas_vote(who, !begins),
            Name::RestartEmpty if begins => {
                self.processes[who.index()].stop(true, &mut self.u);
                self.processes[who.index()].disk.wipe(&[CONFIG, "nodes.conf", "nodes.conf.previous"]);
                self.node_wiped(who);
            }
            Name::RestartEmpty => self.revive(who),
            Name::RestartAll => self.restart_all(fault.side, begins),
            Name::Classic(_) => unreachable!("an episode is not scheduled"),
            Name::RestartAlone if begins => self.restart_alone(who, fault.side & 1 == 1),
            Name::RestartAlone => self.restore_peers(who),
            Name::SwapAddresses => {
                let other = self.peer_of(who, fault.side);
                self.reroute(who, if begins { other } else { who });
                self.reroute(other, if begins { who } else { other });
            }
            Name::ReuseAddress if begins => {
                self.processes[who.index()].stop(true, &mut self.u);
                self.reroute(who, self.stranger_for(who, fault.side));
            }
            Name::ReuseAddress => {
                self.reroute(who, who);
                self.revive(who);
            }
            Name::Pause | Name::PausePrimary | Name::HangPrimaries => {
                if fault.name == Name::HangPrimaries {
                    self.hang_further_primaries(begins)?;
                }
                let process = &mut self.processes[who.index()];
                if begins { process.pause() } else { process.resume(&mut self.u) }
            }
            Name::Partition => {
                for (a, b) in pairs(&all).filter(|(a, b)| fault.has(*a) != fault.has(*b)) {
                    self.u.net.cut(a, b, begins);
                }
            }
            Name::OneWay => {
                for (a, b) in pairs(&all).filter(|(a, b)| fault.has(*a) && !fault.has(*b)) {
                    self.u.net.cut(a, b, begins);
                }
            }
            Name::Outage => self.cut_off(who, begins),
            Name::OneWayOutage => self.reject_links(fault.side, begins),
            Name::SplitSite => self.split_site(fault.side, begins),
            Name::MemoryPressure => self.limit_memory(who, begins),
            Name::Isolate => {
                for (a, b) in pairs(&all).filter(|(a, b)| *a == who || *b == who) {
                    self.u.net.cut(a, b, begins);
                }
            }
            Name::IsolatePrimary => {
                let with = |pid: Pid| pid == who || fault.has(pid);
                for (a, b) in pairs(&all).filter(|(a, b)| with(*a) != with(*b)) {
                    self.u.net.cut(a, b, begins);
                }
            }
            Name::Firewall | Name::UnlinkReplicas | Name::CutReplicas | Name::PauseReplicas | Name::CrashReplicas => {
                self.hit_peers(number, who, begins)
            }
            Name::Slow => self.u.net.slow(who, fault.amount as u64, begins),
            Name::Reset if begins => self.reset(Rejection::all_of(who)),
            Name::Clock if begins => {
                // Sites whose clocks are a minute apart refuse to link, and so would never converge.
                let ms = if self.scenario.sites.is_empty() { fault.amount } else { fault.amount % 15_000 };
                self.processes[who.index()].clock.jump(ms);
                self.processes[who.index()].rearm(&mut self.u);
            }
            Name::Failover | Name::ForceFailover if begins && self.sentinels > 0 => {
                self.order_failover(fault.side, fault.name == Name::ForceFailover);
            }
            Name::Failover | Name::ForceFailover if begins => self.hand_over()?,
            Name::Fuse if begins => self.processes[who.index()].disk.light(1 + fault.side % 40),
            Name::Full => self.processes[who.index()].disk.fill(begins),
            Name::HangDisk => self.hang_disk(&fault, who, begins)?,
            Name::StrandPrimary => self.strand(number, who, begins),
            Name::StallPrimary if begins => self.stall(number, who, true),
            Name::StallPrimary => self.check_replaced(&fault, who)?,
            Name::Lie => self.processes[who.index()].disk.lie(begins),
            Name::SlowDisk => self.processes[who.index()].disk.set_delay(if begins { fault.amount as u64 } else { 0 }),
            Name::RollBack | Name::RollBackAlone | Name::RollBackLast | Name::Clone if begins => {
                self.take_image(number, who)
            }
            Name::RollBack | Name::RollBackAlone | Name::RollBackLast | Name::Clone => self.start_from_image(number),
            Name::ReplaceReplica if begins => self.replace_replica(fault.side),
            Name::ReplaceSentinel if begins => self.replace_sentinel(fault.side),
            Name::ReplaceReplica | Name::ReplaceSentinel => {}
            Name::Rewrite if begins => {
                if let Some(server) = self.processes[who.index()].server_mut() {
                    server.ask(&["BGREWRITEAOF"], &mut self.u);
                    self.processes[who.index()].nudge(&mut self.u);
                }
            }
            Name::Promote if begins => self.order(Pid(who.0 % self.servers as u16), &["REPLICAOF", "NO", "ONE"]),
            Name::Shutdown if begins => self.order(Pid(who.0 % self.servers as u16), &["SHUTDOWN", "SAVE"]),
            Name::Save if begins => self.begin_save(who),
            Name::Users if begins => self.add_user(who),
            Name::Handovers if begins => self.hand_over_all_shards(),
            Name::Kill
            | Name::CrashLoop
            | Name::SilentLink
            | Name::WrongClock
            | Name::FullDisk
            | Name::FullDisks
            | Name::FailingDisk
            | Name::DegradedDisk => self.sicken(number, who, begins),
            Name::Host | Name::Zone | Name::ShortOutage | Name::Sickness | Name::AnyMove => {
                unreachable!("the plan has its parts instead")
            }
            Name::Wipe | Name::WipeMajority | Name::Blackout | Name::RollingBlackout | Name::HostLoss => {
                unreachable!("it needs a group")
            }
            Name::StopAll
            | Name::Terminate
            | Name::RollBackUnseen
            | Name::FlipBit
            | Name::BitRot
            | Name::ChangeMembers => {
                unreachable!("it needs a group")
            }
            Name::Reset | Name::Clock | Name::Failover | Name::ForceFailover | Name::Handovers => {}
            Name::Fuse | Name::Rewrite | Name::Save | Name::Users | Name::Promote | Name::Shutdown => {}
        }
        if begins && matches!(fault.name, Name::Crash | Name::CrashPrimary | Name::ReplaceReplica) {
            self.check_assumptions();
        }
        Ok(())
    }
}

impl World<'_> {
    /// An administrator sends a command to a server, if that runs.
    pub(super) fn order(&mut self, pid: Pid, words: &[&str]) {
        if let (Some(watch), ["CLUSTER", "FAILOVER", ..]) = (&self.cluster, words) {
            watch.bench.borrow_mut().failover_at = Some(self.u.now);
        }
        let process = &mut self.processes[pid.index()];
        if process.is_up()
            && let Some(server) = process.server_mut()
        {
            server.live(|server| drop(server.ask(words, &mut self.u)));
            process.nudge(&mut self.u);
        }
    }

    fn hand_over_all_shards(&mut self) {
        let views = self.processes[..self.servers].iter().filter_map(|it| Some((it.pid, view_of(it.server()?)?)));
        let replicas = views.filter(|(_, view)| !view.me().is_primary).map(|(pid, view)| (view.me().shard, pid));
        for pid in BTreeMap::from_iter(replicas).into_values() {
            self.order(pid, &["CLUSTER", "FAILOVER"]);
        }
    }

    pub(super) fn reset(&mut self, rule: Rejection) {
        for (conn, end) in self.u.net.reset(rule) {
            let pid = self.u.net.pid(conn, end);
            self.processes[pid.index()].closed(conn, end, true, &mut self.u);
        }
    }

    /// Gives the address of `owner` to `to`. The process that had it loses its connections.
    fn reroute(&mut self, owner: Pid, to: Pid) {
        let before = self.u.net.reached(owner);
        if before != to {
            self.u.net.route(owner, to);
            self.reset(Rejection::all_of(before));
        }
    }

    /// Whether this fault would give a member the address of a wiped server that hangs. The Sentinels may never have seen
    /// that process, and must then treat it as another server at a known address, which they do not reconfigure.
    fn hides_wiped_server(&self, fault: &Fault, who: Pid) -> bool {
        let has = |victims: &[Option<Pid>], name: Name, pid: Pid| {
            self.faults.iter().zip(victims).any(|(it, victim)| it.name == name && *victim == Some(pid))
        };
        let is_unseen = |pid| has(&self.hit, Name::RestartEmpty, pid) && has(&self.active, Name::PausePrimary, pid);
        fault.name == Name::SwapAddresses && (is_unseen(who) || is_unseen(self.peer_of(who, fault.side)))
    }

    /// A server for a server, a Sentinel for a Sentinel.
    fn peer_of(&self, who: Pid, draw: u64) -> Pid {
        let (first, count) =
            if who.index() < self.servers { (0, self.servers) } else { (self.servers, self.sentinels) };
        Pid((first + draw as usize % count) as u16)
    }

    /// The process that takes over the address of `who`.
    fn stranger_for(&self, who: Pid, draw: u64) -> Pid {
        let other_cluster = self.second_cluster().filter(|_| draw >> 32 & 1 == 0);
        other_cluster.or_else(|| self.neighbor_like(who, draw)).unwrap_or_else(|| self.peer_of(who, draw))
    }

    /// Whom faults of the primary hit.
    pub(super) fn some_primary(&self, draw: u64) -> Pid {
        let owner = self.cluster.as_ref().and_then(|watch| watch.some_owner(draw));
        owner.unwrap_or(self.chosen.0)
    }
}

fn pairs(all: &[Pid]) -> impl Iterator<Item = (Pid, Pid)> {
    all.iter().flat_map(move |a| all.iter().map(move |b| (*a, *b))).filter(|(a, b)| a != b)
}
