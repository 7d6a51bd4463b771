//! The decisions against a model of a group and a cluster, with crashes between any two of them.

use std::assert_matches;

use cluster_admin::planner::Member;
use discovery::Fields;

use super::decide::{Action, next};
use super::state::{State, server};
use crate::fence::LastWrite;

/// The first three hosts are the group, and the next three the first shard.
const FIRST: usize = 3;
const HOSTS: usize = 6;

/// What replication carries.
#[derive(Clone, Copy, Default)]
struct Data {
    id: u64,
    offset: u64,
    writes: u64,
    version: u64,
    is_fenced: bool,
    is_dissolved: bool,
}

#[derive(Default)]
struct Model {
    data: [Data; HOSTS],
    /// The ticks until each host is back.
    down: [u32; HOSTS],
    primary: usize,
    acknowledged: u64,
    source: Option<usize>,
    is_joined: bool,
    is_promoted: bool,
    has_roster: bool,
    last_write: LastWrite,
}

impl Model {
    fn new() -> Model {
        let mut model = Model::default();
        model.data[..FIRST].fill(Data { id: 1, ..Data::default() });
        model
    }

    fn upstream(&self, host: usize) -> Option<usize> {
        match host {
            FIRST => self.source,
            _ if host > FIRST => self.is_joined.then_some(FIRST),
            _ => Some(self.primary).filter(|primary| *primary != host),
        }
    }

    /// The cluster's stream advances by one hop, and a client writes to the group.
    fn tick(&mut self) {
        let is_up = self.down.map(|ticks| ticks == 0);
        self.has_roster |= self.is_promoted && is_up[FIRST] && is_up[FIRST + 1..].contains(&true);
        if !is_up[self.primary]
            && !self.data[self.primary].is_dissolved
            && is_up[..FIRST].iter().filter(|up| **up).count() > 1
        {
            self.primary = (0..FIRST).filter(|host| is_up[*host]).max_by_key(|host| self.data[*host].offset).unwrap();
            self.data[self.primary].id += 1;
        }
        for host in (0..HOSTS).rev().filter(|host| is_up[*host]) {
            if let Some(upstream) = self.upstream(host).filter(|upstream| is_up[*upstream]) {
                self.data[host] = self.data[upstream];
            }
        }
        self.commit(|data| data.writes += u64::from(!data.is_fenced));
        self.down = self.down.map(|ticks| ticks.saturating_sub(1));
    }

    /// Changes the group's data, if it can commit.
    fn commit(&mut self, change: impl FnOnce(&mut Data)) {
        let up = Vec::from_iter((0..FIRST).filter(|host| self.down[*host] == 0));
        if up.len() > 1 && up.contains(&self.primary) {
            let mut data = self.data[self.primary];
            change(&mut data);
            data.offset += 1;
            up.into_iter().for_each(|host| self.data[host] = data);
            self.acknowledged = data.writes;
        }
    }

    fn server(&self, host: usize) -> Member {
        let (Data { id, offset, writes, version, is_fenced, is_dissolved }, upstream) =
            (self.data[host], self.upstream(host));
        let mut info = Fields::of_lines(&format!(
            "loading:0\nmaster_replid:{id:040}\nmaster_repl_history:{id:040},{:040}:0\nmaster_repl_offset:{offset}\n\
             slave_repl_offset:{offset}\nshared_config_version:{version}\nmin-replicas-max-lag:10\ndb0:keys={writes}",
            id.min(1)
        ));
        info.set("min-replicas-to-write", if is_fenced { 9_000_000 } else { 0 });
        info.set("role", if upstream.is_some() { "slave" } else { "master" });
        info.set("master_link_status", if upstream.is_some_and(|it| self.down[it] == 0) { "up" } else { "down" });
        let (peers, has_roster) =
            if host < FIRST { (0..FIRST, !is_dissolved) } else { (FIRST..HOSTS, self.has_roster) };
        info.set("durability_state", if has_roster && upstream.is_none() { "leading" } else { "off" });
        info.set("durability_member", u8::from(has_roster));
        info.set("durability_copies", peers.filter(|it| self.down[*it] == 0).count());
        info.set("group", if host < FIRST && !is_dissolved { "shop 0 1 2" } else { "" });
        info.set("cluster_known_nodes", if self.is_joined { 3 } else { 1 });
        info.set("cluster_slots_assigned", if self.is_joined || upstream.is_some() { 16384 } else { 0 });
        match self.source {
            Some(source) if host == FIRST => info.set("cluster_source", source),
            None if host == FIRST && self.is_promoted => info.set("cluster_promoted_from", 0),
            _ => {}
        }
        server(&host.to_string(), if self.down[host] == 0 { info } else { Fields::default() })
    }

    fn state(&self) -> State {
        let [group, line] = [0..FIRST, FIRST..HOSTS].map(|hosts| hosts.map(|host| self.server(host)).collect());
        State { group, lines: vec![line] }
    }

