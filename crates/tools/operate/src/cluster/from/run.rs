//! Carries out the decisions, and limits the pause.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use client::Address;
use cluster_admin::apply::{self, Pacer, Survey};
use cluster_admin::execute::block_on;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{self, Kind, Next, Step};
use inspect::picture::order;
use inspect::text::shown;

use super::checks;
use super::decide::{Action, is_promoted, next};
use super::read::{command, read};
use super::state::{FENCE, Server, State};
use crate::cluster::network::Connections;
use crate::cluster::options::Request;
use crate::cluster::run as ordinary;
use crate::error::{Error, Result};
use crate::fence::{LastWrite, MAX_LAG, MIN_REPLICAS};
use crate::finding::{Finding, blocking};
use crate::interrupt::Interrupt;
use crate::link::Link;
use crate::screen::{self, Screen, say};
use crate::upgrade::progress::Progress;

const POLL: Duration = Duration::from_millis(200);
const POLL_PAUSED: Duration = Duration::from_millis(20);
/// A group that is not dissolved after this time takes writes again.
const MAX_PAUSE: Duration = Duration::from_secs(10);

const PAUSED: &str = "a cut-over was interrupted, and writes are paused";
const PLAN: &str = "\
Plan:
  1. copy the group to the first shard, and join the other nodes
With --cut-over:
  2. make the group refuse writes, and wait until the first shard has the last one
  3. dissolve the group, and promote the first shard; this cannot be undone
  4. spread the slots over the shards

";

struct Move<'a> {
    request: &'a Request,
    layout: &'a Layout,
    connections: Connections,
    members: Vec<String>,
    screen: Screen,
    is_checked: bool,
    /// What the planner last waited for.
    obstacle: String,
}

pub fn run(request: &Request, layout: &Layout, member: &Address) -> Result<()> {
    let (connections, members) = (Connections::new(&request.access), vec![member.to_string()]);
    let mut it = Move {
        request,
        layout,
        connections,
        members,
        screen: Screen::default(),
        is_checked: false,
        obstacle: String::new(),
    };
    let state = it.read();
    let action = next(&state, request.from.cuts_over, &mut LastWrite::default());
    if action == Action::Balance {
        say("The cluster has already taken the place of the group.")?;
        return ordinary::run(request, layout);
    }
    it.prepare(member, &state, &action).map_err(|why| Error::Check(format!("{why}\nNothing was changed.")))?;
    if !request.apply {
        return say("Nothing was changed. Rerun with --apply to carry out the plan.");
    }
    let interrupt = Interrupt::listen()?;
    let result = it.advance(&interrupt);
    it.screen.end(result.is_ok());
    if !result.map_err(|cause| Error::Unfinished(Box::new(cause)))? {
        return say("The cluster follows the group, and takes no writes. To switch to it, rerun with --cut-over.");
    }
    say("The cluster has taken the place of the group. Stop the former members.")?;
    if interrupt.came() {
        return Err(Error::Unfinished(Box::new(Error::Interrupted)));
    }
    interrupt.release();
    ordinary::run(request, layout)
}

