//! The manager's plans for the slots of a cluster: looked at before they are carried out, and followed while they are.
//!
//! ```text
//!   rebalance… ─► rubellite cli --cluster rebalance … --dry-run ─► Plan ─► the slots now and afterwards
//!   do it      ─► rubellite cli --cluster apply        ◄── Plan ──┘   └──► what is left of it, by what the board sees
//! ```
//!
//! The manager decides and acts as it does when somebody runs it in a terminal, as a program of its own. It comes to its end when the
//! console is gone, too: a slot that is half moved would be everybody's trouble. So it writes into a file that has no name, since a
//! pipe would end it. A plan that was stopped, or has failed, may be gone on with: the manager does what is left of it.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use client::Address;
use cluster_admin::{NodeId, Plan, PlanError, Slot, Step};
use discovery::HostPort;
use serde_json::{Value as Json, json};

use crate::board::Board;
use crate::error::Error;
use crate::node::Node;
use crate::watch::{Watch, now};

/// Bytes of what the manager says that are read: a plan may have a line for each slot.
const OUTPUT: u64 = 8 << 20;

/// Lines of it that the page is given.
const LINES: usize = 12;

/// Steps other than moves that are told one by one.
const STEPS: usize = 20;

/// What somebody wants to be planned.
pub struct Wish<'a> {
    /// `rebalance`, `reshard`, `empty` or `fix`.
    pub kind: &'a str,
    /// Places with commas between, for `reshard` and `empty`.
    pub from: &'a str,
    pub to: &'a str,
    pub slots: &'a str,
}

#[derive(Default)]
pub struct Plans {
    last: Mutex<Option<Work>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Planning,
    /// To be looked at.
    Ready,
    Running,
    Done,
    /// It may be gone on with, if there is a plan.
    Failed,
    Stopped,
}

struct Work {
    /// How to come to the same plan by hand.
    line: String,
    phase: Phase,
    plan: Option<Plan>,
    manager: Option<(Child, File)>,
    /// The end of what the manager has said.
    said: Vec<String>,
    began: u64,
    ended: u64,
}

impl Plans {
    fn last(&self) -> MutexGuard<'_, Option<Work>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the manager make a plan, which changes nothing. What it comes to is seen later, by [`Plans::show`].
    pub fn make(&self, watch: &Watch, wish: &Wish<'_>) -> Result<(), Error> {
        let words = words(&watch.board(), wish)?;
        let mut last = self.last();
        refuse_two(&mut last)?;
        let line = format!("rubellite cli --cluster {}", words.join(" "));
        let words = ["--cluster".to_owned()].into_iter().chain(words);
        let manager = manager(watch, words.chain(["--dry-run", "--cluster-yes"].map(str::to_owned)), "")?;
        let (phase, began) = (Phase::Planning, now());
        *last = Some(Work { line, phase, plan: None, manager: Some(manager), said: Vec::new(), began, ended: 0 });
        Ok(())
    }

    /// Carries out what is left of the plan.
    pub fn apply(&self, watch: &Watch) -> Result<(), Error> {
        let mut last = self.last();
        refuse_two(&mut last)?;
        let work = last.as_mut().filter(|work| work.plan.is_some()).ok_or(Error::NoPlan)?;
        let plan = work.plan.as_ref().map_or_default(Plan::to_string);
        let words = ["--cluster", "apply", "/dev/stdin", "--cluster-yes"].map(str::to_owned);
        work.manager = Some(manager(watch, words.into_iter(), &plan)?);
        (work.phase, work.began) = (Phase::Running, now());
        Ok(())
    }

    /// Ends the manager in the middle of its work, or forgets a plan that rests.
    pub fn stop(&self) {
        let mut last = self.last();
        let Some(work) = last.as_mut() else { return };
        work.look();
        let is_in_the_middle = work.phase == Phase::Running;
        if let Some((child, _)) = &mut work.manager {
            // Who has ended by himself meanwhile cannot be ended.
            let _ = child.kill();
            let _ = child.wait();
            work.end(Phase::Stopped);
        }
        if !is_in_the_middle {
            *last = None;
        }
    }

    pub fn show(&self, board: &Board) -> Json {
        let mut last = self.last();
        let Some(work) = last.as_mut() else { return Json::Null };
        work.look();
        work.show(board)
    }
}

fn refuse_two(last: &mut Option<Work>) -> Result<(), Error> {
    if let Some(work) = last.as_mut() {
        work.look();
        if work.manager.is_some() {
            return Err(Error::PlanRunning);
        }
    }
    Ok(())
}

