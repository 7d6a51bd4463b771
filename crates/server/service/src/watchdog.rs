//! The watchdog (`watchdog-period`): notices that the server makes no progress, and describes every thread and lock queue.
//!
//! There are two kinds of stall. A thread can stay in one piece of work: a slow command, a disk that does not answer. Or all
//! threads are idle while parked requests wait for a lock that is never granted. The watchdog therefore samples a counter of each
//! thread and the head of each lock queue. It reports a stall once, and again only after there has been progress.
//!
//! It runs on a thread of its own, takes no shard and does not enter the gate.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use command::registry::RowId;
use engine::id::{ExecutorId, ShardId};
use node::handle::EXECUTOR_TICKETS;
use node::server::Server;

/// What can stall.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Subject {
    Executor(usize),
    GlobalLock,
    Shard(u16),
}

/// A subject that is busy or has waiters, since its counter last changed.
struct Sample {
    counter: u64,
    since_ms: u64,
    is_reported: bool,
}

/// A stall that has just reached the period.
#[derive(Debug)]
pub struct Stall {
    /// The report, line by line.
    pub lines: Vec<String>,
    /// Executors that are stuck in one piece of work: their stack traces are worth logging.
    pub stuck: Vec<usize>,
}

/// The samples of the previous look.
#[derive(Default)]
pub struct Watchdog {
    samples: BTreeMap<Subject, Sample>,
}

impl Watchdog {
    /// Samples the server. Called several times in each period.
    pub fn look(&mut self, server: &Server, period_ms: u64) -> Option<Stall> {
        let now_ms = server.engine.clock().nanos() / 1_000_000;
        let mut previous = std::mem::take(&mut self.samples);
        let mut is_new = false;
        for (subject, counter) in counters(server) {
            let unchanged = previous.remove(&subject).filter(|sample| sample.counter == counter);
            let mut sample = unchanged.unwrap_or(Sample { counter, since_ms: now_ms, is_reported: false });
            if now_ms - sample.since_ms >= period_ms {
                is_new |= !std::mem::replace(&mut sample.is_reported, true);
            }
            self.samples.insert(subject, sample);
        }
        is_new.then(|| self.report(server, now_ms))
    }

    fn report(&self, server: &Server, now_ms: u64) -> Stall {
        let gate = server.engine.gate.state();
        let age = |subject| self.samples.get(&subject).map_or(0, |sample: &Sample| now_ms - sample.since_ms);
        let mut lines = Vec::new();
        for (index, activity) in server.life.activity.iter().enumerate() {
            let is_entered = gate.entered.contains(&ExecutorId(index as u16));
            let state = match activity.work() {
                None if is_entered => "running".to_owned(),
                None => "idle".to_owned(),
                Some(0) => format!("in one task for {} ms", age(Subject::Executor(index))),
                Some(client) => format!("serving {} for {} ms", owner(server, client), age(Subject::Executor(index))),
            };
            let locks = if is_entered { ", blocking the global lock" } else { "" };
            lines.push(format!("{}: {state}{locks}", executor_name(server, index)));
        }
        let owners =
            |tickets: &[u64]| tickets.iter().take(8).map(|id| owner(server, *id)).collect::<Vec<_>>().join(", ");
        lines.push(format!(
            "global lock: {}, last granted {} ms ago; {} waiting for it [{}]; {} admitted before it [{}]; {} parked behind it",
            if gate.global_runs { "held" } else { "free" },
            age(Subject::GlobalLock),
            gate.wishes.len(),
            owners(&gate.wishes),
            gate.passes.len(),
            owners(&gate.passes),
            gate.parked,
        ));
        for subject in self.samples.keys() {
            if let Subject::Shard(id) = *subject
                && let Some((head, _)) = server.engine.shards.head(ShardId(id))
            {
                let (waiting, first) = (server.engine.shards.waiting(ShardId(id)), owner(server, head));
                lines.push(format!("shard {id}: {waiting} waiting, first {first} for {} ms", age(*subject)));
            }
        }
        let stuck = self.samples.iter().filter_map(|(subject, sample)| match subject {
            Subject::Executor(index) if sample.is_reported => Some(*index),
            _ => None,
        });
        Stall { lines, stuck: stuck.collect() }
    }
}

