//! The faults of a group's hosts, and changes of its list. None destroys the last complete copy.

use super::list_of;
use crate::fault::{Fault, Name};
use crate::process::sentinel::GROUP;
use crate::run::World;
use crate::world::{Event, Micros, Pid};

/// How long the operator lets a primary that it wants to remove hand over, before it stops it again.
const STOP_INTERVAL: Micros = 15_000_000;

impl World<'_> {
    /// Begins or ends a fault. False if it needs nothing that is special to a group.
    pub(in crate::run) fn group_fault(&mut self, number: usize, who: Pid, begins: bool) -> bool {
        let fault = self.faults[number].clone();
        let member = self.group.listed[who.index() % self.group.listed.len()];
        match (fault.name, begins) {
            (Name::RestartEmpty, true) => self.wipe(who, fault.side),
            (Name::Wipe, true) => {
                self.wipe(member, fault.side);
                self.active[number] = Some(member);
            }
            (Name::FlipBit, true) => self.flip_bit(if fault.side & 1 == 1 { self.chosen.0 } else { member }),
            (Name::FlipBit, false) => {}
            (Name::BitRot, true) => self.active[number] = self.kill_replica(member),
            (Name::BitRot, false) => {
                if let Some(leader) = self.leader() {
                    self.damage_aof(leader);
                }
                self.revive(who);
            }
            (Name::Wipe, false) => self.revive(who),
            (Name::WipeMajority, true) => self.wipe_majority(number, &fault),
            (Name::Blackout, true) => self.black_out(&fault),
            (Name::RollingBlackout, true) => self.begin_rolling_blackout(&fault),
            (Name::RollingBlackout, false) => self.end_rolling_blackout(&fault),
            (Name::HostLoss, true) => self.lose_host(if fault.side & 1 == 1 { self.chosen.0 } else { member }),
            (Name::Terminate, true) => self.terminate(if fault.side & 1 == 1 { self.chosen.0 } else { member }),
            (Name::StopAll, true) => {
                self.group.stopped.insert(who);
                self.group.deployed.clone().into_iter().for_each(|pid| self.terminate(pid));
            }
            (Name::StopAll, false) => {
                self.group.stopped.remove(&who);
                self.revive(who);
            }
            (Name::RollBack, true) => self.restore_backup(),
            (Name::RollBackUnseen, true) => {
                let (leader, backup) = (self.leader(), self.group.backup.as_ref().map(|(pid, _)| *pid));
                let third = self.group.listed.iter().find(|pid| ![leader, backup].contains(&Some(**pid)));
                self.cut_hosts_off(number, third.copied().into_iter().collect());
            }
            (Name::RollBackUnseen, false) => {
                let cut_off = self.reconnect_hosts(number);
                let backup = self.group.backup.as_ref().map(|(pid, _)| *pid);
                let mut others = self.group.listed.iter().filter(|pid| Some(**pid) != backup && !cut_off.contains(pid));
                if let Some(&other) = others.next() {
                    self.lose_host(other);
                }
                self.restore_backup();
            }
            (Name::WipeMajority, false) => _ = self.reconnect_hosts(number),
            (Name::ChangeMembers, true) => self.begin_change(fault.side),
            (Name::Failover | Name::ForceFailover, true) => {
                let process = &mut self.processes[member.index()];
                let words = ["SENTINEL", "FAILOVER", GROUP, "COORDINATED"];
                let words = if fault.name == Name::Failover { &words[..] } else { &words[..3] };
                if process.is_up()
                    && let Some(sentinel) = &mut process.sentinel
                {
                    sentinel.live(|sentinel| drop(sentinel.ask(words, &mut self.u)));
                    process.nudge(&mut self.u);
                }
            }
            (Name::Blackout | Name::HostLoss | Name::Terminate | Name::RollBack | Name::ChangeMembers, false) => {}
            _ => return false,
        }
        true
    }

    /// Stops a server whose directory is about to be replaced. False if it has the last complete copy, or is not
    /// listed.
    fn destroy(&mut self, pid: Pid) -> bool {
        let is_complete = |other: &Pid| {
            let copy = self.copy_id(*other).filter(|copy| !self.group.lost_copies.contains(copy));
            let stays = self.group.next.as_ref().is_none_or(|next| next.contains(other));
            *other != pid
                && stays
                && copy.zip(self.newest_roster()).is_some_and(|(copy, it)| it.members.contains(&copy))
        };
        let is_last = match self.group.id {
            Some(_) => !self.group.listed.iter().any(is_complete),
            None => self.group.first_holder == Some(pid),
        };
        if is_last || !self.group.listed.contains(&pid) {
            return false;
        }
        self.lose_ids(pid);
        self.availability.lose_directory(pid);
        self.processes[pid.index()].stop(true, &mut self.u);
        true
    }

    /// Empties a member's directory. Its new configuration file may have the previous list.
    fn wipe(&mut self, pid: Pid, draw: u64) {
        if !self.destroy(pid) {
            return;
        }
        self.u.trace.say(self.u.now, || format!("server {} is wiped", pid.0));
        self.processes[pid.index()].disk.wipe(&[]);
        self.group.backup.take_if(|(of, _)| *of == pid);
        let is_stale = draw >> 8 & 1 == 1 && self.group.former.contains(&pid);
        let list = if is_stale { self.group.former.clone() } else { self.group.listed.clone() };
        self.deploy(pid, &list);
    }

    /// The AOF still parses, so only a checksum can find the damage.
    fn damage_aof(&mut self, pid: Pid) -> bool {
        let is_damaged = self.processes[pid.index()].disk.flip_bit(&mut self.u.random);
        if is_damaged {
            self.u.trace.say(self.u.now, || format!("a bit flips in the AOF of server {}", pid.0));
            self.availability.allow_full_syncs();
            self.durable.iter_mut().for_each(|watch| _ = watch.damaged.insert(pid));
        }
        is_damaged
    }

    /// Kills a replica if the group is whole, and returns it.
    fn kill_replica(&mut self, preferred: Pid) -> Option<Pid> {
        let leader = self.leader().filter(|_| self.defect().is_none())?;
        let pid = *[&preferred].into_iter().chain(&self.group.listed).find(|pid| **pid != leader)?;
        self.processes[pid.index()].stop(true, &mut self.u);
        Some(pid)
    }

    fn flip_bit(&mut self, pid: Pid) {
        if self.defect().is_none() && self.damage_aof(pid) {
            self.group.requests.borrow_mut().floors.remove(&pid);
            self.processes[pid.index()].stop(true, &mut self.u);
            self.revive(pid);
        }
    }

    /// Most members restart empty, while the others are cut off.
    fn wipe_majority(&mut self, number: usize, fault: &Fault) {
        if self.defect().is_some() {
            return;
        }
        let mut majority = self.group.listed.clone();
        majority.rotate_left(fault.side as usize % self.group.listed.len());
        let others = majority.split_off(majority.len() / 2 + 1);
        self.cut_hosts_off(number, others);
        for pid in majority {
            self.wipe(pid, 0);
            self.revive(pid);
        }
    }

    fn cut_hosts_off(&mut self, number: usize, hosts: Vec<Pid>) {
        self.cut_between(&hosts, true);
        self.group.cut_off.insert(number, hosts);
    }

    fn reconnect_hosts(&mut self, number: usize) -> Vec<Pid> {
        let hosts = self.group.cut_off.remove(&number).unwrap_or_default();
        self.cut_between(&hosts, false);
        hosts
    }

    /// Clients still reach both sides.
    fn cut_between(&mut self, hosts: &[Pid], begins: bool) {
        for other in (0..self.servers).map(|n| Pid(n as u16)).filter(|pid| !hosts.contains(pid)) {
            for host in hosts {
                self.u.net.cut(*host, other, begins);
                self.u.net.cut(other, *host, begins);
            }
        }
    }

    /// All hosts lose power, and each returns at a time of its own. Half of the time one stays down.
    fn black_out(&mut self, fault: &Fault) {
        if fault.side & 1 == 1 {
            let any = self.group.listed[(fault.side >> 2) as usize % self.group.listed.len()];
            self.lose_host(if fault.side & 2 == 2 { self.chosen.0 } else { any });
        }
        for pid in self.group.deployed.clone() {
            self.processes[pid.index()].stop(false, &mut self.u);
            let outage = self.u.random.between(1, (fault.until - fault.at).max(2));
            self.u.later(outage, Event::Start { pid });
        }
    }

    /// Half of the time the primary is the last to fail, so that the roster shrinks as far as it can. Two hosts may be spared.
    fn begin_rolling_blackout(&mut self, fault: &Fault) {
        let (mut hosts, last) = (self.group.listed.clone(), self.leader().filter(|_| fault.side & 1 == 1));
        hosts.sort_by_cached_key(|pid| (Some(*pid) == last, self.u.random.bits()));
        let (step, count) =
            ((fault.until - fault.at) / hosts.len() as u64, hosts.len() - (fault.side >> 2) as usize % 3);
        if self.group.rolling.is_empty() {
            self.group.rolling = hosts.into_iter().take(count).zip((0..).map(|n| fault.at + n * step)).collect();
        }
    }

    pub(super) fn continue_blackout(&mut self) {
        for (pid, at) in self.group.rolling.clone() {
            if at <= self.u.now && self.group.stopped.insert(pid) {
                self.u.trace.say(self.u.now, || format!("host {} loses power", pid.0));
                self.processes[pid.index()].stop(false, &mut self.u);
            }
        }
    }

    /// Half of the time the lost hosts are those that were in sync for the longest.
    fn end_rolling_blackout(&mut self, fault: &Fault) {
        let mut hosts = Vec::from_iter(std::mem::take(&mut self.group.rolling).into_iter().map(|(pid, _)| pid));
        hosts.extend(Vec::from_iter(self.group.listed.iter().filter(|pid| !hosts.contains(pid))));
        if fault.side & 2 == 2 {
            hosts.sort_by_cached_key(|_| self.u.random.bits());
        }
        for pid in hosts.into_iter().rev() {
            self.lose_host(pid);
            self.group.stopped.remove(&pid);
            let delay = self.u.random.between(1, 2_000_000);
            self.u.later(delay, Event::Start { pid });
        }
    }

    /// A host loses power and stays down, unless that would leave no majority. A change of the list may be in effect
    /// before the operator has its reply, so both lists count.
    fn lose_host(&mut self, pid: Pid) {
        let group = &self.group;
        let fewest = group.next.as_ref().map_or(usize::MAX, Vec::len).min(group.listed.len());
        if 2 * (group.absent.len() + 1) < fewest {
            self.u.trace.say(self.u.now, || format!("host {} is lost", pid.0));
            self.group.absent.insert(pid);
            self.processes[pid.index()].stop(false, &mut self.u);
        }
    }

    /// A single server has begun to wait for its first roster. If a host is lost now, it must go back to serving alone.
    pub(super) fn interrupt_growth(&mut self, founder: Pid) {
        if std::mem::take(&mut self.group.is_growth_interrupted) && self.is_growing() && self.u.now < self.faults_end {
            let others = Vec::from_iter(self.group.listed.iter().copied().filter(|pid| *pid != founder));
            let lost = *self.u.random.pick(&others);
            self.lose_host(lost);
        }
    }

    /// `SIGTERM`. The server is started again soon after it has ended.
    fn terminate(&mut self, pid: Pid) {
        let process = &mut self.processes[pid.index()];
        if process.is_up()
            && let Some(server) = process.server_mut()
        {
            server.live(|server| server.terminate(&mut self.u));
            process.nudge(&mut self.u);
        }
    }

    /// Restarts a member from the backup. All other members have seen a later state of it.
    fn restore_backup(&mut self) {
        let Some((pid, image)) = self.group.backup.take() else { return };
        let ids = self.copy_id(pid).zip(self.witness_id(pid)).filter(|_| self.defect().is_none());
        if !self.destroy(pid) {
            return;
        }
        self.u.trace.say(self.u.now, || format!("server {} is restored from a backup", pid.0));
        self.group.restored = ids.map(|(copy, witness)| (self.u.now, copy, witness));
        // Until it has heard of the others, it is a replica that is behind.
        self.group.requests.borrow_mut().floors.remove(&pid);
        self.restore_disk(pid, image, &[]);
        let witness = self.witness_id(pid);
        self.group.lost_witnesses.extend(witness);
    }

    /// Adds, replaces or removes a member, one at a time. A lost host is the first to go.
    fn begin_change(&mut self, draw: u64) {
        let group = &mut self.group;
        let (mut next, spare) = (group.listed.clone(), Pid(group.used as u16));
        let adds = group.used < self.servers && (draw % 3 < 2 || next.len() == 3);
        let removes = !draw.is_multiple_of(3) && next.len() + usize::from(adds) > 3;
        if group.next.is_some() || !adds && !removes {
            return;
        }
        if removes {
            let lost = next.iter().position(|pid| group.absent.contains(pid));
            next.remove(lost.unwrap_or((draw >> 8) as usize % next.len()));
        }
        next.extend(adds.then_some(spare));
        group.requests.borrow_mut().change = Some((list_of(&next), group.listed.clone()));
        (group.next, group.used) = (Some(next.clone()), group.used + usize::from(adds));
        self.u.trace.say(self.u.now, || format!("the operator wants the members {next:?}"));
        let any = *self.u.random.pick(&self.group.listed);
        let lost = if self.u.random.chance(500) { self.chosen.0 } else { any };
        let others = Vec::from_iter(self.group.listed.iter().copied().filter(|pid| *pid != lost));
        self.group.change_interruption = self.u.random.chance(400).then(|| (*self.u.random.pick(&others), lost));
        if adds {
            self.deploy(spare, &next);
            self.availability.lose_directory(spare);
            let delay = self.u.random.below(3_000_000);
            self.u.later(delay, Event::Start { pid: spare });
        }
    }

    /// Loses a host while a new list is on its way through the group.
    pub(super) fn interrupt_change(&mut self, pid: Pid) {
        let Some((_, lost)) = self.group.change_interruption.filter(|(informed, _)| *informed == pid) else { return };
        let is_informed = self.group.next.as_ref().is_some_and(|next| self.list_at(pid) == Some(list_of(next)));
        if is_informed && self.u.now < self.faults_end && self.group.listed.contains(&lost) {
            self.group.change_interruption = None;
            self.lose_host(lost);
        }
    }

    /// The list in a running server's configuration.
    fn list_at(&self, pid: Pid) -> Option<String> {
        let server = self.processes[pid.index()].server()?;
        server.server.control.load().config.group.list.as_ref().map(ToString::to_string)
    }

    /// A growing server accepts a new list before there is a roster to carry it. The operator then gives it to the
    /// others.
    pub(super) fn correct_lists(&mut self) {
        if self.group.former.is_empty() || self.newest_roster().is_some() {
            return;
        }
        let wanted = list_of(&self.group.listed);
        for pid in self.group.listed.clone() {
            if self.list_at(pid).is_some_and(|list| list != wanted) {
                self.order(pid, &["CONFIG", "SETLOCAL", "group", &wanted]);
            }
        }
    }

    /// A list must keep the primary, so the operator stops one that is to go. Half of the removed hosts are switched
    /// off at once, although the roster may still have their copy and their seat.
    pub(super) fn continue_change(&mut self) {
        let Some(next) = self.group.next.clone() else { return };
        let removed = self.group.listed.iter().copied().find(|pid| !next.contains(pid));
        if self.group.requests.borrow().change.is_none() {
            (self.group.former, self.group.next) = (std::mem::replace(&mut self.group.listed, next), None);
            if let Some(pid) = removed.filter(|_| self.u.random.chance(500)) {
                self.retire(pid);
            }
        } else if let Some(pid) =
            removed.filter(|pid| self.leader() == Some(*pid) && self.u.now >= self.group.next_stop)
            && self.availability.is_serving(self.u.now)
        {
            self.group.next_stop = self.u.now + STOP_INTERVAL;
            self.terminate(pid);
        }
    }
}
