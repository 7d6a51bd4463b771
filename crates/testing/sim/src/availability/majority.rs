//! Whether a group must acknowledge writes, from what has happened to its hosts.
//!
//! It must whenever most of its hosts run with the disks that they had. A new, wiped or restored host counts once it has been healthy
//! for a while in a serving group. The roster plays no part in that.

use std::collections::BTreeMap;

use super::excuse::Excuse;
use crate::world::{Micros, Pid};

/// After so long in a serving group, a host has its copy and its vote in the roster.
const JOIN: Micros = 4_000_000;
/// After so long away it may be out of sync: `durability-timeout`, less one sample.
const DROP: Micros = 900_000;
/// After so long in a whole group, a removed host has neither.
const RETIRE: Micros = 5_900_000;
/// How long restarted copies wait for a missing member (rule 22).
const COMPARISON: Micros = 10_000_000;

/// What the simulator knows of a host at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts {
    /// Which of its processes this is.
    pub life: u32,
    /// It runs, has loaded, has a healthy disk and clock, and is connected to a majority of such hosts.
    pub is_in_majority: bool,
    /// Whether its memory has every acknowledged write, if it runs and has loaded.
    pub has_data: Option<bool>,
    /// Its replication link has acknowledged the stream.
    pub streams: bool,
    /// It is in a full sync, or has been since the last sample.
    pub receives_snapshot: bool,
    /// It is sending one.
    pub sends_snapshot: bool,
    /// It has recently had faults for which the leader may keep it out of the roster.
    pub is_quarantined: bool,
    /// The list no longer has it.
    pub is_removed: bool,
}

/// Whether writes must be acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Demand {
    /// No healthy, connected majority has the data.
    #[default]
    Impossible,
    /// One has, but the product is known to wait.
    Excused(Excuse),
    /// They must.
    Writes,
}

#[derive(Debug, Default)]
struct Host {
    facts: Facts,
    /// When it last joined or left the majority or the list.
    changed_at: Micros,
    /// The first write since which it has been in the majority with the data.
    serves_since: Option<Micros>,
    /// The process in which it was last known to be in sync, unless it may have been dropped since.
    in_sync: Option<u32>,
    /// It has not joined since it was added, wiped or restored.
    is_new: bool,
}

/// The hosts that a group's roster may list.
#[derive(Debug, Default)]
pub struct Hosts {
    hosts: BTreeMap<Pid, Host>,
    is_founded: bool,
    /// Since when restarted copies may be comparing their data.
    compares_since: Option<Micros>,
}

impl Hosts {
    /// A host gets an empty or an earlier directory.
    pub fn lose_directory(&mut self, pid: Pid) {
        self.hosts.insert(pid, Host { is_new: true, ..Host::default() });
    }

    /// Whether a host may be in the roster.
    pub fn contains(&self, pid: Pid) -> bool {
        self.hosts.contains_key(&pid)
    }

    /// Whether all hosts are healthy and have joined.
    pub fn are_settled(&self) -> bool {
        self.hosts.values().all(|it| it.facts.is_in_majority && it.in_sync == Some(it.facts.life))
    }

    /// Takes a sample. `has_written`: a write was acknowledged since the last one.
    pub fn observe(&mut self, now: Micros, sample: &[(Pid, Facts)], has_written: bool) {
        let may_change_roster = has_written || sample.iter().any(|(_, facts)| facts.is_in_majority);
        for &(pid, facts) in sample {
            let host = self.hosts.entry(pid).or_default();
            let before = std::mem::replace(&mut host.facts, facts);
            if (before.is_in_majority, before.is_removed) != (facts.is_in_majority, facts.is_removed) {
                (host.changed_at, self.compares_since) = (now, None);
            }
            let away = if may_change_roster && !facts.is_in_majority { now - host.changed_at } else { 0 };
            let is_behind = facts.has_data == Some(false) || facts.receives_snapshot;
            host.in_sync.take_if(|_| is_behind || away >= DROP || facts.is_removed);
            if is_behind || !facts.is_in_majority || facts.is_removed || before.life != facts.life {
                host.serves_since = None;
            } else if has_written && now - *host.serves_since.get_or_insert(now) >= JOIN {
                host.is_new = false;
                if !facts.is_quarantined || host.in_sync.is_some() {
                    host.in_sync = Some(facts.life);
                }
            }
        }
        let has_joined = |it: &Host| it.facts.is_in_majority && it.in_sync.is_some();
        if has_written && self.hosts.values().all(|it| it.facts.is_removed || has_joined(it)) {
            self.is_founded = true;
            self.hosts.retain(|_, it| !it.facts.is_removed || now - it.changed_at < RETIRE);
        }
        if has_written {
            self.compares_since = None;
        }
    }