impl Move<'_> {
    fn read(&mut self) -> State {
        read(&mut self.connections, &mut self.members, self.layout)
    }

    /// Checks the input, and prints the plan. No check delays the end of a pause that an earlier run has begun.
    fn prepare(&mut self, member: &Address, state: &State, action: &Action<'_>) -> Result<()> {
        if state.members().next().is_none() && !is_promoted(state) {
            let reply = Link::open(&self.request.access, member).and_then(|mut it| it.ask(&["CONFIG", "GET", "group"]));
            reply.map_err(|why| failure(&format!("{why}. --from takes the address of any member that runs")))?;
        }
        if let Action::Blocked(why) = action {
            return Err(failure(why));
        }
        if state.is_paused() && !matches!(action, Action::Begin { .. }) {
            let undo = if state.fenced_leader().is_some() { ", or with --apply alone to undo it" } else { "" };
            let remedy = failure(&format!("{PAUSED}. Rerun with --apply --cut-over to finish it{undo}"));
            return if self.request.apply { say(&format!("Resuming: {PAUSED}.")) } else { Err(remedy) };
        }
        self.check_layout()?;
        match action {
            Action::Wait(why) if !self.request.apply && state.follower().is_none() => return Err(failure(why)),
            _ if state.nodes().all(Server::answers) => self.check(state)?,
            _ => {}
        }
        screen::print(PLAN)
    }

    /// Fails if an input rule keeps refusing the layout.
    fn check_layout(&mut self) -> Result<()> {
        let refusal = |it: &Survey| it.refusal(self.request.may_remove).unwrap_or(Next::Done);
        ordinary::converge(self.request, self.layout, &mut self.connections, refusal).map(drop)
    }

    fn check(&mut self, state: &State) -> Result<()> {
        let Some(primary) = state.primary() else { return Ok(()) };
        let lines = Vec::from_iter(self.layout.lines.iter().map(|line| &line.addresses[..]));
        let traffic = state.follower().is_none().then_some(&self.request.from.traffic);
        let findings = checks::run(&self.request.access, &address(primary), &lines, traffic)?;
        screen::print(&String::from_iter(findings.iter().map(Finding::lines)))?;
        self.is_checked = true;
        if blocking(&findings) == 0 { Ok(()) } else { Err(failure("resolve the blockers above, and rerun")) }
    }

    /// Returns whether the cluster was promoted.
    fn advance(&mut self, interrupt: &Interrupt) -> Result<bool> {
        let (mut last_write, mut pacer, mut progress) = (LastWrite::default(), Pacer::default(), Progress::default());
        let (start, mut advanced, mut seen) = (Instant::now(), Instant::now(), BTreeSet::new());
        let (mut title, mut error) = (String::new(), String::new());
        // When this run has fenced the group, and why it has given that up.
        let (mut fenced_at, mut given_up) = (None::<Instant>, None);
        loop {
            let state = self.read();
            let pause = fenced_at.unwrap_or(start).elapsed();
            let is_overdue = pause > MAX_PAUSE.min(self.request.within / 2) || interrupt.came() || given_up.is_some();
            let gives_up = is_overdue && state.fenced_leader().is_some();
            let action = next(&state, self.request.from.cuts_over && !gives_up, &mut last_write);
            if let Some(why) = given_up.as_ref().filter(|_| state.primary().is_some_and(|it| !it.is_fenced())) {
                return Err(failure(&format!("the group takes writes again: {why}")));
            } else if interrupt.came() && (!state.is_paused() || pause > 2 * MAX_PAUSE) {
                return Err(if state.is_paused() { failure(PAUSED) } else { Error::Interrupted });
            }
            match &action {
                Action::Begin { .. } | Action::Fence(_) | Action::Ready if !self.is_checked => {
                    self.check(&state)?;
                    continue;
                }
                Action::Ready | Action::Balance => return Ok(action == Action::Balance),
                Action::Blocked(why) => return Err(failure(why)),
                Action::Fence(_) => fenced_at = Some(Instant::now()),
                Action::Lift(_, why) if fenced_at.is_some() => _ = given_up.get_or_insert(format!("{why}{error}")),
                _ => {}
            }
            let step = self.step(&action)?.filter(|step| pacer.admits(step, start.elapsed()));
            if let Some(step) = &step {
                if title != step.message {
                    title.clone_from(&step.message);
                    self.screen.end(true);
                    self.screen.begin(&title);
                }
                let result = block_on(apply::send(&mut self.connections, step));
                if let (Ok(()), Action::Open(_), Some(at)) = (&result, &action, fenced_at) {
                    self.screen.tell(&format!("writes were paused for {:.1} s", at.elapsed().as_secs_f64()));
                }
                error = result.err().map_or(String::new(), |it| format!("; {it}"));
            }
            let status = match &action {
                Action::Wait(why) | Action::Join(why) => why,
                Action::Repair if !self.obstacle.is_empty() => &self.obstacle,
                _ => &title,
            };
            let report = format!("{status}{error}");
            if report != title {
                self.screen.progress(&report);
            }
            let primary = state.primary().map(|it| &it.info);
            state.nodes().enumerate().for_each(|(at, node)| progress.observe(at, &node.info, primary));
            if progress.take() | seen.insert(status.clone()) {
                advanced = Instant::now();
            } else if advanced.elapsed() > self.request.within {
                let what = if state.is_paused() { "while writes are paused," } else { "copying the group" };
                return Err(Error::TimedOut {
                    what: what.to_owned(),
                    seconds: self.request.within.as_secs(),
                    state: shown(&report),
                });
            }
            if step.is_none() {
                sleep(if state.is_paused() && pause < MAX_PAUSE { POLL_PAUSED } else { POLL });
            }
        }
    }

    /// The commands of an action.
    fn step(&mut self, action: &Action<'_>) -> Result<Option<Step>> {
        let replicate = |host: &str, port: &str| command(&["CLUSTER", "REPLICATE", "STANDALONE", host, port]);
        let set = |it: &Server, fence: u64, more: &[&str]| {
            let lag = Some(it.info.text(MAX_LAG)).filter(|lag| *lag != "0").unwrap_or("10");
            let count = (it.min_replicas() % FENCE + fence).to_string();
            vec![command(&[&["CONFIG", "SET", MIN_REPLICAS, &count, MAX_LAG, lag], more].concat())]
        };
        let (server, message, commands) = match *action {
            Action::Begin { first, primary } | Action::Repoint { first, primary } => {
                let (host, port) = order(&address(primary));
                let slots = (!first.knows_slots()).then(|| command(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]));
                let commands = slots.into_iter().chain([replicate(&host, &port.to_string())]).collect();
                (first, format!("making {} follow {}", first.name, primary.name), commands)
            }
            Action::Fence(it) => (it, "making the group refuse writes".to_owned(), set(it, FENCE, &[])),
            Action::Lift(it, _) => (it, "letting the group take writes again".to_owned(), set(it, 0, &[])),
            // It repeats the fence, which another run may have lifted.
            Action::Dissolve(it) => (it, "dissolving the group".to_owned(), set(it, FENCE, &["group", ""])),
            Action::Promote(it) => (it, format!("promoting {}", it.name), vec![replicate("NO", "ONE")]),
            Action::Open(it) => (it, "letting the cluster take writes".to_owned(), set(it, 0, &[])),
            Action::Join(_) | Action::Repair => return self.planned(*action == Action::Repair),
            Action::Ready | Action::Balance | Action::Wait(_) | Action::Blocked(_) => return Ok(None),
        };
        let commands = commands.into_iter().map(|it| (server.name.clone(), it)).collect();
        Ok(Some(Step { kind: Kind::Replicating, message, commands }))
    }

    /// The planner's step. Before the promotion it may only add and replace nodes.
    fn planned(&mut self, is_promoted: bool) -> Result<Option<Step>> {
        let (survey, may_remove) = (block_on(apply::read(&mut self.connections, self.layout)), self.request.may_remove);
        let (cluster, rules) = (survey.cluster(), [planner::meet, planner::forget, planner::replicate]);
        let joining = || survey.set_host_names().or_else(|| rules.iter().find_map(|rule| rule(&cluster)));
        match if is_promoted { Some(survey.next(may_remove)) } else { survey.refusal(may_remove).or_else(joining) } {
            Some(Next::Step(step)) => Ok(Some(step)),
            Some(Next::Wait(why) | Next::Blocked(_, why)) if is_promoted => {
                self.obstacle = why;
                Ok(None)
            }
            Some(Next::Blocked(..)) => self.check_layout().map(|()| None),
            _ => Ok(None),
        }
    }
}

fn address(server: &Server) -> Address {
    Address::parse(&server.name).expect("a name is made from a TCP address")
}

fn failure(message: &str) -> Error {
    Error::Check(shown(message))
}
