//! One entry and one consumer group of a stream, against an oracle that keeps every operation.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::Index;
use site::crdt::stream::{Element, Group};
use site::crdt::{Cell, Delta, DeltaWriter, Head, Kind, Root};

use crate::fields::{check_laws, dot};

#[derive(Clone, Copy, Debug)]
enum Op {
    Add,
    Delete,
    /// `XGROUP CREATE` or `XGROUP SETID`.
    Place(u128),
    Destroy,
    Acknowledge,
    Receive(Index),
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        3 => Just(Op::Add),
        1 => Just(Op::Delete),
        2 => (0..5u128).prop_map(Op::Place),
        1 => Just(Op::Destroy),
        4 => Just(Op::Acknowledge),
        8 => any::<Index>().prop_map(Op::Receive),
    ]
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fact {
    Entry { time: usize },
    Placed { site: usize, time: usize, start: u128 },
    Acknowledged { placed: usize },
}

#[derive(Clone, Default)]
struct Oracle {
    known: BTreeSet<Fact>,
    cancelled: BTreeSet<Fact>,
}

impl Oracle {
    fn live(&self) -> impl Iterator<Item = Fact> {
        self.known.difference(&self.cancelled).copied()
    }

    fn entry(&self) -> Option<Vec<u8>> {
        self.live().filter_map(|it| if let Fact::Entry { time } = it { Some(time) } else { None }).max().map(pairs)
    }

    fn places(&self) -> impl Iterator<Item = (usize, u128)> {
        self.live().filter_map(|it| if let Fact::Placed { time, start, .. } = it { Some((time, start)) } else { None })
    }

    fn is_acknowledged(&self) -> bool {
        self.places().any(|(placed, _)| self.live().any(|it| it == Fact::Acknowledged { placed }))
    }

    fn cancel_group(&mut self) {
        self.cancelled.extend(self.known.iter().filter(|it| matches!(it, Fact::Placed { .. })));
    }

    fn cancel_entry(&mut self) {
        self.cancelled.extend(self.known.iter().filter(|it| !matches!(it, Fact::Placed { .. })));
    }
}

fn pairs(time: usize) -> Vec<u8> {
    vec![1, b'f', 1, time as u8]
}

proptest! {
    #[test]
    fn entries_and_groups_agree_with_the_oracle(ops in prop::collection::vec((0..3usize, op()), 1..60), picks: [Index; 3]) {
        let mut sites = <[(Cell, Cell, Oracle); 3]>::default();
        let mut states = sites.to_vec();
        for (time, (site, op)) in ops.into_iter().enumerate() {
            let ((entry, group, oracle), dot) = (&mut sites[site], dot(site, time));
            match op {
                Op::Add if !entry.is_live() => {
                    entry.write(dot, pairs(time));
                    oracle.known.insert(Fact::Entry { time });
                }
                Op::Acknowledge if entry.is_live() && group.is_live() => {
                    Group::of(group).unwrap().acknowledge(entry);
                    let (placed, _) = oracle.places().next().unwrap();
                    oracle.known.insert(Fact::Acknowledged { placed });
                }
                Op::Add | Op::Acknowledge => {}
                Op::Delete => {
                    entry.cancel();
                    oracle.cancel_entry();
                }
                Op::Place(start) => {
                    Group::write(group, dot, start);
                    oracle.cancel_group();
                    oracle.known.insert(Fact::Placed { site, time, start });
                }
                Op::Destroy => {
                    group.cancel();
                    oracle.cancel_group();
                }
                Op::Receive(index) => {
                    let other = index.get(&states);
                    entry.reconcile(&other.0, &Head::default(), 0);
                    group.reconcile(&other.1, &Head::default(), 0);
                    oracle.known.extend(&other.2.known);
                    oracle.cancelled.extend(&other.2.cancelled);
                    if oracle.entry().is_none() {
                        oracle.cancel_entry();
                    }
                }
            }
            prop_assert_eq!(entry.shown(Kind::Stream).map(Vec::from), oracle.entry());
            prop_assert_eq!(Group::of(group).map(|it| it.start), oracle.places().map(|it| it.1).min());
            prop_assert_eq!(Group::of(group).is_some_and(|it| it.has_acknowledged(entry)), oracle.is_acknowledged());
            states.push(sites[site].clone());
        }
        check_laws(picks.map(|pick| &pick.get(&states).0));
        check_laws(picks.map(|pick| &pick.get(&states).1));
    }
}

#[test]
fn a_message_with_an_invalid_part_of_a_stream_is_refused() {
    let is_accepted = |name: Vec<u8>, value: &[u8]| {
        let (mut root, mut cell, mut bytes) = (Root::default(), Cell::default(), Vec::new());
        root.head.create(dot(0, 1), Kind::Stream, None);
        cell.write(dot(0, 1), value.to_vec());
        DeltaWriter::new(&mut bytes, &Default::default(), &root).add(&name, &cell);
        Delta::parse(&bytes).is_ok()
    };
    assert!(is_accepted(Element::Entry(1).cell_name(), &pairs(0)));
    for (name, value) in [
        (Element::Entry(0).cell_name(), &pairs(0)[..]),
        (Kind::Stream.cell_name(b"eshort"), &pairs(0)),
        (Element::Entry(1).cell_name(), b""),
        (Element::Entry(1).cell_name(), b"\x01f"),
        (Element::Group(b"g").cell_name(), b"x"),
        (Element::LastId.cell_name(), b"x"),
    ] {
        assert!(!is_accepted(name, value), "{value:?}");
    }
}