/// The words of the manager for a wish.
fn words(board: &Board, wish: &Wish<'_>) -> Result<Vec<String>, Error> {
    let is_member = |node: &&Node| node.is_up() && node.is_primary() && node.server.myself().is_some();
    let place = board.nodes.values().find(is_member).map(|node| address(&node.server.address));
    let place = place.ok_or(Error::NoClusterPrimary)?;
    let id = |place: &str| {
        let node = board.nodes.get(place).filter(is_member).and_then(|node| node.server.myself());
        let id = node.map(|node| node.id.to_string());
        id.ok_or_else(|| Error::NotClusterPrimary(place.to_owned()))
    };
    let words: Vec<String> = match wish.kind {
        "rebalance" => vec!["--cluster-use-empty-masters".to_owned()],
        "empty" => vec!["--cluster-weight".to_owned(), format!("{}=0", id(wish.from)?)],
        "fix" => Vec::new(),
        "reshard" => {
            let count = wish.slots.parse::<usize>().ok().filter(|count| (1..=Slot::COUNT).contains(count));
            let count = count.ok_or(Error::InvalidSlotCount)?;
            let from = match wish.from {
                "" => "all".to_owned(),
                places => places.split(',').map(id).collect::<Result<Vec<_>, _>>()?.join(","),
            };
            let flags = ["--cluster-from", &from, "--cluster-to", &id(wish.to)?, "--cluster-slots", &count.to_string()];
            flags.map(str::to_owned).to_vec()
        }
        _ => return Err(Error::Parameter("kind", "must be rebalance, reshard, empty or fix")),
    };
    let command = if wish.kind == "empty" { "rebalance" } else { wish.kind };
    Ok([command.to_owned(), place].into_iter().chain(words).collect())
}

/// An address as the manager wants it: without brackets.
fn address(address: &Address) -> String {
    match address {
        Address::Tcp { host, port } => format!("{host}:{port}"),
        unix => unix.to_string(),
    }
}

/// Starts the manager, which is this same program, and says who we are.
fn manager(watch: &Watch, words: impl Iterator<Item = String>, input: &str) -> Result<(Child, File), Error> {
    let server = &watch.access.server;
    let output = nameless().map_err(Error::Manager)?;
    // After an update the file of this program may be gone; the kernel has it still.
    let program = std::env::current_exe().map_err(Error::Manager)?;
    let program = if program.exists() { program } else { PathBuf::from("/proc/self/exe") };
    let mut command = Command::new(program);
    command.arg0("rubellite").arg("cli").args(server.flags_again()).args(words).env_remove("TERM");
    if let Some(password) = &server.password {
        command.env("REDISCLI_AUTH", OsString::from_vec(password.clone()));
    }
    let (out, err) = (output.try_clone().map_err(Error::Manager)?, output.try_clone().map_err(Error::Manager)?);
    // Ctrl-C in the console's terminal is not meant for it.
    command.process_group(0).stdin(Stdio::piped()).stdout(out).stderr(err);
    let mut child = command.spawn().map_err(Error::Manager)?;
    if let Some(mut stdin) = child.stdin.take() {
        // Who does not read it says why.
        let _ = stdin.write_all(input.as_bytes());
    }
    Ok((child, output))
}

#[cfg(target_os = "linux")]
fn nameless() -> std::io::Result<File> {
    Ok(rustix::fs::memfd_create("manager", rustix::fs::MemfdFlags::CLOEXEC)?.into())
}

#[cfg(not(target_os = "linux"))]
fn nameless() -> std::io::Result<File> {
    runtime::files::unnamed(&std::env::temp_dir())
}

impl Work {
    /// Whether the manager has ended, and what it has come to.
    fn look(&mut self) {
        let Some((child, _)) = &mut self.manager else { return };
        let is_good = match child.try_wait() {
            Ok(None) => return,
            Ok(Some(status)) => status.success(),
            Err(_) => false,
        };
        self.end(match (self.phase, is_good) {
            (Phase::Planning, _) => Phase::Ready,
            (_, true) => Phase::Done,
            (_, false) => Phase::Failed,
        });
    }

    fn end(&mut self, phase: Phase) {
        let Some((_, output)) = self.manager.take() else { return };
        let text = said(&output);
        let (mut phase, mut notes) = (phase, text.as_str());
        if self.phase == Phase::Planning {
            let (before, plan) = read(&text);
            (notes, self.plan) = (before, plan);
            if self.plan.is_none() && phase == Phase::Ready {
                phase = Phase::Failed;
            }
        }
        self.said = tail(notes);
        (self.phase, self.ended) = (phase, now());
    }