    /// What the last sample demands.
    pub fn demand(&mut self, now: Micros) -> Demand {
        let majority = || self.hosts.values().filter(|it| it.facts.is_in_majority);
        let all = self.hosts.len();
        let missing = all - majority().filter(|it| !it.is_new).count();
        // At worst a removed host has its seat while it is missing, and none while it runs.
        let votes = majority().filter(|it| !it.is_new && !it.facts.is_removed).count();
        if (votes <= missing || !self.is_founded) && !majority().any(|it| it.facts.has_data == Some(true)) {
            return Demand::Impossible;
        }
        let must_compare = missing > 0 && !majority().any(|it| it.in_sync == Some(it.facts.life));
        let is_syncing = self.hosts.values().any(|it| it.facts.sends_snapshot);
        Demand::Excused(if is_syncing && !majority().any(|it| it.facts.streams) {
            if majority().all(|it| it.is_new || it.facts.sends_snapshot) { Excuse::Refill } else { Excuse::FullSync }
        } else if !self.is_founded && majority().count() < all {
            Excuse::Founding
        } else if votes <= missing {
            Excuse::LostVotes
        } else if must_compare && now - *self.compares_since.get_or_insert(now) < COMPARISON {
            Excuse::Comparison
        } else {
            return Demand::Writes;
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOWN: Facts = Facts {
        life: 1,
        is_in_majority: false,
        has_data: None,
        streams: false,
        receives_snapshot: false,
        sends_snapshot: false,
        is_quarantined: false,
        is_removed: false,
    };
    const UP: Facts = Facts { is_in_majority: true, has_data: Some(true), ..DOWN };
    const RESTARTED: Facts = Facts { life: 2, ..UP };
    const BEHIND: Facts = Facts { has_data: Some(false), ..RESTARTED };

    /// A group that has served with all its hosts, and the time.
    struct Group(Hosts, Micros);

    impl Group {
        fn of(members: usize) -> Group {
            let mut group = Group(Hosts::default(), 0);
            group.pass(10, &vec![UP; members], true);
            assert!(group.0.are_settled());
            group
        }

        fn pass(&mut self, seconds: u64, facts: &[Facts], has_written: bool) -> Demand {
            let sample = Vec::from_iter((0..).map(Pid).zip(facts.iter().copied()));
            for _ in 0..seconds {
                self.1 += 1_000_000;
                self.0.observe(self.1, &sample, has_written);
            }
            self.0.demand(self.1)
        }
    }

    #[test]
    fn one_missing_host_excuses_nothing() {
        assert_eq!(Group::of(3).pass(60, &[DOWN, UP, UP], false), Demand::Writes);
        assert_eq!(Group::of(3).pass(60, &[DOWN, UP, BEHIND], false), Demand::Writes);
        assert_ne!(Group::of(3).pass(60, &[DOWN, BEHIND, BEHIND], false), Demand::Impossible);
    }

    #[test]
    fn any_two_must_resume_after_all_have_stopped_together() {
        let mut group = Group::of(3);
        assert_eq!(group.pass(60, &[DOWN; 3], false), Demand::Impossible);
        assert_eq!(group.pass(1, &[DOWN, RESTARTED, RESTARTED], false), Demand::Excused(Excuse::Comparison));
        assert_eq!(group.pass(10, &[DOWN, RESTARTED, RESTARTED], false), Demand::Writes);
    }

    #[test]
    fn one_restarted_copy_waits_only_ten_seconds_for_the_other() {
        let mut group = Group::of(3);
        group.pass(5, &[UP, UP, DOWN], true);
        assert_eq!(group.pass(1, &[DOWN, RESTARTED, BEHIND], false), Demand::Excused(Excuse::Comparison));
        assert_eq!(group.pass(10, &[DOWN, RESTARTED, BEHIND], false), Demand::Writes);
    }

    #[test]
    fn a_wiped_host_has_no_vote_and_a_long_absent_one_has() {
        let mut three = Group::of(3);
        three.0.lose_directory(Pid(2));
        assert_eq!(three.pass(1, &[UP, UP, BEHIND], false), Demand::Writes);
        assert_eq!(three.pass(1, &[DOWN, UP, BEHIND], false), Demand::Excused(Excuse::LostVotes));
        let mut five = Group::of(5);
        assert_eq!(five.pass(5, &[UP, UP, UP, DOWN, DOWN], true), Demand::Writes);
        assert_eq!(five.pass(1, &[DOWN, DOWN, UP, BEHIND, BEHIND], false), Demand::Writes);
    }

    #[test]
    fn a_full_sync_excuses_only_a_group_without_a_second_copy() {
        let (sends, streams) = (Facts { sends_snapshot: true, ..UP }, Facts { streams: true, ..UP });
        let mut group = Group::of(3);
        assert_eq!(group.pass(1, &[sends, streams, BEHIND], false), Demand::Writes);
        assert_eq!(group.pass(1, &[sends, DOWN, BEHIND], false), Demand::Excused(Excuse::FullSync));
        group.0.lose_directory(Pid(2));
        assert_eq!(group.pass(1, &[sends, DOWN, BEHIND], false), Demand::Excused(Excuse::Refill));
    }
}