    /// Carries out one decision, checks the invariants, and returns its name.
    fn step(&mut self, cuts_over: bool) -> String {
        let (state, group) = (self.state(), self.data[self.primary]);
        let is_complete = |it: &&Data| it.is_fenced && it.writes == self.acknowledged;
        let copies = self.data[FIRST..].iter().filter(is_complete).count();
        let action = next(&state, cuts_over, &mut self.last_write);
        match &action {
            Action::Begin { primary, .. } | Action::Repoint { primary, .. } => {
                assert!(!self.is_promoted);
                self.source = primary.name.parse().ok();
            }
            Action::Join(_) => self.is_joined = true,
            Action::Fence(_) => self.commit(|it| (it.is_fenced, it.version) = (true, it.version + 1)),
            Action::Lift(..) => {
                assert!(!group.is_dissolved && !self.is_promoted);
                self.commit(|it| (it.is_fenced, it.version) = (false, it.version + 1));
            }
            Action::Dissolve(_) => {
                assert!(group.is_fenced && copies == 3 && self.down == [0; HOSTS]);
                self.commit(|it| (it.is_dissolved, it.version) = (true, it.version + 1));
            }
            Action::Promote(_) => {
                assert!(group.is_fenced && group.is_dissolved && copies >= 2);
                (self.source, self.is_promoted, self.data[FIRST].id) = (None, true, 99);
            }
            Action::Open(_) => {
                assert!(self.has_roster && self.data[FIRST].writes == self.acknowledged);
                self.data[FIRST].is_fenced = false;
            }
            Action::Balance => assert!(self.is_promoted && !self.data[FIRST].is_fenced),
            Action::Ready | Action::Repair | Action::Wait(_) | Action::Blocked(_) => {}
        }
        self.tick();
        format!("{action:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }

    #[track_caller]
    fn run_until(&mut self, cuts_over: bool, goal: &str) -> Vec<String> {
        let mut steps = Vec::new();
        while steps.last().is_none_or(|last| last != goal) {
            steps.push(self.step(cuts_over));
            assert!(steps.len() < 100, "{steps:?}");
        }
        steps.retain(|it| it != "Wait");
        steps
    }
}

#[test]
fn the_group_serves_until_the_cut_over() {
    let mut model = Model::new();
    assert_eq!(model.run_until(false, "Ready"), ["Begin", "Join", "Ready"]);
    assert_eq!(model.run_until(true, "Balance"), ["Fence", "Dissolve", "Promote", "Open", "Balance"]);
    assert_eq!(model.run_until(false, "Balance"), ["Balance"]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn any_two_crashes_are_survived() {
    // The last victim is the tool.
    let crashes = Vec::from_iter((0..14).flat_map(|step| [0, 1, FIRST, FIRST + 1, HOSTS].map(|victim| (step, victim))));
    let later = [(0, HOSTS), (1, FIRST), (2, 2), (5, FIRST)];
    for ((step, victim), (delay, second)) in crashes.into_iter().flat_map(|one| later.map(|other| (one, other))) {
        let mut model = Model::new();
        for (steps, victim) in [(step, victim), (delay, second)] {
            (0..steps).for_each(|_| _ = model.step(true));
            match model.down.get_mut(victim) {
                Some(ticks) => *ticks = 3,
                None => model.last_write = LastWrite::default(),
            }
        }
        model.run_until(true, "Balance");
        assert_eq!(model.data[FIRST].writes, model.acknowledged);
    }
}

#[test]
fn any_failure_before_the_dissolution_lifts_the_fence() {
    for victim in 0..HOSTS {
        let mut model = Model::new();
        model.run_until(true, "Fence");
        model.down[victim] = u32::MAX;
        model.run_until(true, "Lift");
        assert!((0..9).all(|_| model.step(true) != "Fence"));
    }
}

#[test]
fn a_run_without_the_cut_over_lifts_the_fence_only_before_the_dissolution() {
    for (reached, end) in [("Fence", "Lift"), ("Dissolve", "Blocked")] {
        let mut model = Model::new();
        model.run_until(true, reached);
        assert_eq!(model.run_until(false, end), [end]);
    }
}

#[test]
fn the_promotion_needs_neither_the_former_primary_nor_a_third_copy() {
    for victim in [0, 1, FIRST + 1] {
        let mut model = Model::new();
        model.run_until(true, "Dissolve");
        model.data[FIRST] = model.data[0];
        model.down[victim] = u32::MAX;
        model.run_until(true, "Balance");
    }
}

#[test]
fn another_group_is_refused() {
    for reached in ["Join", "Balance"] {
        let (mut model, mut other) = (Model::new(), Model::new().state().group);
        model.run_until(true, reached);
        for member in &mut other {
            member.name.insert(0, 'x');
            member.report.info.set("master_repl_history", "f".repeat(40));
        }
        let state = State { group: other, ..model.state() };
        assert_matches!(next(&state, true, &mut LastWrite::default()), Action::Blocked(_), "{reached}");
    }
}

#[test]
fn a_promoted_cluster_does_not_vouch_for_an_unknown_address() {
    let mut model = Model::new();
    model.run_until(true, "Balance");
    for (name, is_known) in [("0", true), ("typo", false)] {
        let state = State { group: vec![server(name, Fields::default())], ..model.state() };
        assert_eq!(next(&state, true, &mut LastWrite::default()) == Action::Balance, is_known);
    }
}

#[test]
fn a_group_that_a_switch_has_fenced_is_refused() {
    let mut model = Model::new();
    for reached in ["Begin", "Ready"] {
        let mut state = model.state();
        state.group.iter_mut().for_each(|it| it.report.info.set("min-replicas-to-write", 99));
        let action = next(&state, true, &mut LastWrite::default());
        assert_matches!(&action, Action::Blocked(why) if why.contains("group switch"));
        model.run_until(false, reached);
    }
}
