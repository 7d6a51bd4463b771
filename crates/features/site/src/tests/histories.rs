//! Random histories of one key at three sites. Messages are split, delayed, reordered and repeated.
//!
//! The oracle keeps every write and increment, and which of them have reached each site. It has neither bases nor key
//! tombstones: a delete or overwrite cancels what has reached its site, and in the end all sites must show the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use resp::value::Value;

use super::node::{Node, Time};

const SITES: usize = 3;

#[derive(Clone, Debug)]
enum Op {
    /// `HSET` of the fields in this set of bits.
    Write(u8),
    /// `RENAME` of a new hash onto the key.
    Replace(u8),
    Remove(u8),
    Increment(u8),
    Delete,
    /// A command that the oracle does not follow.
    Other(&'static str),
    Wait,
    /// Encodes the changes for another site, or all cells, in one message or in one for each cell.
    Send {
        to: usize,
        is_full: bool,
        is_split: bool,
    },
    /// Merges one of the messages so far, perhaps again.
    Deliver(Index),
    /// Writes two fields, of which another site receives only the second for now. That site may then delete the key.
    Overtake {
        to: usize,
        field: u8,
        deletes: bool,
    },
    /// Sends and delivers all that another site lacks, and perhaps advances its vector.
    Flush {
        to: usize,
        has_cut: bool,
    },
    /// All sites catch up, and collect their tombstones.
    Settle,
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        4 => (1..16u8).prop_map(Op::Write),
        1 => (1..16u8).prop_map(Op::Replace),
        2 => (1..16u8).prop_map(Op::Remove),
        1 => (0..4u8).prop_map(Op::Increment),
        3 => Just(Op::Delete),
        4 => (1..SITES, prop::bool::weighted(0.2), prop::bool::weighted(0.3))
            .prop_map(|(to, is_full, is_split)| Op::Send { to, is_full, is_split }),
        5 => any::<Index>().prop_map(Op::Deliver),
        4 => (1..SITES, any::<bool>()).prop_map(|(to, has_cut)| Op::Flush { to, has_cut }),
        2 => (1..SITES, 0..3u8, any::<bool>()).prop_map(|(to, field, deletes)| Op::Overtake { to, field, deletes }),
        1 => Just(Op::Settle),
    ]
}

#[rustfmt::skip]
const OTHERS: &[&str] = &[
    "SET k v", "SADD k a b", "SADD k c", "SPOP k", "SUNIONSTORE k k", "ZADD k 1 a 2 b", "ZINCRBY k 1 a", "ZPOPMIN k",
    "RPUSH k a b", "LPOP k", "XADD k * f v", "XGROUP CREATE k g 0 MKSTREAM", "XREADGROUP GROUP g c NOACK STREAMS k >",
    "PEXPIRE k 5", "PEXPIRE k 100000000", "PEXPIRE k 0", "HPEXPIRE k 100000000 FIELDS 1 0", "HPEXPIRE k 0 FIELDS 2 0 1",
];

fn any_op() -> impl Strategy<Value = Op> {
    prop_oneof![12 => op(), 6 => prop::sample::select(OTHERS).prop_map(Op::Other), 1 => Just(Op::Wait)]
}

struct Entry {
    field: u8,
    value: i64,
    is_increment: bool,
    is_cancelled: bool,
}

struct Message {
    from: usize,
    to: usize,
    bytes: Vec<u8>,
    /// The entries that it tells of.
    entries: Vec<usize>,
    is_delivered: bool,
}

struct World {
    time: Arc<Time>,
    nodes: [Node; SITES],
    messages: Vec<Message>,
    /// In order of time.
    entries: Vec<Entry>,
    known: [BTreeSet<usize>; SITES],
}

fn fields(bits: u8) -> impl Iterator<Item = u8> {
    (0..4).filter(move |field| bits & 1 << field != 0)
}

impl World {
    fn after(steps: &[(usize, Op)]) -> Self {
        let time = Arc::default();
        let nodes = [1, 2, 3].map(|seed| Node::new(&time, seed));
        let mut world = World { time, nodes, messages: Vec::new(), entries: Vec::new(), known: Default::default() };
        steps.iter().for_each(|(site, op)| world.apply(*site, op));
        world.drain();
        world
    }

    fn cancel(&mut self, site: usize, bits: u8) {
        for at in &self.known[site] {
            self.entries[*at].is_cancelled |= bits & 1 << self.entries[*at].field != 0;
        }
    }

    fn add(&mut self, site: usize, field: u8, is_increment: bool) -> String {
        let value = self.entries.len() as i64 + 1;
        self.known[site].insert(self.entries.len());
        self.entries.push(Entry { field, value, is_increment, is_cancelled: false });
        format!(" {field} {value}")
    }

