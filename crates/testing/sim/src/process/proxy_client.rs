//! A client of the proxy. It appends consecutive numbers to its own lists, in overlapping pipelines, and checks every list
//! that it reads. A violation is a panic, which ends the universe.
//!
//! Every second client has a timeout, as libraries do: it then disconnects, and repeats its appends on a new connection.
//! Each attempt has its own number, so that one which was given up can be recognised on its way to a server.

use std::collections::{BTreeSet, VecDeque};

use resp::{Decoder, Value, encode};

use crate::random::Random;
use crate::world::Micros;

/// It sends no pipeline while it waits for this many replies.
const MOST_OUTSTANDING: usize = 24;
/// Requests that the proxy has retried for this long are waiting for a failover.
const HELD: Micros = 400_000;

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
    /// Their outcome is unknown, or they were given up. They may arrive late, but only once.
    unknown: BTreeSet<i64>,
    /// The proxy has not sent these to any server.
    unsent: BTreeSet<i64>,
    /// Their client left while the proxy held them.
    abandoned: BTreeSet<i64>,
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
    timeout: Option<Micros>,
    /// Since when it has waited for a reply.
    waits_since: Micros,
    /// The first and the last time since then at which the proxy was retrying its requests.
    held: Option<(Micros, Micros)>,
    /// The lists of the appends that it has to repeat.
    retries: Vec<usize>,
    random: Random,
    /// Only planned changes happen, so no request may fail and no acknowledged write may be lost.
    is_strict: bool,
    /// It only reads, until it has checked every list.
    is_quiet: bool,
}

impl ProxyClient {
    /// Client `number`, with one list for each hash tag.
    pub fn new(number: usize, tags: &[String], think: Micros, is_strict: bool, mut random: Random) -> Self {
        let lists =
            tags.iter().map(|tag| List { key: format!("{{{tag}}}:appends:{number}"), ..List::default() }).collect();
        let (expected, input, decoder) = Default::default();
        let timeout = (number % 2 == 1).then(|| random.between(500_000, 1_200_000));
        ProxyClient {
            timeout,
            waits_since: 0,
            held: None,
            retries: Vec::new(),
            lists,
            expected,
            input,
            decoder,
            next_at: 0,
            think,
            random,
            is_strict,
            is_quiet: false,
        }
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

    /// When it acts next.
    pub fn deadline(&self) -> Micros {
        self.sends_at().min(self.gives_up_at())
    }

    fn gives_up_at(&self) -> Micros {
        self.timeout.filter(|_| !self.expected.is_empty()).map_or(Micros::MAX, |timeout| self.waits_since + timeout)
    }

    /// The proxy is retrying its requests.
    pub fn note_held(&mut self, now: Micros) {
        // Before the first write, the proxy may be waiting for its first topology instead.
        if self.acknowledged() > 0 {
            self.held.get_or_insert((now, now)).1 = now;
        }
    }

    /// The proxy has a reply for it, which may wait for the rest of the pipeline. The failover is over for this client.
    pub fn note_answered(&mut self) {
        self.held = None;
    }

    /// Returns whether it has timed out and needs a new connection.
    pub fn give_up(&mut self, now: Micros) -> bool {
        if now < self.gives_up_at() {
            return false;
        }
        let was_held = self.held.take().is_some_and(|(first, last)| last >= first + HELD);
        for expected in self.expected.drain(..) {
            if let Expected::Append(index, number) = expected {
                self.lists[index].unknown.insert(number);
                self.lists[index].abandoned.extend(was_held.then_some(number));
                self.retries.push(index);
            }
        }
        (self.input, self.decoder, self.next_at) = (Vec::new(), Decoder::default(), now);
        true
    }

    /// The proxy is sending this request to a server.
    pub fn forwarded(&mut self, request: &Value) {
        if let Some([_, key, number]) = request.as_array()
            && let Some(list) = self.lists.iter_mut().find(|list| key.as_str() == Some(&list.key))
            && let Some(number) = number.as_int().filter(|number| list.unsent.remove(number))
        {
            assert!(
                !list.abandoned.contains(&number),
                "a held write was first sent after its client had left: {number} for {}",
                list.key
            );
        }
    }

    fn sends_at(&self) -> Micros {
        if self.is_done() || self.expected.len() >= MOST_OUTSTANDING { Micros::MAX } else { self.next_at }
    }

    /// The next requests, if they are due.
    pub fn pipeline(&mut self, now: Micros) -> Option<Vec<u8>> {
        if now < self.sends_at() {
            return None;
        }
        self.next_at = now + self.random.between(1, 2 * self.think);
        if self.expected.is_empty() {
            self.waits_since = now;
        }
        let mut bytes = Vec::new();
        for _ in 0..self.random.between(1, 6) {
            let retry = self.retries.pop();
            let index = retry.unwrap_or_else(|| self.random.below(self.lists.len() as u64) as usize);
            let list = &mut self.lists[index];
            if self.is_quiet || (retry.is_none() && self.random.chance(100)) {
                encode::command(&mut bytes, &["LRANGE", &list.key, "0", "-1"]);
                self.expected.push_back(Expected::Read(index));
                continue;
            }
            list.last += 1;
            list.unsent.insert(list.last);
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
    pub fn received(&mut self, bytes: &[u8], now: Micros) {
        self.input.extend_from_slice(bytes);
        loop {
            let (used, reply) = self.decoder.decode(&self.input).expect("the proxy sends RESP");
            self.input.drain(..used);
            let Some(reply) = reply else { return };
            let expected = self.expected.pop_front().expect("the proxy sends no reply without a request");
            (self.waits_since, self.held) = (now, None);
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