/// Each subject that is busy or has waiters, with a number that changes when it makes progress.
fn counters(server: &Server) -> Vec<(Subject, u64)> {
    let mut counters = Vec::new();
    for (index, activity) in server.life.activity.iter().enumerate() {
        if activity.work().is_some() {
            counters.push((Subject::Executor(index), activity.steps()));
        }
    }
    let gate = server.engine.gate.state();
    if !gate.wishes.is_empty() || gate.parked > 0 {
        counters.push((Subject::GlobalLock, gate.settled));
    }
    for id in 0..server.engine.shards.count() as u16 {
        let head = server.engine.shards.head(ShardId(id));
        counters.extend(head.map(|(_, removed)| (Subject::Shard(id), u64::from(removed))));
    }
    counters
}

fn executor_name(server: &Server, index: usize) -> String {
    match index.checked_sub(server.clients.mailboxes.len()) {
        None => format!("I/O thread {index}"),
        Some(background) => ["control thread", "expiry", "replication link", "snapshot thread"]
            .get(background)
            .unwrap_or(&"thread")
            .to_string(),
    }
}

/// Whose ticket this is. Arguments are left out: they may be secret.
fn owner(server: &Server, ticket: u64) -> String {
    if ticket >= EXECUTOR_TICKETS {
        return "a background task".to_owned();
    }
    let command = server.clients.connected.get(ticket).and_then(|info| {
        let row = info.last_command.load(Ordering::Relaxed) as usize;
        (row < server.registry.id_count()).then(|| server.registry.row(RowId(row as u16)).fullname)
    });
    format!("client id={ticket} cmd={}", command.unwrap_or("NULL"))
}

#[cfg(test)]
mod tests {
    use engine::lease::Taken;

    use super::*;
    use crate::testing::Node;
    use node::run::{Executor, OwnTask};

    #[test]
    fn a_thread_that_stays_in_one_command_is_reported_once() {
        let mut node = Node::with_threads("", 2, 4);
        let client = node.connect();
        node.say(client, "GET k");
        let mut watchdog = Watchdog::default();
        let working = node.server.life.activity[1].begin(client.id);
        assert!(watchdog.look(node.server, 100).is_none());
        node.pass_idle(99);
        assert!(watchdog.look(node.server, 100).is_none());
        node.pass_idle(1);
        let stall = watchdog.look(node.server, 100).expect("the period is over");
        assert_eq!(stall.stuck, [1]);
        assert_eq!(stall.lines[..2], ["I/O thread 0: idle", "I/O thread 1: serving client id=1 cmd=get for 100 ms"]);
        node.pass_idle(500);
        assert!(watchdog.look(node.server, 100).is_none(), "it is the same stall");
        drop(working);
        node.pass_idle(500);
        assert!(watchdog.look(node.server, 100).is_none(), "an idle server has not stalled");
    }

    #[test]
    fn requests_that_stay_parked_are_reported_although_all_threads_are_idle() {
        let mut node = Node::with_threads("", 2, 4);
        let (flusher, reader) = (node.connect(), node.connect());
        let mut other = Executor::new(node.server, crate::commands::table(), 2);
        assert_eq!(other.lease.enter(&mut other.new_attempt(OwnTask::InPassing)), Taken::Yes);
        assert_eq!(node.say(flusher, "FLUSHALL") + &node.say(reader, "GET k"), "");
        let mut watchdog = Watchdog::default();
        assert!(watchdog.look(node.server, 100).is_none());
        node.pass_idle(100);
        let stall = watchdog.look(node.server, 100).expect("the period is over");
        assert_eq!(stall.lines[2], "control thread: running, blocking the global lock");
        assert!(stall.lines[3].contains("1 waiting for it [client id=1 cmd=flushall]"), "{stall:?}");
        assert!(stall.lines[3].ends_with("1 parked behind it") && stall.stuck.is_empty(), "{stall:?}");
    }
}
