//! A client of the proxy. It appends consecutive numbers to its own lists, in overlapping pipelines, and checks every list
//! that it reads. A violation is a panic, which ends the universe.

use std::collections::{BTreeSet, VecDeque};

use resp::{Decoder, Value, encode};

use crate::random::Random;
use crate::world::Micros;

/// It sends no pipeline while it waits for this many replies.
const MOST_OUTSTANDING: usize = 24;

enum Expected {
    /// The reply to the append of a number to a list.
    Append(usize, i64),
    /// The contents of a list.
    Read(usize),
    /// `OK` or `QUEUED`.
    Status,
}

#[derive(Default)]
struct List {
    key: String,
    last: i64,
    acknowledged: BTreeSet<i64>,
    /// The proxy said that their outcome is unknown. They may arrive late, but only once.
    unknown: BTreeSet<i64>,
    /// It has been read since the client became quiet.
    is_checked: bool,
}

/// See the head of this file.
pub struct ProxyClient {
    lists: Vec<List>,
    expected: VecDeque<Expected>,
    input: Vec<u8>,
    decoder: Decoder,
    next_at: Micros,
    think: Micros,
    random: Random,
    /// Only planned changes happen, so no request may fail and no acknowledged write may be lost.
    is_strict: bool,
    /// It only reads, until it has checked every list.
    is_quiet: bool,
}

impl ProxyClient {
    /// Client `number`, with one list for each hash tag.
    pub fn new(number: usize, tags: &[String], think: Micros, is_strict: bool, random: Random) -> Self {
        let lists =
            tags.iter().map(|tag| List { key: format!("{{{tag}}}:appends:{number}"), ..List::default() }).collect();
        let (expected, input, decoder) = Default::default();
        ProxyClient { lists, expected, input, decoder, next_at: 0, think, random, is_strict, is_quiet: false }
    }

    /// Stops writing, and reads every list once more.
    pub fn quieten(&mut self) {
        self.is_quiet = true;
        self.lists.iter_mut().for_each(|list| list.is_checked = false);
    }

    /// Whether it is quiet and has checked all lists.
    pub fn is_done(&self) -> bool {
        self.is_quiet && self.lists.iter().all(|list| list.is_checked)
    }

    /// How many of its writes were acknowledged.
    pub fn acknowledged(&self) -> usize {
        self.lists.iter().map(|list| list.acknowledged.len()).sum()
    }

    /// When it sends its next pipeline.
    pub fn deadline(&self) -> Micros {
        if self.is_done() || self.expected.len() >= MOST_OUTSTANDING { Micros::MAX } else { self.next_at }
    }

    /// The next requests, if they are due.
    pub fn pipeline(&mut self, now: Micros) -> Option<Vec<u8>> {
        if now < self.deadline() {
            return None;
        }
        self.next_at = now + self.random.between(1, 2 * self.think);
        let mut bytes = Vec::new();
        for _ in 0..self.random.between(1, 6) {
            let index = self.random.below(self.lists.len() as u64) as usize;
            let list = &mut self.lists[index];
            if self.is_quiet || self.random.chance(100) {
                encode::command(&mut bytes, &["LRANGE", &list.key, "0", "-1"]);
                self.expected.push_back(Expected::Read(index));
                continue;
            }
            list.last += 1;
            let append = ["RPUSH", &list.key, &list.last.to_string()];
            if self.random.chance(150) {
                [&["MULTI"][..], &append, &["EXEC"]].iter().for_each(|words| encode::command(&mut bytes, words));
                self.expected.extend([Expected::Status, Expected::Status]);
            } else {
                encode::command(&mut bytes, &append);
            }
            self.expected.push_back(Expected::Append(index, list.last));
        }
        Some(bytes)
    }

    /// The proxy has sent replies.
    pub fn received(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
        loop {
            let (used, reply) = self.decoder.decode(&self.input).expect("the proxy sends RESP");
            self.input.drain(..used);
            let Some(reply) = reply else { return };
            let expected = self.expected.pop_front().expect("the proxy sends no reply without a request");
            self.judge(&expected, &reply);
        }
    }

    fn judge(&mut self, expected: &Expected, reply: &Value) {
        if let Some(error) = reply.as_error().map(String::from_utf8_lossy) {
            assert!(!self.is_strict, "a planned change caused the error {error}");
            assert!(!error.starts_with("MOVED") && !error.starts_with("ASK"), "a client received {error}");
            if let Expected::Append(index, number) = *expected
                && error.contains("outcome is unknown")
            {
                self.lists[index].unknown.insert(number);
            }
            return;
        }
        match *expected {
            Expected::Status => assert!(matches!(reply, Value::Simple(_)), "{reply:?} is not a status"),
            Expected::Append(index, number) => drop(self.lists[index].acknowledged.insert(number)),
            Expected::Read(index) => {
                let numbers =
                    reply.as_array().and_then(|items| items.iter().map(Value::as_int).collect::<Option<Vec<_>>>());
                self.lists[index].check(&numbers.unwrap_or_else(|| panic!("{reply:?} is not a list")), self.is_strict);
            }
        }
    }
}

impl List {
    /// All earlier appends have been answered by now, and no later one may be visible.
    fn check(&mut self, numbers: &[i64], is_strict: bool) {
        let key = &self.key;
        let distinct: BTreeSet<i64> = numbers.iter().copied().collect();
        assert_eq!(distinct.len(), numbers.len(), "a write was applied twice: {key} is {numbers:?}");
        let certain: Vec<i64> = numbers.iter().copied().filter(|number| !self.unknown.contains(number)).collect();
        assert!(certain.is_sorted(), "writes were reordered: {key} is {numbers:?}");
        let stray = certain.iter().find(|number| !self.acknowledged.contains(number));
        assert_eq!(stray, None, "{key} has a write that was refused, or sent after the read");
        let lost = self.acknowledged.difference(&distinct).next().filter(|_| is_strict);
        assert_eq!(lost, None, "{key} lacks an acknowledged write");
        self.is_checked = true;
    }
}