    fn apply(&mut self, site: usize, op: &Op) {
        match *op {
            Op::Write(bits) => {
                self.cancel(site, bits);
                let pairs: String = fields(bits).map(|field| self.add(site, field, false)).collect();
                self.nodes[site].say(&format!("HSET k{pairs}"));
            }
            Op::Replace(bits) => {
                self.cancel(site, u8::MAX);
                let pairs: String = fields(bits).map(|field| self.add(site, field, false)).collect();
                self.nodes[site].say(&format!("HSET new{pairs}"));
                self.nodes[site].say("RENAME new k");
            }
            Op::Remove(bits) => {
                self.cancel(site, bits);
                self.nodes[site].say(&format!("HDEL k{}", fields(bits).map(|it| format!(" {it}")).collect::<String>()));
            }
            Op::Increment(field) => {
                let pair = self.add(site, field, true);
                self.nodes[site].say(&format!("HINCRBY k{pair}"));
            }
            Op::Delete => {
                self.cancel(site, u8::MAX);
                self.nodes[site].say("DEL k");
            }
            Op::Other(line) => _ = self.nodes[site].say(line),
            Op::Wait => self.time.pass(1100),
            Op::Send { to, is_full, is_split } => self.send(site, (site + to) % SITES, is_full, is_split),
            Op::Deliver(_) if self.messages.is_empty() => {}
            // Most are recent.
            Op::Deliver(index) if site > 0 => {
                self.deliver(self.messages.len() - 1 - index.index(self.messages.len().min(4)))
            }
            Op::Deliver(index) => self.deliver(index.index(self.messages.len())),
            Op::Flush { to, has_cut } => _ = self.flush(site, (site + to) % SITES, has_cut),
            Op::Overtake { to, field, deletes } => {
                let to = (site + to) % SITES;
                for field in [field, field + 1] {
                    self.apply(site, &Op::Write(1 << field));
                    self.send(site, to, false, false);
                }
                self.messages.len().checked_sub(1).into_iter().for_each(|last| self.deliver(last));
                if deletes {
                    self.apply(to, &Op::Delete);
                }
            }
            Op::Settle => self.settle(),
        }
    }

    fn send(&mut self, from: usize, to: usize, is_full: bool, is_split: bool) {
        let (receiver, max_bytes) = (self.nodes[to].site.writer(), if is_split { 0 } else { usize::MAX });
        let node = &mut self.nodes[from];
        for (names, bytes) in if is_full { node.everything(max_bytes) } else { node.changes_for(receiver, max_bytes) } {
            let is_named = |at: &usize| names.iter().any(|name| name.get(1) == Some(&(b'0' + self.entries[*at].field)));
            let entries = self.known[from].iter().copied().filter(is_named).collect();
            self.messages.push(Message { from, to, bytes, entries, is_delivered: false });
        }
    }

    fn deliver(&mut self, at: usize) {
        let message = &mut self.messages[at];
        message.is_delivered = true;
        self.known[message.to].extend(&message.entries);
        self.nodes[message.to].merge(&message.bytes);
    }

    /// Returns whether there was a message.
    fn flush(&mut self, from: usize, to: usize, has_cut: bool) -> bool {
        self.send(from, to, false, false);
        let is_due = |it: &Message| (it.from, it.to) == (from, to) && !it.is_delivered;
        let due: Vec<_> = (0..self.messages.len()).filter(|at| is_due(&self.messages[*at])).collect();
        due.iter().for_each(|at| self.deliver(*at));
        if has_cut {
            self.nodes[to].note_cut(&self.nodes[from]);
        }
        !due.is_empty()
    }

    fn drain(&mut self) {
        for _ in 0..50 {
            let links = (0..SITES).flat_map(|from| (1..SITES).map(move |step| (from, (from + step) % SITES)));
            if links.filter(|(from, to)| self.flush(*from, *to, true)).count() == 0 {
                return;
            }
        }
        panic!("a change circulates for ever");
    }

    fn settle(&mut self) {
        self.drain();
        self.nodes.iter_mut().for_each(Node::settle);
    }

    fn expected(&self) -> BTreeMap<String, String> {
        let mut values = BTreeMap::<u8, (i64, i64)>::new();
        for entry in self.entries.iter().filter(|entry| !entry.is_cancelled) {
            let (latest, sum) = values.entry(entry.field).or_default();
            if entry.is_increment { *sum += entry.value } else { *latest = entry.value }
        }
        values.into_iter().map(|(field, (latest, sum))| (field.to_string(), (latest + sum).to_string())).collect()
    }
}

fn text(value: &Value) -> String {
    String::from_utf8_lossy(value.as_bytes().unwrap_or_default()).into_owned()
}

fn hash_at(node: &mut Node) -> BTreeMap<String, String> {
    let reply = node.say("HGETALL k");
    reply.as_array().unwrap_or_default().chunks(2).map(|pair| (text(&pair[0]), text(&pair[1]))).collect()
}

fn shown_at(node: &mut Node) -> String {
    let set: BTreeSet<_> = node.say("SMEMBERS k").as_array().unwrap_or_default().iter().map(text).collect();
    let reads = ["GET k", "ZRANGE k 0 -1 WITHSCORES", "LRANGE k 0 -1", "XRANGE k - +", "PEXPIRETIME k", "TYPE k"];
    format!("{:?} {set:?} {:?}", hash_at(node), reads.map(|line| node.say(line)))
}

proptest! {
    #[test]
    fn a_hash_agrees_with_the_oracle(steps in prop::collection::vec((0..SITES, op()), 1..40)) {
        let mut world = World::after(&steps);
        let expected = world.expected();
        for node in &mut world.nodes {
            prop_assert_eq!(&hash_at(node), &expected);
        }
        (0..3).for_each(|_| world.settle());
        for node in &mut world.nodes {
            prop_assert_eq!(&hash_at(node), &expected);
            prop_assert_eq!(node.listed(), 0);
            prop_assert_eq!(node.cells().is_some(), !expected.is_empty());
            prop_assert!(node.cells().unwrap_or(0) <= expected.len());
        }
    }

    #[test]
    fn sites_converge_with_all_types_and_deadlines(steps in prop::collection::vec((0..SITES, any_op()), 1..40)) {
        let mut world = World::after(&steps);
        world.apply(0, &Op::Wait);
        let [a, b, c] = world.nodes.each_mut().map(shown_at);
        prop_assert_eq!(&a, &b);
        prop_assert_eq!(&a, &c);
    }
}
