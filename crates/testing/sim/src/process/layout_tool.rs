//! One run of `rubellite cluster --apply`: the real survey, input rules and planner, over simulated connections.
//!
//! The real tool talks to all nodes at once. This one does so in random order, so that a crash can follow any subset of a step.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use cluster_admin::apply::{self, Network, Pacer};
use cluster_admin::execute::Refusal;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{Cause, Command, Kind, Next};
use resp::Value;

use super::script::Hand;
use super::server::{PORT, address, pid_of};
use crate::random::Random;
use crate::world::{Micros, Pid};

const TIMEOUT: Micros = 500_000;
/// The pause after a step, and after a pass without one.
const INTERVALS: (Micros, Micros) = (100_000, 400_000);
/// As in the real tool, a blocker counts only if this many passes in a row find one.
const CONFIRMATIONS: usize = 10;
/// Of a thousand steps, it crashes in so many.
const CRASHES_PER_MILLE: u64 = 200;

/// How a run has ended.
pub enum Exit {
    /// With exit code 0.
    Done,
    /// With this message.
    Blocked(String),
    /// In the middle of a step, or just after it.
    Crashed,
}

/// What a run has done so far.
#[derive(Default)]
pub struct Output {
    /// The step that it has just begun, and its recipients.
    pub step: Option<(Kind, Vec<Pid>)>,
    /// What it last did or waited for.
    pub state: String,
    /// `None` while it runs.
    pub exit: Option<Exit>,
}

/// The arguments of a run.
pub struct LayoutTool {
    /// The nodes of each shard.
    pub lines: Vec<Vec<Pid>>,
    /// `--remove`.
    pub may_remove: bool,
    /// Its random numbers.
    pub random: Random,
    /// Where it reports.
    pub output: Rc<RefCell<Output>>,
}

impl LayoutTool {
    /// Its script.
    pub async fn run(mut self, hand: Hand) {
        let line = |line: &Vec<Pid>| line.iter().map(|pid| format!("{}:{PORT} ", address(*pid))).collect::<String>();
        let text = Vec::from_iter(self.lines.iter().map(line)).join("\n");
        let layout = Layout::parse(text.as_bytes()).expect("it is valid");
        let mut network = Connections { hand: hand.clone(), random: self.random.fork(), commands_left: usize::MAX };
        let (mut pacer, mut blocked) = (Pacer::default(), 0);
        let exit = loop {
            let next = apply::read(&mut network, &layout).await.next(self.may_remove);
            blocked = if matches!(next, Next::Blocked(..)) { blocked + 1 } else { 0 };
            match next {
                Next::Step(step) if pacer.admits(&step, Duration::from_micros(hand.now())) => {
                    let recipients = Vec::from_iter(step.commands.iter().filter_map(|(name, _)| node_at(name)));
                    self.report(&hand, format!("{}, on {recipients:?}", step.message));
                    self.output.borrow_mut().step = Some((step.kind, recipients));
                    let crashes = self.random.chance(CRASHES_PER_MILLE);
                    if crashes {
                        network.commands_left = self.random.between(1, step.commands.len() as u64) as usize;
                    }
                    if let Err(error) = apply::send(&mut network, &step).await {
                        self.report(&hand, format!("{}: {error}", step.message));
                    }
                    if crashes {
                        break Exit::Crashed;
                    }
                    hand.sleep(INTERVALS.0).await;
                    continue;
                }
                Next::Step(_) => {}
                Next::Wait(state) | Next::Blocked(Cause::StepFailed, state) => self.report(&hand, state),
                Next::Blocked(..) if blocked < CONFIRMATIONS => {
                    hand.sleep(INTERVALS.0).await;
                    continue;
                }
                Next::Blocked(_, message) => {
                    self.report(&hand, format!("stopped: {message}"));
                    break Exit::Blocked(message);
                }
                Next::Done => break Exit::Done,
            }
            hand.sleep(INTERVALS.1).await;
        };
        self.output.borrow_mut().exit = Some(exit);
    }

    fn report(&self, hand: &Hand, state: String) {
        hand.note(state.clone());
        self.output.borrow_mut().state = state;
    }
}

fn node_at(address: &str) -> Option<Pid> {
    pid_of(address.parse::<SocketAddr>().ok()?.ip())
}

struct Connections {
    hand: Hand,
    random: Random,
    /// Until the crash.
    commands_left: usize,
}

impl Network for Connections {
    async fn exchange(&mut self, requests: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>> {
        let mut results = vec![Err(Refusal::Lost("no reply".to_owned())); requests.len()];
        let mut pending = Vec::from_iter(0..requests.len());
        while !pending.is_empty() && self.commands_left > 0 {
            let at = pending.swap_remove(self.random.below(pending.len() as u64) as usize);
            let (name, commands) = &requests[at];
            let sent = &commands[..commands.len().min(self.commands_left)];
            self.commands_left -= sent.len();
            if let Some(pid) = node_at(name)
                && let Ok((replies, _)) = self.hand.calls(pid, sent, TIMEOUT).await
                && replies.len() == commands.len()
            {
                results[at] = Ok(replies);
            }
        }
        results
    }
}
