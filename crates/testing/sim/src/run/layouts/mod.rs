//! A cluster that `rubellite cluster --apply` forms and changes, while the tool and the nodes crash.
//!
//! ```text
//!   change the layout ─► run the tool, again after each crash ─► exit code 0 ─► destroy the unlisted hosts ─► check ─► …
//! ```
//!
//! Most steps take milliseconds, so a fault at a random time would miss them. Each fault therefore waits for a step.
//!
//! Invariants, besides the linearizable history
//! 1. The tool never refuses a layout in a run without a fault, and succeeds within `heal-ms` of the last fault.
//! 2. The nodes then agree without further help. Each line is one shard, with its share of the slots and with the functions.

mod change;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use ::cluster::Slot;

use super::cluster::view_of;
use super::{SLICE, World};
use crate::process::Program;
use crate::process::layout_tool::{Exit, LayoutTool, Output};
use crate::process::script::{Hand, ScriptProgram};
use crate::world::{Event, Micros, Pid};

/// How soon a step of the tool is noticed.
const TICK: Micros = 500;
/// A fault begins within one of these times after its step.
const FAULT_DELAYS: [Micros; 3] = [3_000, 30_000, 300_000];
/// Of a thousand steps, so many get a fault, and of those so many another.
const FAULTS_PER_MILLE: u64 = 180;
/// Of a thousand reversible changes, so many are abandoned when the tool first fails.
const REVERTS_PER_MILLE: u64 = 200;
/// How long the user takes to rerun a tool that has stopped with an error.
const RERUN: Micros = 1_000_000;
const LIBRARY: &str = "#!lua name=shop\nredis.register_function('price', function() return 1 end)";

#[derive(Default)]
pub(super) struct Layouts {
    lines: Vec<Vec<Pid>>,
    /// Hosts that are blank and switched off.
    pub unused: BTreeSet<Pid>,
    /// The numbers of the faults that have yet to get a step.
    waiting: Vec<usize>,
    /// When the last fault has ended, or will end.
    faults_end: Micros,
    /// The same, or when a node was last down.
    disturbed_until: Micros,
}