    fn show(&self, board: &Board) -> Json {
        let phase = match self.phase {
            Phase::Planning => "planning",
            Phase::Ready => "ready",
            Phase::Running => "running",
            Phase::Done => "done",
            Phase::Failed => "failed",
            Phase::Stopped => "stopped",
        };
        let said = match &self.manager {
            Some((_, output)) if self.phase == Phase::Running => tail(&said(output)),
            _ => self.said.clone(),
        };
        let goals: Vec<(Slot, String)> = self.plan.iter().flat_map(|plan| goals(board, plan)).collect();
        let is_left = |(slot, owner): &&(Slot, String)| board.slots.owner(*slot) != Some(owner.as_str());
        let left: Vec<_> = goals.iter().filter(is_left).cloned().collect();
        let mut ways: Vec<(&str, &str, usize)> = Vec::new();
        for (slot, to) in &left {
            let from = board.slots.owner(*slot).unwrap_or_default();
            match ways.iter_mut().find(|way| (way.0, way.1) == (from, to)) {
                Some(way) => way.2 += 1,
                None => ways.push((from, to, 1)),
            }
        }
        let way = |(from, to, count): (&str, &str, usize)| json!({ "from": from, "to": to, "slots": count });
        let others = self.plan.iter().flat_map(|plan| &plan.steps).filter(|step| !matches!(step, Step::Move { .. }));
        let stretch = |(first, last, owner): (usize, usize, Option<&str>)| {
            Json::Array(vec![first.into(), last.into(), owner.into()])
        };
        let afterwards = board.slots.with(&left);
        json!({
            "line": &self.line,
            "phase": phase,
            "has_plan": self.plan.is_some(),
            "slots": goals.len(),
            "left": left.len(),
            "ways": Json::from_iter(ways.into_iter().map(way)),
            "afterwards": Json::from_iter(afterwards.stretches().into_iter().map(stretch)),
            "others": others.clone().count(),
            "steps": Json::from_iter(others.take(STEPS).map(|step| in_places(board, self.plan.as_ref(), step))),
            "said": Json::from_iter(said),
            "began": self.began,
            "ended": self.ended,
        })
    }
}

/// Who shall own which slot when all is done.
fn goals(board: &Board, plan: &Plan) -> Vec<(Slot, String)> {
    let mut goals = std::collections::BTreeMap::new();
    let place = |id: &NodeId| place(board, plan, id);
    for step in &plan.steps {
        match step {
            Step::Move { slot, to, .. } => drop(goals.insert(*slot, place(to))),
            Step::Claim { slot, at, .. } => drop(goals.insert(*slot, place(at))),
            Step::Assign { slot, at, owner } if at == owner => drop(goals.insert(*slot, place(at))),
            _ => (),
        }
    }
    goals.into_iter().collect()
}

/// Where the board asks a node of the plan.
fn place(board: &Board, plan: &Plan, id: &NodeId) -> String {
    let address = plan.nodes.iter().find(|(own, _)| own == id).and_then(|(_, address)| HostPort::parse(address));
    address.map_or_else(|| id.to_string(), |HostPort { host, port }| board.place_of(host, port))
}

/// A step with places where it has names of nodes, which nobody can tell apart.
fn in_places(board: &Board, plan: Option<&Plan>, step: &Step) -> String {
    let Some(plan) = plan else { return step.to_string() };
    let nodes = step.nodes().into_iter();
    nodes.fold(step.to_string(), |text, id| text.replace(id.as_str(), &place(board, plan, id)))
}

/// What the manager has said so far.
fn said(output: &File) -> String {
    let length = output.metadata().map_or(0, |about| about.len());
    let from = length.saturating_sub(OUTPUT);
    let mut bytes = vec![0; (length - from) as usize];
    // A file that grows is as long as it was at least.
    match output.read_exact_at(&mut bytes, from) {
        Ok(()) => String::from_utf8_lossy_owned(bytes),
        Err(_) => String::new(),
    }
}

/// The plan in what the manager has printed, and the words in front of it.
fn read(text: &str) -> (&str, Option<Plan>) {
    let Some(at) = text.find("rubellite-plan ") else { return (text, None) };
    let (before, plan) = text.split_at(at);
    let plan = match Plan::parse(plan) {
        // Behind it the manager may go on with other words.
        Err(PlanError::Line(number)) => Plan::parse(&plan.lines().take(number - 1).collect::<Vec<_>>().join("\n")),
        other => other,
    };
    (before, plan.ok())
}

fn tail(text: &str) -> Vec<String> {
    // A row of marks grows by one for each slot.
    let lines = text.lines().map(|line| line.trim_matches('#').trim_end()).filter(|line| !line.is_empty());
    let lines: Vec<&str> = lines.collect();
    lines[lines.len().saturating_sub(LINES)..].iter().map(|line| line.chars().take(300).collect()).collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_plan_is_found_among_other_words() {
        let plan = "rubellite-plan 1 reshard\nnode a h:1\nnode b h:2\nmove slots 0-9 from a to b\n";
        for (text, steps) in [
            (format!(">>> Performing Cluster Check\n{plan}"), Some(10)),
            (format!("{plan}*** No rebalancing needed!\n"), Some(10)),
            ("[ERR] Nodes don't agree about configuration!\n".to_owned(), None),
        ] {
            assert_eq!(read(&text).1.map(|plan| plan.steps.len()), steps, "{text}");
        }
        assert_eq!(read("a\nrubellite-plan 1 x\n").0, "a\n");
        assert_eq!(tail("a\n####\n\nMoving slot 5: \n"), ["a", "Moving slot 5:"]);
    }

    #[test]
    fn what_nobody_can_plan_is_told() {
        let board = Board::default();
        let wish = |kind| Wish { kind, from: "", to: "", slots: "" };
        assert_matches!(words(&board, &wish("rebalance")), Err(Error::NoClusterPrimary));
    }
}
