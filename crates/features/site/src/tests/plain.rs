//! The short path against the general one. Two sets of three sites go through the same history, and only one set may
//! take the short path. After each step they must have the same keys, shadows, change lists, journals and events.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use proptest::prelude::*;
use proptest::sample::Index;
use resp::value::Value;

use super::node::{KEY, Node, Time};
use crate::crdt::codec::Codec;
use crate::crdt::plain::Plain;
use crate::crdt::{Delta, Header, Stamp};

const SITES: usize = 3;

#[derive(Clone, Debug)]
enum Step {
    Say(&'static str),
    /// Encodes the changes for the site so many places on.
    Send(usize),
    /// Merges one of the messages so far, perhaps again or at another site.
    Deliver(Index),
    /// Sends and delivers the changes for all other sites, and perhaps advances their vectors.
    Flush(bool),
    Wait,
    /// Collects tombstones, even if other sites lack them.
    Settle,
    /// Its stamps run further ahead than the others follow.
    RunAhead,
}

struct Twins {
    /// With and without the short path.
    sets: [(Arc<Time>, [Node; SITES]); 2],
    messages: Vec<[Vec<u8>; 2]>,
    now_ms: i64,
}

fn state(node: &mut Node) -> String {
    let reads = ["TYPE k", "GET k", "HGETALL k", "SMEMBERS k", "ZRANGE k 0 -1 WITHSCORES", "PEXPIRETIME k"];
    let (trace, shown) = (std::mem::take(&mut node.trace), reads.map(|line| node.say(line)));
    node.trace.clear();
    let listed = format!("{:?}", Vec::from_iter(node.site.lists[0].lock().after(Stamp::NEVER)));
    let space = node.space();
    let notes = space.shadow(&space.key(KEY)).map(|shadow| shadow.notes(KEY).concat().escape_ascii().to_string());
    format!("{shown:?}\n{notes:?}\n{listed}\n{}", trace.join("\n"))
}

impl Twins {
    fn new() -> Self {
        let mut sets =
            [(); 2].map(|()| Arc::default()).map(|time| ([1, 2, 3].map(|seed| Node::new(&time, seed)), time));
        sets[1].0.iter_mut().for_each(|node| node.site.short_writes = None);
        sets.iter_mut().for_each(|(nodes, _)| nodes[0].marks_direct = true);
        Twins { sets: sets.map(|(nodes, time)| (time, nodes)), messages: Vec::new(), now_ms: 0 }
    }

    fn both<R>(&mut self, site: usize, mut work: impl FnMut(&mut Node, usize) -> R) -> [R; 2] {
        self.now_ms += 1;
        let [(one, short), (other, general)] = [0, 1].map(|set| {
            let (time, nodes) = &mut self.sets[set];
            time.set(self.now_ms);
            (work(&mut nodes[site], set), state(&mut nodes[site]))
        });
        assert!(short == general, "short:\n{short}\ngeneral:\n{general}");
        [one, other]
    }

    /// Returns the indexes of the new messages.
    fn send(&mut self, from: usize, to: usize) -> std::ops::Range<usize> {
        let (first, receiver) = (self.messages.len(), self.sets[0].1[to].site.writer());
        let [short, general] = self.both(from, |node, _| node.changes_for(receiver, usize::MAX));
        assert_eq!(short.len(), general.len());
        for ((_, short), (_, general)) in short.into_iter().zip(general) {
            assert_eq!(Delta::parse(&short).unwrap(), Delta::parse(&general).unwrap());
            self.messages.push([short, general]);
        }
        first..self.messages.len()
    }

    fn deliver(&mut self, to: usize, at: usize) {
        let message = self.messages[at].clone();
        self.both(to, |node, set| node.merge(&message[set]));
    }