impl World<'_> {
    pub(super) fn live_with_layouts(&mut self) -> Result<(), String> {
        self.layouts.unused = (0..self.servers).map(|n| Pid(n as u16)).collect();
        self.layouts.waiting = (0..self.faults.len()).collect();
        self.layouts.waiting.sort_by_key(|number| self.faults[*number].at);
        let hosts = Vec::from_iter((self.scenario.spares..self.servers).map(|_| self.add_host()));
        let Some(watch) = &self.cluster else { return Err("layouts need shards".to_owned()) };
        watch.bench.borrow_mut().clean = true;
        self.layouts.lines = hosts.chunks(hosts.len() / watch.shards).map(<[Pid]>::to_vec).collect();
        self.begin_appending(self.servers + 1);
        self.apply_layout(false, None)?;
        self.load_library()?;
        for _ in 0..self.scenario.layouts {
            self.check_layout()?;
            let previous = self.layouts.lines.clone();
            let change = self.change_layout();
            self.covered.insert(format!("{change:?}"));
            let fallback = (change.is_reversible() && self.u.random.chance(REVERTS_PER_MILLE)).then_some(previous);
            self.apply_layout(change.needs_remove(), fallback).map_err(|why| format!("{change:?}: {why}"))?;
        }
        self.heal()?;
        self.check_layout()?;
        self.await_no(|world| {
            world.roster_disagreement().or_else(|| world.disagreement()).or_else(|| world.crowded_zone())
        })?;
        self.complete_history()?;
        self.last_checks_of_cluster()
    }

    /// Runs the tool until it succeeds. After its first failure the user returns to `fallback`.
    fn apply_layout(&mut self, mut may_remove: bool, mut fallback: Option<Vec<Vec<Pid>>>) -> Result<(), String> {
        let began = self.u.now;
        loop {
            let started = self.u.now;
            match self.run_tool(may_remove, began)? {
                Exit::Done => break,
                Exit::Crashed => _ = self.covered.insert("ToolCrash".to_owned()),
                Exit::Blocked(why) if started >= self.layouts.disturbed_until => {
                    return Err(format!("the tool fails without a fault: {why}"));
                }
                Exit::Blocked(_) => self.pass(self.u.now + RERUN)?,
            }
            if let Some(lines) = fallback.take() {
                self.u.trace.say(self.u.now, || format!("layout reverted: {lines:?}"));
                (self.layouts.lines, may_remove) = (lines, true);
            }
        }
        self.healed_in = self.healed_in.max(self.u.now.saturating_sub(began.max(self.layouts.disturbed_until)));
        let listed = self.layouts.lines.concat();
        self.hosts_in_use().into_iter().filter(|pid| !listed.contains(pid)).for_each(|pid| self.remove_host(pid));
        Ok(())
    }

    /// `began` is when the layout was changed.
    fn run_tool(&mut self, may_remove: bool, began: Micros) -> Result<Exit, String> {
        let (lines, output) = (self.layouts.lines.clone(), Rc::new(RefCell::new(Output::default())));
        let tool = LayoutTool { lines, may_remove, random: self.u.random.fork(), output: output.clone() };
        self.start_on_workstation(|hand| tool.run(hand));
        let hosts = self.hosts_in_use();
        loop {
            self.pass(self.u.now + TICK)?;
            // A fuse cuts the power at a time of its own.
            if hosts.iter().any(|pid| !self.processes[pid.index()].is_up()) {
                self.layouts.disturbed_until = self.layouts.disturbed_until.max(self.u.now + TICK);
            }
            let output = &mut *output.borrow_mut();
            if let Some((kind, recipients)) = output.step.take() {
                self.covered.insert(format!("{kind:?}"));
                self.aim_faults(&recipients, &hosts);
            }
            if self.is_overdue(began) && !output.state.is_empty() {
                return Err(format!("the tool does not finish: {}", output.state));
            } else if let Some(exit) = output.exit.take() {
                return Ok(exit);
            }
        }
    }

    fn aim_faults(&mut self, recipients: &[Pid], hosts: &[Pid]) {
        let mut random = self.u.random.fork();
        while random.chance(FAULTS_PER_MILLE)
            && let Some(number) = self.layouts.waiting.pop()
        {
            let (victims, delay) = (*random.pick(&[recipients, hosts]), *random.pick(&FAULT_DELAYS));
            let (fault, at) = (&mut self.faults[number], self.u.now + random.below(delay));
            (fault.who, fault.at, fault.until) = (*random.pick(victims), at, at + fault.until - fault.at);
            if self.keep.as_ref().is_none_or(|keep| keep.contains(&number)) {
                self.u.agenda.enter(fault.at, Event::Fault { number, begins: true });
                self.u.agenda.enter(fault.until, Event::Fault { number, begins: false });
                self.layouts.disturbed_until = self.layouts.disturbed_until.max(fault.until);
                self.layouts.faults_end = self.layouts.faults_end.max(fault.until);
                self.covered.insert(format!("{:?}", fault.name));
            }
        }
    }

    /// Loads a function into each shard, as an application does once.
    fn load_library(&mut self) -> Result<(), String> {
        let left = Rc::new(RefCell::new(self.layouts.lines.len()));
        let (lines, count) = (self.layouts.lines.clone(), left.clone());
        self.start_on_workstation(|hand| async move {
            for line in lines {
                for pid in line.iter().cycle() {
                    match hand.call(*pid, &["FUNCTION", "LOAD", "REPLACE", LIBRARY], RERUN).await {
                        Ok(reply) if reply.as_error().is_none() => break,
                        _ => hand.sleep(SLICE).await,
                    }
                }
                *count.borrow_mut() -= 1;
            }
        });
        self.await_no(|_| (*left.borrow() > 0).then(|| "a shard refuses FUNCTION LOAD".to_owned()))
    }

    /// Compares the servers' own state with the layout, once they have recovered from any fault after the tool's last pass.
    fn check_layout(&mut self) -> Result<(), String> {
        self.pass(self.layouts.faults_end)?;
        self.await_no(|world| world.roster_disagreement().or_else(|| world.discord()))?;
        let share = Slot::COUNT / self.layouts.lines.len();
        let mut shards = BTreeSet::new();
        for (number, line) in self.layouts.lines.iter().enumerate() {
            for pid in line {
                let server = self.processes[pid.index()].server().expect("all listed nodes run");
                let view = view_of(server).expect("it is a cluster node");
                shards.insert(view.me().shard);
                let slots = Slot::all().filter(|slot| view.is_my_shards(*slot)).count();
                if shards.len() != number + 1 || slots.abs_diff(share) > share / 20 {
                    return Err(format!("node {} is in the wrong shard, or that has {slots} slots", pid.0));
                }
            }
        }
        // A replica may have stored it without having applied it yet.
        self.await_no(|World { processes, u, .. }| {
            processes.iter_mut().find_map(|process| {
                let info = process.server_mut()?.ask(&["INFO", "memory"], u);
                (!info.contains("number_of_functions:1")).then(|| format!("node {} lacks the function", process.pid.0))
            })
        })
    }

    fn await_no(&mut self, obstacle: impl Fn(&mut Self) -> Option<String>) -> Result<(), String> {
        let began = self.u.now;
        while let Some(why) = obstacle(self) {
            if self.is_overdue(began) {
                return Err(format!("the tool has succeeded, but {why}"));
            }
            // Out of step with the servers' heartbeats.
            self.pass(self.u.now + SLICE + SLICE / 14)?;
        }
        Ok(())
    }

    fn is_overdue(&self, began: Micros) -> bool {
        self.u.now > began.max(self.layouts.faults_end) + self.scenario.heal_ms * 1000
    }

    fn hosts_in_use(&self) -> Vec<Pid> {
        (0..self.servers).map(|n| Pid(n as u16)).filter(|pid| !self.layouts.unused.contains(pid)).collect()
    }

    fn start_on_workstation<F: Future<Output = ()> + 'static>(&mut self, script: impl FnOnce(Hand) -> F) {
        let process = &mut self.processes[self.servers];
        process.stop(true, &mut self.u);
        process.start(Program::Script(Box::new(ScriptProgram::new(process.pid, script))), &mut self.u);
    }
}
