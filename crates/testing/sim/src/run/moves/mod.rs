//! Rounds in which the nodes of a durable cluster fail while slots move. Each begins with a healthy cluster.
//!
//! ```text
//!   a mark is left ─► bus links are delayed ─► one or two moves ─► at some step nodes fail ─► further moves ─► they return
//!   zone-swap:  a zone fails ─► moves ─► a second zone fails ─► the first returns ─► the second returns
//! ```
//!
//! The losses that these rounds look for need four or five events in order, within milliseconds. Faults at random times almost never
//! meet that, so a round follows the move event by event. Each move has a tool of its own, and no two tools move the same slot.
//!
//! Every slot must get [an owner](super::owners) before the operator repairs what the tools have left open. It must also get one while
//! nodes are down, if they are a single node, or a single zone of a named cluster.

mod plot;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use ::cluster::{Hold, Slot, View};

use self::plot::{Import, Part, Plot, Step};
use super::cluster::view_of;
use super::zones::ANY_ORDER;
use super::{SLICE, World};
use crate::fault::{Name, Round};
use crate::process::operator::{Bench, Move, Operator};
use crate::process::script::ScriptProgram;
use crate::process::{Process, Program};
use crate::random::Random;
use crate::world::{Micros, Pid};

/// How long the cluster is healthy before a round.
const REST: Micros = 500_000;
/// A move that has not reached a step after so long has been refused, or waits for a delayed link.
const MOVE: Micros = 1_000_000;
/// A failover takes less than so many node timeouts, if it is possible.
const FAILOVER: u64 = 4;

/// A round in progress.
struct Play {
    plot: Plot,
    random: Random,
    bench: Rc<RefCell<Bench>>,
    /// The processes of the tools, each with its move.
    tools: Vec<(Pid, Move)>,
    node_timeout: Micros,
}

impl Play {
    /// A time of up to so many thousandths of a node timeout.
    fn within(&mut self, thousandths: u64) -> Micros {
        self.random.below(self.node_timeout * thousandths / 1000)
    }

    /// The same, but at least half of that.
    fn most_of(&mut self, thousandths: u64) -> Micros {
        self.node_timeout * thousandths / 1000 - self.within(thousandths / 2)
    }
}