    fn apply(&mut self, site: usize, step: &Step) {
        match *step {
            Step::Say(line) => _ = self.both(site, |node, _| node.say(line)),
            Step::Send(places) => _ = self.send(site, (site + places) % SITES),
            Step::Deliver(_) if self.messages.is_empty() => {}
            Step::Deliver(index) => self.deliver(site, index.index(self.messages.len())),
            Step::Flush(has_cut) => {
                for to in (0..SITES).filter(|to| *to != site) {
                    self.send(site, to).for_each(|at| self.deliver(to, at));
                    self.now_ms += 1;
                    for (time, nodes) in self.sets.iter().filter(|_| has_cut) {
                        time.set(self.now_ms);
                        nodes[to].note_cut(&nodes[site]);
                    }
                }
            }
            Step::Wait => self.now_ms += 1100,
            Step::Settle => {
                self.both(site, |node, _| {
                    // The general path takes a stamp to collect a key, and the short one does not.
                    let later = Stamp(node.site.clock.tick().0 + 1000);
                    node.settle();
                    node.site.clock.advance_to(later);
                });
            }
            Step::RunAhead => {
                let ahead = Stamp::from_millis(1_700_000_100_000 + self.now_ms);
                self.both(site, |node, _| node.site.clock.advance_to(ahead));
            }
        }
    }

    /// Says a line at a site and delivers it. Returns at how many sites it has taken the short path.
    fn spread(&mut self, site: usize, line: &'static str) -> usize {
        self.apply(site, &Step::Say(line));
        self.apply(site, &Step::Flush(true));
        let counts = self.sets[0].1.iter().flat_map(|node| &node.site.short_writes);
        counts.map(|count| count.swap(0, Ordering::Relaxed)).sum()
    }

