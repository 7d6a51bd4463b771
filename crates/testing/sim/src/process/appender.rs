//! A client whose operations go into the [`History`]: it appends to lists and reads them, and never sends `WAIT`.
//!
//! It asks no Sentinel. It stays with a server for as long as that one answers, and tries any other then, so deposed primaries
//! always have clients.

use std::cell::RefCell;
use std::rc::Rc;

use resp::Value;

use super::script::Hand;
use super::server::pid_of;
use crate::history::History;
use crate::random::Random;
use crate::world::{Micros, Pid};

/// How long it waits for a reply, at least and at most.
const PATIENCE: (Micros, Micros) = (300_000, 3_000_000);
/// How long it waits after an error.
const PAUSE: Micros = 40_000;

/// What the clients and the universe share.
#[derive(Default)]
pub struct Record {
    /// The operations.
    pub history: History,
    /// No further operation begins.
    pub quiet: bool,
}

/// The name of the list with this hash tag.
pub fn list_key(tag: &str) -> String {
    format!("{{{tag}}}:list")
}

/// The name of the queue with this hash tag.
pub fn queue_key(tag: &str) -> String {
    format!("{{{tag}}}:queue")
}

/// One client.
pub struct Appender {
    /// Its number. Client 1 only reads, so that it is never waiting for a write when a stale read is possible.
    pub number: usize,
    /// The servers.
    pub servers: Vec<Pid>,
    /// The hash tags of the lists.
    pub tags: Vec<String>,
    /// Whether it uses queues too.
    pub has_queues: bool,
    /// The mean time between operations.
    pub think: Micros,
    /// Its random numbers.
    pub random: Random,
    /// Where its operations go.
    pub record: Rc<RefCell<Record>>,
}

/// Why an operation has no result.
enum Failure {
    Silence,
    Error(String),
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn length(value: &Value) -> usize {
    value.as_int().and_then(|n| usize::try_from(n).ok()).unwrap_or_else(|| panic!("{value:?} is not a length"))
}

/// The strings of an array reply.
pub fn strings(value: &Value) -> Vec<String> {
    value.as_array().unwrap_or_default().iter().filter_map(|it| Some(it.as_str()?.to_owned())).collect()
}

impl Appender {
    /// Its script.
    pub async fn work(mut self, hand: Hand) {
        let mut targets = vec![self.servers[0]; self.tags.len()];
        let (mut asking, mut list) = (None, 0);
        for serial in 0u64.. {
            if asking.is_none() {
                hand.sleep(self.random.between(1, 2 * self.think)).await;
                list = self.random.below(self.tags.len() as u64) as usize;
            }
            if self.record.borrow().quiet {
                return;
            }
            let (to, is_asking) = (asking.unwrap_or(targets[list]), asking.take().is_some());
            let text = match self.operate(&hand, to, list, is_asking, serial).await {
                Ok(()) => continue,
                Err(Failure::Silence) if self.random.chance(400) => continue,
                Err(Failure::Silence) => String::new(),
                Err(Failure::Error(text)) => text,
            };
            let address = text.rsplit(' ').next().and_then(|place| place.rsplit_once(':'));
            match address.and_then(|(ip, _)| ip.parse().ok()).and_then(pid_of) {
                Some(other) if text.starts_with("ASK") => asking = Some(other),
                Some(other) => targets[list] = other,
                None => {
                    targets[list] = *self.random.pick(&self.servers);
                    hand.sleep(PAUSE).await;
                }
            }
        }
    }

    async fn operate(
        &mut self,
        hand: &Hand,
        to: Pid,
        list: usize,
        is_asking: bool,
        serial: u64,
    ) -> Result<(), Failure> {
        let (key, queue) = (list_key(&self.tags[list]), queue_key(&self.tags[list]));
        let values = Vec::from_fn(3, |n| format!("{}.{serial}.{n}", self.number));
        let push = |n: usize| words(&["RPUSH", &key, &values[n]]);
        let (multi, exec, llen) = (words(&["MULTI"]), words(&["EXEC"]), words(&["LLEN", &key]));
        let kind = if self.number == 1 { self.random.below(2) } else { self.random.below(10) };
        let (commands, appends) = match kind {
            0 => (vec![llen], 0),
            1 => (vec![multi, llen, words(&["LRANGE", &key, "-3", "-1"]), exec], 0),
            2 => (vec![multi, push(0), exec], 1),
            3 => (vec![words(&["EVAL", "return redis.call('RPUSH', KEYS[1], ARGV[1])", "1", &key, &values[0]])], 1),
            4 if !is_asking => (vec![push(0), push(1), push(2)], 3),
            5 if self.has_queues => (vec![words(&["RPUSH", &queue, &values[0]])], 0),
            6 if self.has_queues => (vec![words(&["BLPOP", &queue, "0.1"])], 0),
            _ => (vec![push(0)], 1),
        };
        let call = {
            let history = &mut self.record.borrow_mut().history;
            values[..appends].iter().fold(history.begin(list), |_, value| history.begin_append(list, value, hand.now()))
        };
        // With this capability a replica redirects reads too.
        let first = if is_asking { words(&["ASKING"]) } else { words(&["CLIENT", "CAPA", "redirect"]) };
        let patience = self.random.between(PATIENCE.0, PATIENCE.1);
        let answer = hand.calls(to, &[vec![first], commands].concat(), patience).await;
        let replies = &answer.map_err(|_| Failure::Silence)?.0[1..];
        let (history, now) = (&mut self.record.borrow_mut().history, hand.now());
        let results = match replies {
            [.., Value::Array(results)] if matches!(kind, 1 | 2) => &results[..],
            [.., last] if matches!(kind, 1 | 2) => std::slice::from_ref(last),
            _ => replies,
        };
        for (value, result) in values[..appends].iter().zip(results) {
            match result.as_error() {
                Some(_) => history.refused(value),
                None => history.appended(call, value, length(result), now),
            }
        }
        if let Some(error) = replies.iter().find_map(Value::as_error) {
            return Err(Failure::Error(String::from_utf8_lossy(error).into_owned()));
        }
        match (kind, results) {
            (0, [llen]) => history.read(call, length(llen), &[], now),
            (1, [llen, tail]) => history.read(call, length(llen), &strings(tail), now),
            (6, [popped]) if self.has_queues => {
                strings(popped).iter().skip(1).for_each(|value| history.delivered(value))
            }
            _ => {}
        }
        Ok(())
    }
}