impl World<'_> {
    pub(super) fn play_rounds(&mut self) -> Result<(), String> {
        let is_kept = |number: &usize| self.keep.as_ref().is_none_or(|keep| keep.contains(number));
        let rounds = Vec::from_iter((0..self.faults.len()).filter(is_kept).filter_map(|number| {
            let Name::Move(round) = self.faults[number].name else { return None };
            Some((round, Random::new(self.faults[number].side)))
        }));
        let Some(bench) = self.cluster.as_ref().map(|it| it.bench.clone()).filter(|_| !rounds.is_empty()) else {
            return Ok(());
        };
        self.end_faults()?;
        bench.borrow_mut().is_idle = true;
        for (round, mut random) in rounds {
            self.repair(&bench)?;
            let plot = Plot::draw(round, self.scenario.chores, &mut random);
            self.u.trace.say(self.u.now, || format!("round {round:?}: {plot:?}"));
            let node_timeout = self.template.config.cluster.node_timeout * 1000;
            let mut play = Play { plot, random, bench: bench.clone(), tools: Vec::new(), node_timeout };
            if round == Round::ZoneSwap { self.swap_zones(&mut play) } else { self.fail_move(&mut play) }?;
            self.await_owners(self.outage_limit(), "although all nodes are back")?;
            self.await_health(REST)?;
            play.tools.iter().for_each(|(pid, _)| self.processes[pid.index()].stop(true, &mut self.u));
        }
        Ok(())
    }

    fn outage_limit(&self) -> Micros {
        ANY_ORDER + self.settings.extra.heal_ms * 1000
    }

    /// Lets the operator close the open slots, and waits until all nodes agree.
    fn repair(&mut self, bench: &RefCell<Bench>) -> Result<(), String> {
        self.await_health(REST)?;
        (bench.borrow_mut().mends, bench.borrow_mut().clean) = (true, false);
        let began = self.u.now;
        while let Some(why) = self.disagreement() {
            if self.u.now > self.heal_limit(began) {
                return Err(format!("no agreement before a round: {why}"));
            }
            self.step(self.u.now + SLICE + SLICE / 14)?;
        }
        bench.borrow_mut().mends = false;
        Ok(())
    }

    fn fail_move(&mut self, play: &mut Play) -> Result<(), String> {
        let Some(first) = self.draw_move(play, |_| true) else { return Ok(()) };
        let (plot, first) =
            (play.plot.clone(), Move { is_atomic: play.plot.is_atomic, turns_back: play.plot.turns_back, ..first });
        let others = Vec::from_iter(self.leaders().into_iter().filter(|it| ![first.source, first.target].contains(it)));
        let third = if others.is_empty() { first.target } else { *play.random.pick(&others) };
        if plot.leaves_mark && third != first.target {
            let abandoned = Move { target: third, is_atomic: false, turns_back: false, ..first };
            let tool = self.start_move(play, abandoned);
            self.await_step(abandoned, Step::Importing)?;
            self.processes[tool.index()].stop(true, &mut self.u);
        }
        for (from, to, longest) in plot.delays {
            let until = self.u.now + play.most_of(longest);
            for (from, to) in pairs(&self.cast(from, first, third), &self.cast(to, first, third)) {
                self.delay_bus(from, to, until);
            }
        }
        let victims = BTreeSet::from_iter(plot.victims.iter().flat_map(|part| self.cast(*part, first, third)));
        let target_shard = [self.cast(Part::TargetReplicas, first, third), vec![first.target]].concat();

        let tool = self.start_move(play, first);
        let import = self.draw_move(play, |it| it.target == first.source);
        if let Some(import) = import.filter(|_| plot.import == Import::Meanwhile) {
            self.start_move(play, import);
        }
        self.await_step(first, plot.step)?;
        if let Some(import) = import.filter(|_| plot.import == Import::Afterwards && plot.step == Step::Released) {
            self.start_move(play, import);
            self.await_step(import, Step::Claimed)?;
        }
        self.pass(self.u.now + play.within(plot.lag))?;
        if plot.is_abandoned {
            self.processes[tool.index()].stop(true, &mut self.u);
            self.order(first.source, &["CLUSTER", "CANCELSLOTMIGRATIONS"]);
        }
        self.u.trace.say(self.u.now, || format!("{victims:?} fail"));
        victims.iter().for_each(|pid| self.processes[pid.index()].stop(!plot.loses_power, &mut self.u));

        if let Some(count) = plot.moves_meanwhile {
            self.await_failovers(play)?;
            self.move_slots(play, count, |it| !plot.drains_target || target_shard.contains(&it.source))?;
        }
        self.pass(self.u.now + play.most_of(plot.absence))?;
        for pid in victims {
            self.revive(pid);
            let strangers = self.nodes().filter(|it| plot.hears_shard_first && !self.is_same_shard(*it, pid));
            for from in Vec::from_iter(strangers) {
                self.delay_bus(from, pid, self.u.now + play.node_timeout / 2);
            }
        }
        Ok(())
    }

    fn swap_zones(&mut self, play: &mut Play) -> Result<(), String> {
        let zones = self.scenario.zones as u64;
        let first = play.random.below(zones);
        let [first, second] = [first, (first + play.random.between(1, zones - 1)) % zones].map(|it| it as usize);
        self.power_zone(first, false);
        self.await_failovers(play)?;
        if play.random.chance(600) {
            self.nodes_of(second).into_iter().for_each(|pid| self.order(pid, &["CLUSTER", "FAILOVER"]));
            self.pass(self.u.now + MOVE)?;
        }
        self.move_slots(play, play.plot.moves_meanwhile.unwrap_or(0), |_| true)?;
        if let Some(last) = self.draw_move(play, |_| true) {
            self.start_move(play, last);
            self.await_step(last, play.plot.step)?;
        }
        self.pass(self.u.now + play.within(play.plot.lag))?;
        self.power_zone(second, false);
        self.pass(self.u.now + play.within(2_000))?;
        self.power_zone(first, true);
        self.await_failovers(play)?;
        self.power_zone(second, true);
        Ok(())
    }

    /// Waits for the owners of all slots: briefly, unless the cluster promises to serve without the nodes that are down.
    fn await_failovers(&mut self, play: &Play) -> Result<(), String> {
        let down = Vec::from_iter(self.nodes().filter(|pid| !self.processes[pid.index()].is_up()));
        let zones = BTreeSet::from_iter(down.iter().map(|pid| pid.index() % self.scenario.zones));
        if down.len() <= 1 || zones.len() == 1 && self.template.config.cluster.name.is_some() {
            return self.await_owners(self.outage_limit(), &format!("with only {down:?} down"));
        }
        let end = self.u.now + FAILOVER * play.node_timeout;
        while self.u.now < end && self.unowned_slot().is_some() {
            self.step(self.u.now + SLICE)?;
        }
        Ok(())
    }

    /// Makes so many moves, one after the other.
    fn move_slots(&mut self, play: &mut Play, count: u64, fits: impl Fn(&Move) -> bool) -> Result<(), String> {
        for _ in 0..count {
            let Some(next) = self.draw_move(play, &fits) else { break };
            let next = Move { is_atomic: next.is_atomic && !play.plot.drains_target, ..next };
            self.start_move(play, next);
            self.await_step(next, Step::Released)?;
            self.step(self.u.now + SLICE)?;
        }
        Ok(())
    }

    /// The move of a slot that this round has not moved yet.
    fn draw_move(&self, play: &mut Play, fits: impl Fn(&Move) -> bool) -> Option<Move> {
        let (leaders, is_atomic) = (self.leaders(), self.scenario.chores.picks_atomic(&mut play.random));
        let slots = self.owners.lists.iter().map(|(slot, _)| *slot);
        let slots = slots.filter(|slot| play.tools.iter().all(|(_, it)| it.slot != *slot));
        let moves = slots.flat_map(|slot| {
            pairs(&leaders, &leaders).into_iter().map(move |(source, target)| Move {
                slot,
                source,
                target,
                is_atomic,
                turns_back: false,
            })
        });
        let moves = Vec::from_iter(moves.filter(|it| self.owns(it.source, it.slot) && fits(it)));
        (!moves.is_empty()).then(|| *play.random.pick(&moves))
    }

    /// Starts a tool, and returns its process.
    fn start_move(&mut self, play: &mut Play, order: Move) -> Pid {
        let tool = Operator {
            nodes: self.leaders(),
            replicas: 0,
            zones: 1,
            slots: Vec::new(),
            chores: self.scenario.chores,
            rest: 0,
            random: play.random.fork(),
            bench: play.bench.clone(),
        };
        let pid = Pid(self.processes.len() as u16);
        let mut process = Process::new(pid, &mut self.u);
        let program = ScriptProgram::new(pid, |hand| tool.move_once(hand, order));
        process.start(Program::Script(Box::new(program)), &mut self.u);
        self.processes.push(process);
        play.tools.push((pid, order));
        pid
    }

    /// Returns just after the event with which a move reaches a step, or when it has had its time.
    fn await_step(&mut self, order: Move, step: Step) -> Result<(), String> {
        let end = self.u.now + MOVE;
        while !self.has_reached(order, step) {
            let Some(event) = self.u.next(end) else { return Ok(()) };
            self.happen(event)?;
        }
        self.u.trace.say(self.u.now, || format!("{order:?} has reached {step:?}"));
        self.covered.insert(format!("{}{step:?}", if order.is_atomic { "Atomic" } else { "Keys" }));
        Ok(())
    }

    fn has_reached(&mut self, Move { slot, source, target, is_atomic, .. }: Move, step: Step) -> bool {
        let Some((from, to)) = self.view(source).zip(self.view(target)) else { return false };
        let import = to.jobs().iter().filter(|job| job.slots.contains(slot)).find_map(|job| job.import.as_ref());
        match step {
            Step::Importing => import.is_some() || to.importing_from(slot).is_some() || to.is_marked(slot),
            Step::Migrating => from.hold(slot) >= Some(Hold::Writes) || from.migrating_to(slot).is_some(),
            Step::Copied => self.has_key(target, slot),
            Step::Complete if is_atomic => import.is_some_and(|it| it.is_complete),
            Step::Complete => from.migrating_to(slot).is_some() && !self.has_key(source, slot),
            Step::Granted if is_atomic => from.hold(slot) >= Some(Hold::Granted),
            Step::Granted | Step::Claimed => to.is_mine(slot),
            Step::Released => !from.is_mine(slot),
        }
    }

    fn has_key(&mut self, pid: Pid, slot: Slot) -> bool {
        self.owners.lists.iter().position(|(it, _)| *it == slot).is_some_and(|list| self.length_at(pid, list) > 0)
    }

    /// The nodes that have a part in a move.
    fn cast(&self, part: Part, Move { source, target, .. }: Move, third: Pid) -> Vec<Pid> {
        let zone = |pid: Pid| pid.index() % self.scenario.zones;
        Vec::from_iter(self.nodes().filter(|&pid| match part {
            Part::Source => pid == source,
            Part::Target => pid == target,
            Part::Third => pid == third,
            Part::SourceReplicas => pid != source && self.is_same_shard(pid, source),
            Part::TargetReplicas => pid != target && self.is_same_shard(pid, target),
            Part::SourceZone => zone(pid) == zone(source),
            Part::TargetZone => zone(pid) == zone(target),
            Part::Others => pid != source && pid != target,
            Part::All => true,
        }))
    }

    fn nodes(&self) -> impl Iterator<Item = Pid> + use<> {
        (0..self.servers).map(|n| Pid(n as u16))
    }

    fn leaders(&self) -> Vec<Pid> {
        self.nodes().filter(|pid| self.is_leader(*pid)).collect()
    }

    fn view(&self, pid: Pid) -> Option<Arc<View>> {
        self.processes[pid.index()].server().and_then(view_of)
    }

    /// False unless both run.
    fn is_same_shard(&self, one: Pid, other: Pid) -> bool {
        self.view(one).zip(self.view(other)).is_some_and(|(one, other)| one.me().shard == other.me().shard)
    }
}

fn pairs(from: &[Pid], to: &[Pid]) -> Vec<(Pid, Pid)> {
    from.iter().flat_map(|a| to.iter().map(move |b| (*a, *b))).filter(|(a, b)| a != b).collect()
}