    fn settle(&mut self) {
        (0..SITES).for_each(|site| self.apply(site, &Step::Flush(true)));
        (0..SITES).for_each(|site| self.apply(site, &Step::Settle));
    }
}

#[rustfmt::skip]
const LINES: [&[&str]; 4] = [
    &["SET k a", "SET k b", "SET k 1", "SET k a PX 15", "SET k b PX 99999", "SET k c KEEPTTL", "GETSET k d", "INCR k"],
    &["HSET k f 1", "HSET k f a", "HSET k g 2", "HSET k f 1 g 1", "HSETNX k h 1", "HDEL k f", "HINCRBY k g 1",
      "HPEXPIRE k 15 FIELDS 1 f"],
    &["SADD k a", "SADD k b", "SADD k a c", "SREM k a"],
    &["ZADD k 1 a", "ZADD k 2 a", "ZADD k 1 b", "ZADD k XX 1 c", "ZREM k a"],
];

/// Most histories keep to one type, and in most of them one site has long turns.
fn history() -> impl Strategy<Value = Vec<(usize, Step)>> {
    (0..LINES.len(), prop::sample::select(&[0.0, 0.1, 0.7][..])).prop_flat_map(|(kind, changes_site)| {
        let step = prop_oneof![
            60 => prop::sample::select(LINES[kind]).prop_map(Step::Say),
            3 => prop::sample::select(LINES.concat()).prop_map(Step::Say),
            15 => Just(Step::Say("DEL k")),
            8 => prop::sample::select(&["PEXPIRE k 15", "PEXPIRE k 99999", "PERSIST k"][..]).prop_map(Step::Say),
            10 => (1..SITES).prop_map(Step::Send),
            3 => Just(Step::Wait),
            10 => Just(Step::Settle),
            1 => Just(Step::RunAhead),
        ];
        let reaction = prop_oneof![
            4 => Just(None),
            6 => any::<bool>().prop_map(|has_cut| Some((0, Step::Flush(has_cut)))),
            2 => (0..SITES, any::<Index>()).prop_map(|(places, index)| Some((places, Step::Deliver(index)))),
            2 => (1..SITES).prop_map(|places| Some((places, Step::Settle))),
        ];
        prop::collection::vec((prop::bool::weighted(changes_site), step, reaction), 1..30).prop_map(|steps| {
            let (mut site, mut history) = (0, Vec::new());
            for (is_next, step, reaction) in steps {
                site = (site + usize::from(is_next)) % SITES;
                history.push((site, step));
                history.extend(reaction.map(|(places, step)| ((site + places) % SITES, step)));
            }
            history
        })
    })
}

#[test]
fn ordinary_writes_take_the_short_path_at_all_sites() {
    let mut twins = Twins::new();
    for line in ["SET k a", "SET k b EX 100", "SET k b", "DEL k"] {
        assert_eq!(twins.spread(0, line), SITES, "{line}");
    }
    for [create, overwrite, add] in [
        ["HSET k f 1 g 2", "HSET k f 3", "HSET k h 4"],
        ["SADD k a b", "SADD k a", "SADD k c"],
        ["ZADD k 1 a 2 b", "ZADD k 3 a", "ZADD k 4 c"],
    ] {
        for lines in [&["DEL k"][..], &[overwrite, overwrite, add]] {
            twins.spread(0, "DEL k");
            twins.settle();
            twins.spread(0, create);
            lines.iter().for_each(|line| assert_eq!(twins.spread(0, line), SITES, "{line}"));
        }
    }
}

#[test]
fn sites_that_take_turns_return_to_the_short_path_when_the_last_turn_has_settled() {
    for (create, line) in [("SET k a", "SET k b"), ("HSET k f 1 g 2", "HSET k f 3")] {
        let mut twins = Twins::new();
        twins.spread(0, create);
        for site in [1, 0, 2] {
            assert_eq!([twins.spread(site, line), twins.spread(site, line)], [0, 0], "{line}");
            twins.settle();
            assert_eq!(twins.spread(site, line), SITES, "{line}");
        }
    }
}

#[test]
fn a_key_whose_base_arrives_after_a_delete_keeps_its_shadow() {
    let mut twins = Twins::new();
    let pass = |twins: &mut Twins, from, to| twins.send(from, to).for_each(|at| twins.deliver(to, at));
    twins.apply(0, &Step::Say("HSET k f 1 g 2"));
    pass(&mut twins, 0, 2);
    // Site 2 leaves the base to site 0, whose link is slow, so site 1 deletes only the field of site 2.
    twins.send(2, 1);
    twins.apply(2, &Step::Say("HSET k h 3"));
    pass(&mut twins, 2, 1);
    twins.sets.iter().for_each(|(_, nodes)| nodes[1].note_cut(&nodes[2]));
    twins.apply(1, &Step::Say("DEL k"));
    pass(&mut twins, 1, 0);
    pass(&mut twins, 0, 1);
    twins.apply(1, &Step::Settle);
    assert_eq!(twins.both(1, |node, _| (node.say("HLEN k"), node.cells()))[0], (Value::Integer(2), Some(0)));
    twins.spread(0, "DEL k");
    assert_eq!(twins.both(1, |node, _| node.say("EXISTS k"))[0], Value::Integer(0));
}

proptest! {
    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn the_short_path_does_what_the_general_one_does(history in history()) {
        let mut twins = Twins::new();
        history.iter().for_each(|(site, step)| twins.apply(*site, step));
    }

    #[test]
    fn a_short_message_that_is_accepted_is_valid_in_the_general_form(
        flags: u8,
        rest in prop::collection::vec(0..4u8, 0..60),
    ) {
        let mut message = Header::default().to_bytes();
        message.extend([0, flags].iter().chain(&rest));
        for len in 0..=message.len() {
            let Ok(delta) = Delta::parse(&message[..len]) else { continue };
            let mut general = Vec::new();
            let mut writer = crate::crdt::DeltaWriter::new(&mut general, &delta.header, &delta.root);
            delta.elements.iter().for_each(|(name, cell)| _ = writer.add(name, cell));
            prop_assert_eq!(Delta::parse(&general), Ok(delta.clone()));
            let sender = delta.header.sender;
            let plain = Plain::decode(sender, &message[delta.header.to_bytes().len()..len]).unwrap().unwrap();
            let mut again = Vec::new();
            plain.encode(sender, &mut again);
            prop_assert_eq!(Plain::decode(sender, &again), Ok(Some(plain)));
        }
    }
}
