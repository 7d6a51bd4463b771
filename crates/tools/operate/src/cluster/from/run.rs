//! Carries out the decisions, and limits the pause.

use std::time::{Duration, Instant};

use client::Address;
use cluster_admin::apply::{self, History, Pass, Stop, Survey};
use cluster_admin::execute::block_on;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{self, Kind, Member, Next, Step, command};
use inspect::picture::order;
use inspect::text::shown;

use super::checks;
use super::decide::{Action, is_promoted, next};
use super::read::read;
use super::state::{Reading, State};
use crate::cluster::network::Connections;
use crate::cluster::options::Request;
use crate::cluster::run as ordinary;
use crate::error::{Error, Result};
use crate::fence::{Fence, LastWrite, MAX_STALL, WriteLimit};
use crate::finding::{Finding, blocking};
use crate::interrupt::Interrupt;
use crate::link::Link;
use crate::screen::{self, Screen, say};

const POLL: Duration = Duration::from_millis(200);
const POLL_PAUSED: Duration = Duration::from_millis(20);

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
    members: Vec<String>,
    is_checked: bool,
}

pub fn run(request: &Request, layout: &Layout, member: &Address) -> Result<()> {
    let network = &mut Connections::new(&request.access, Some(Screen::default()));
    let mut it = Move { request, layout, members: vec![member.to_string()], is_checked: false };
    let state = read(network, &mut it.members, layout);
    let action = next(&state, request.from.cuts_over, &mut LastWrite::default());
    if action == Action::Balance {
        say("The cluster has already taken the place of the group.")?;
        return ordinary::run(request, layout);
    }
    it.prepare(network, member, &state, &action).map_err(|why| Error::Check(format!("{why}\nNothing was changed.")))?;
    if !request.apply {
        return say("Nothing was changed. Rerun with --apply to carry out the plan.");
    }
    let interrupt = Interrupt::listen()?;
    let result = it.advance(network, &interrupt);
    network.end(result.is_ok());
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
    /// Checks the input, and prints the plan. No check delays the end of a pause that an earlier run has begun.
    fn prepare(
        &mut self,
        network: &mut Connections,
        member: &Address,
        state: &State,
        action: &Action<'_>,
    ) -> Result<()> {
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
        self.check_layout(network)?;
        match action {
            Action::Wait(why) if !self.request.apply && state.follower().is_none() => return Err(failure(why)),
            _ if state.nodes().all(Member::is_up) => self.check(state)?,
            _ => {}
        }
        screen::print(PLAN)
    }

    /// Fails if an input rule keeps refusing the layout.
    fn check_layout(&self, network: &mut Connections) -> Result<()> {
        let refusal = |it: &Survey| it.refusal(self.request.may_remove).unwrap_or(Next::Done);
        ordinary::converge(self.request, self.layout, network, refusal).map(drop)
    }

    fn check(&mut self, state: &State) -> Result<()> {
        let Some(primary) = state.primary() else { return Ok(()) };
        let lines = Vec::from_iter(self.layout.lines.iter().map(|line| &line.addresses[..]));
        let traffic = state.follower().is_none().then_some(&self.request.from.traffic);
        let findings = checks::run(&self.request.access, &address(primary), &lines, traffic)?;
        screen::print(&String::from_iter(findings.iter().map(Finding::lines)))?;
        self.is_checked = true;
        (blocking(&findings) == 0).ok_or_else(|| failure("resolve the blockers above, and rerun"))
    }

    /// Returns whether the cluster was promoted.
    fn advance(&mut self, network: &mut Connections, interrupt: &Interrupt) -> Result<bool> {
        let (start, within, mut last_write) = (Instant::now(), self.request.within, LastWrite::default());
        // When this run has fenced the group, and why it has given that up.
        let (mut fenced_at, mut given_up) = (None::<Instant>, None);
        let (mut is_paused, mut is_opening, mut is_done) = (false, false, false);
        let pass = async |network: &mut Connections, history: &mut History| loop {
            if let (Some(screen), Some(at)) =
                (&mut network.screen, fenced_at.filter(|_| is_opening && history.has_sent))
            {
                screen.tell(&format!("writes were paused for {:.1} s", at.elapsed().as_secs_f64()));
            }
            let state = read(network, &mut self.members, self.layout);
            let pause = fenced_at.unwrap_or(start).elapsed();
            let is_overdue = pause > MAX_STALL.min(within / 2) || interrupt.came() || given_up.is_some();
            let gives_up = is_overdue && state.fenced_leader().is_some();
            let action = next(&state, self.request.from.cuts_over && !gives_up, &mut last_write);
            (is_paused, is_opening, is_done) =
                (state.is_paused(), matches!(action, Action::Open(_)), action == Action::Balance);
            if let Some(why) = given_up.as_ref().filter(|_| state.primary().is_some_and(|it| !it.is_fenced())) {
                return Err(failure(&format!("the group takes writes again: {why}")));
            } else if interrupt.came() && (!is_paused || pause > 2 * MAX_STALL) {
                return Err(if is_paused { failure(PAUSED) } else { Error::Interrupted });
            }
            let mut urgency = is_paused.then_some(if pause < MAX_STALL { POLL_PAUSED } else { POLL });
            match &action {
                Action::Begin { .. } | Action::Fence(_) | Action::Ready if !self.is_checked => {
                    self.check(&state)?;
                    continue;
                }
                Action::Fence(_) => (fenced_at, urgency) = (Some(Instant::now()), Some(POLL_PAUSED)),
                Action::Lift(_, why) if fenced_at.is_some() => {
                    _ = given_up.get_or_insert(format!("{why}{}", history.failure))
                }
                _ => {}
            }
            let primary = state.primary().map(Reading::info);
            state.nodes().enumerate().for_each(|(at, node)| history.progress.observe(at, node.info(), primary));
            return Ok(Pass { next: self.step(network, action)?, details: String::new(), urgency });
        };
        match block_on(apply::drive(network, within, pass)) {
            Err(Error::Planner(Stop::TimedOut { seconds, state })) => {
                let what = if is_paused { "while writes are paused," } else { "copying the group" }.to_owned();
                Err(Error::TimedOut { what, seconds, state: shown(&state) })
            }
            result => result.map(|()| is_done),
        }
    }

    /// The commands of an action.
    fn step(&self, network: &mut Connections, action: Action<'_>) -> Result<Next> {
        let replicate = |host: &str, port: &str| command(&["CLUSTER", "REPLICATE", "STANDALONE", host, port]);
        let limit = |it: &Member| WriteLimit::of(it.info());
        let (fence, lift) = (|it| limit(it).with(Fence::CutOver).command(), |it| limit(it).before_cut_over().command());
        let (server, message, commands) = match action {
            Action::Begin { first, primary } | Action::Repoint { first, primary } => {
                let (host, port) = order(&address(primary));
                let slots = (!first.has_slot_map()).then(|| command(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]));
                let commands = slots.into_iter().chain([replicate(&host, &port.to_string())]).collect();
                (first, format!("making {} follow {}", first.name, primary.name), commands)
            }
            Action::Fence(it) => (it, "making the group refuse writes".to_owned(), vec![command(&fence(it))]),
            Action::Lift(it, _) => (it, "letting the group take writes again".to_owned(), vec![command(&lift(it))]),
            // It repeats the fence, which another run may have lifted.
            Action::Dissolve(it) => {
                let words = [&fence(it)[..], &["group", ""].map(str::to_owned)].concat();
                (it, "dissolving the group".to_owned(), vec![command(&words)])
            }
            Action::Promote(it) => (it, format!("promoting {}", it.name), vec![replicate("NO", "ONE")]),
            Action::Open(it) => (it, "letting the cluster take writes".to_owned(), vec![command(&lift(it))]),
            Action::Join(why) => return Ok(self.join(network)?.map_or(Next::Wait(why), Next::Step)),
            Action::Repair => {
                return Ok(match block_on(apply::read(network, self.layout)).next(self.request.may_remove) {
                    Next::Step(step) => Next::Step(step),
                    Next::Wait(why) | Next::Blocked(_, why) => Next::Wait(why),
                    Next::Done => Next::Wait("the first shard has no primary yet".to_owned()),
                });
            }
            Action::Ready | Action::Balance => return Ok(Next::Done),
            Action::Wait(why) => return Ok(Next::Wait(why)),
            Action::Blocked(why) => return Err(failure(&why)),
        };
        let commands = commands.into_iter().map(|it| (server.name.clone(), it)).collect();
        Ok(Next::Step(Step { kind: Kind::Replicating, message, commands }))
    }

    /// The planner's step before the promotion, when it may only add and replace nodes.
    fn join(&self, network: &mut Connections) -> Result<Option<Step>> {
        let survey = block_on(apply::read(network, self.layout));
        let (cluster, rules) = (survey.cluster(), [planner::meet, planner::forget, planner::replicate]);
        let joining = || survey.set_host_names().or_else(|| rules.iter().find_map(|rule| rule(&cluster)));
        match survey.refusal(self.request.may_remove).or_else(joining) {
            Some(Next::Step(step)) => Ok(Some(step)),
            Some(Next::Blocked(..)) => self.check_layout(network).map(|()| None),
            _ => Ok(None),
        }
    }
}

fn address(server: &Member) -> Address {
    Address::parse(&server.name).expect("a name is made from a TCP address")
}

fn failure(message: &str) -> Error {
    Error::Check(shown(message))
}
