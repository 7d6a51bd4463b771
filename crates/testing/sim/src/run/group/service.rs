//! The return of service after the faults.
//!
//! The availability check bounds the wait. If it excuses a group for good although all hosts are back, the operator forces the
//! best copy, and that copy must have every write.
//!
//! That check assumes the worst roster that the faults allow. Here the actual roster can reject its excuse, but never supply one.

use roster::Roster;

use super::has_seat;
use crate::availability::majority::Demand;
use crate::run::{SLICE, World};
use crate::world::{Micros, Pid};

/// How long an excused group is watched. It must not serve without a write either, and a failover and a comparison fit
/// in this time.
const EXCUSED: Micros = 22_000_000;
/// More acknowledgements than can have been on their way.
const WRITES: usize = 10;

impl World<'_> {
    pub(super) fn await_service(&mut self) -> Result<(), String> {
        let (before, began, mut since) = (self.acknowledged(), self.u.now, self.u.now);
        while self.acknowledged() < before + WRITES {
            self.step(self.u.now + SLICE)?;
            if self.u.now - began > 2 * self.scenario.heal_ms * 1000 {
                let (absent, why) = (&self.group.absent, self.defect().unwrap_or_default());
                return Err(format!("service does not return without an operator: lost hosts {absent:?}, {why}"));
            } else if !self.needs_help() {
                since = self.u.now;
            } else if self.u.now - since > EXCUSED {
                if !self.group.absent.is_empty() {
                    return Ok(());
                }
                self.force_best_copy()?;
                since = self.u.now;
            }
        }
        self.healed_in = self.healed_in.max(self.u.now - began);
        Ok(())
    }

    /// Whether the group may wait for a lost host or for the operator.
    fn needs_help(&self) -> bool {
        let mut servers = self.processes.iter().filter_map(|process| process.server());
        if servers.any(|it| it.is_loading() || it.is_stopping()) || !self.has_roster_lost_majority() {
            return false;
        }
        match self.availability.demand {
            Demand::Impossible => true,
            Demand::Excused(excuse) => !excuse.is_temporary(),
            Demand::Writes => false,
        }
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.durable.as_ref().map_or(0, |watch| watch.record.borrow().history.acknowledged)
    }

    /// Whether wiped, restored, lost or retired hosts have taken the majority of a roster's votes or copies.
    fn has_roster_lost_majority(&self) -> bool {
        let Some(newest) = self.newest_roster() else {
            // A single server goes on serving until the first roster.
            return !self.group.absent.is_empty() && !self.is_growing();
        };
        // A lost host may be the only one to know that the newest is decided. The others need the witnesses of the one
        // before.
        let running = self.processes[..self.servers].iter().filter_map(|process| process.server());
        let known = running.filter_map(|it| it.server.durability.with(|state, _| state.member.roster().cloned())?);
        self.lacks_majority(&newest) || known.max_by_key(Roster::rank).is_some_and(|it| self.lacks_majority(&it))
    }

    fn lacks_majority(&self, roster: &Roster) -> bool {
        let group = &self.group;
        // A removed host counts until it is switched off.
        let present = || group.deployed.difference(&group.absent).copied();

        let seated = |pid: Pid| group.witnesses.get(&pid).filter(|id| has_seat(roster, id));
        let has_lost_seat = group.lost_witnesses.iter().any(|id| has_seat(roster, id))
            || group.absent.iter().any(|pid| seated(*pid).is_some());
        let votes = present().filter_map(seated).filter(|id| !group.lost_witnesses.contains(*id)).count();
        if has_lost_seat && votes <= roster.witnesses.len() / 2 {
            return true;
        }

        if roster.generation == 0 && self.leader().is_none() {
            return !group.absent.is_empty();
        }
        let listed = |pid: Pid| self.copy_id(pid).filter(|copy| roster.members.contains(copy));
        let is_absent = |copy| group.copy_hosts.get(copy).is_some_and(|host| group.absent.contains(host));
        let has_lost_copy = roster.members.iter().any(|copy| group.lost_copies.contains(copy) || is_absent(copy));
        let is_intact = |pid: &Pid| listed(*pid).is_some_and(|copy| !group.lost_copies.contains(&copy));
        has_lost_copy && present().filter(is_intact).count() <= roster.members.len() / 2
    }

    /// False for a server that has been removed, or has never been a member.
    fn has_sentinel(&self, pid: Pid) -> bool {
        self.processes[pid.index()].sentinel.is_some()
    }

    fn force_best_copy(&mut self) -> Result<(), String> {
        // A server that is being added or removed may have the best copy, and `DURABILITY FORCE` would name it.
        let mut servers = Vec::from_iter(self.group.deployed.iter().copied().filter(|pid| self.has_sentinel(*pid)));
        // Of equal copies the last is chosen, and a primary needs no failover.
        servers.sort_by_key(|pid| (self.group.listed.contains(pid), self.leader() == Some(*pid)));
        let pid = self.choose_for_recovery(&servers)?.ok_or("the copies cannot be ranked")?;
        if self.lacks(pid).is_some() {
            return Err("the members have destroyed the last complete copy".to_owned());
        }
        self.u.trace.say(self.u.now, || format!("the operator forces server {}", pid.0));
        self.availability.allow_full_syncs();
        self.order(pid, &["DURABILITY", "FORCE"]);
        self.look_at(pid)
    }
}
