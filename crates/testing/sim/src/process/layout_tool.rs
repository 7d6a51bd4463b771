//! One run of `rubellite cluster --apply`: the real loop, survey, input rules and planner, over simulated connections.
//!
//! The real tool talks to all nodes at once. This one does so in random order, so that a crash can follow any subset of a step.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use cluster_admin::apply::{self, Host, Network};
use cluster_admin::execute::Refusal;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{Command, Kind, Step};
use resp::Value;

use super::script::Hand;
use super::server::{PORT, address, pid_of};
use crate::random::Random;
use crate::world::{Micros, Pid};

const TIMEOUT: Micros = 500_000;
/// The default of `--within`.
const WITHIN: Duration = Duration::from_secs(300);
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
    pub async fn run(self, hand: Hand) {
        let line = |line: &Vec<Pid>| line.iter().map(|pid| format!("{}:{PORT} ", address(*pid))).collect::<String>();
        let text = Vec::from_iter(self.lines.iter().map(line)).join("\n");
        let layout = Layout::parse(text.as_bytes()).expect("it is valid");
        let mut host = Connections { hand, random: self.random, output: self.output, commands_left: None };
        let exit = match apply::converge(&mut host, &layout, WITHIN, |survey| survey.next(self.may_remove)).await {
            Ok(_) => Exit::Done,
            Err(stop) => {
                host.report(&format!("stopped: {stop}"));
                Exit::Blocked(stop.to_string())
            }
        };
        host.output.borrow_mut().exit = Some(exit);
    }
}

fn node_at(address: &str) -> Option<Pid> {
    pid_of(address.parse::<SocketAddr>().ok()?.ip())
}

struct Connections {
    hand: Hand,
    random: Random,
    output: Rc<RefCell<Output>>,
    /// Until the crash, if it is due in this step.
    commands_left: Option<usize>,
}

impl Host for Connections {
    fn now(&self) -> Duration {
        Duration::from_micros(self.hand.now())
    }

    async fn sleep(&mut self, duration: Duration) {
        self.hand.sleep(duration.as_micros() as Micros).await;
    }

    fn begin(&mut self, step: &Step) {
        let recipients = Vec::from_iter(step.commands.iter().filter_map(|(name, _)| node_at(name)));
        self.report(&format!("{}, on {recipients:?}", step.message));
        self.output.borrow_mut().step = Some((step.kind, recipients));
        if self.random.chance(CRASHES_PER_MILLE) {
            self.commands_left = Some(self.random.between(1, step.commands.len() as u64) as usize);
        }
    }

    fn report(&mut self, state: &str) {
        self.hand.note(state.to_owned());
        state.clone_into(&mut self.output.borrow_mut().state);
    }
}

impl Network for Connections {
    async fn exchange(&mut self, requests: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>> {
        let mut results = vec![Err(Refusal::Lost("no reply".to_owned())); requests.len()];
        let mut pending = Vec::from_iter(0..requests.len());
        let mut left = self.commands_left.unwrap_or(usize::MAX);
        while !pending.is_empty() && left > 0 {
            let at = pending.swap_remove(self.random.below(pending.len() as u64) as usize);
            let (name, commands) = &requests[at];
            let sent = &commands[..commands.len().min(left)];
            left -= sent.len();
            if let Some(pid) = node_at(name)
                && let Ok((replies, _)) = self.hand.calls(pid, sent, TIMEOUT).await
                && replies.len() == commands.len()
            {
                results[at] = Ok(replies);
            }
        }
        if self.commands_left.is_some() {
            self.output.borrow_mut().exit = Some(Exit::Crashed);
            // The next run replaces this process.
            loop {
                self.hand.sleep(TIMEOUT).await;
            }
        }
        results
    }
}
