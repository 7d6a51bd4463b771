//! The deadline of a hash field, against an oracle that keeps every operation.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::Index;
use site::crdt::codec::Codec;
use site::crdt::{Cell, Dot, Head, Kind, Stamp, Stored, Writer};

#[derive(Clone, Copy, Debug)]
enum Op {
    Set(Option<i64>),
    Increment,
    Expire(Option<i64>),
    Delete,
    Receive(Index),
}

fn op() -> impl Strategy<Value = Op> {
    let deadline = || prop::option::of(1000..1005i64);
    prop_oneof![
        2 => deadline().prop_map(Op::Set),
        3 => Just(Op::Increment),
        3 => deadline().prop_map(Op::Expire),
        1 => Just(Op::Delete),
        6 => any::<Index>().prop_map(Op::Receive),
    ]
}

pub fn dot(site: usize, millis: usize) -> Dot {
    Dot { born: Stamp::from_micros(1000 * millis as i64), writer: Writer(site as u32 + 1) }
}

/// The laws of the merge, and the encodings.
pub fn check_laws([a, b, c]: [&Cell; 3]) {
    let merged = |one: &Cell, other: &Cell| {
        let mut result = one.clone();
        result.merge(other);
        result
    };
    assert_eq!(merged(a, b), merged(b, a));
    assert_eq!(merged(&merged(a, b), c), merged(a, &merged(b, c)));
    assert_eq!(&merged(a, a), a);
    assert_eq!(Cell::from_bytes(&a.to_bytes()).as_ref(), Ok(a));
    let stored = Stored::<Cell>::from_bytes(&Stored { state: a.clone(), listed: Stamp(1 << 40) }.to_bytes()).unwrap();
    let mut collected = a.clone();
    collected.collect();
    assert_eq!((a.has_cancelled(), collected.has_cancelled()), (collected != *a, false));
    assert!([stored.state, collected].iter().all(|it| it.deadline() == a.deadline() && it.acks().eq(a.acks())));
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fact {
    Increment,
    Value,
    Stated,
    Kept,
}

/// Facts with the time of their operation and their deadline.
#[derive(Clone, Default)]
struct Oracle {
    known: BTreeSet<(Fact, usize, Option<i64>)>,
    cancelled: BTreeSet<(Fact, usize, Option<i64>)>,
}

impl Oracle {
    fn longest(&self, fact: Fact) -> Option<Option<i64>> {
        let live = self.known.difference(&self.cancelled).filter(|it| it.0 == fact);
        live.map(|it| it.2).max_by_key(|at| at.unwrap_or(i64::MAX))
    }

    fn exists(&self) -> bool {
        self.longest(Fact::Value).or(self.longest(Fact::Increment)).is_some()
    }

    fn deadline(&self) -> Option<i64> {
        self.longest(Fact::Stated).or(self.longest(Fact::Kept))?
    }

    /// A later value with a stated deadline gets none of the deadlines that were stated without knowing of it.
    fn yield_to(&mut self, other: &Oracle) {
        let theirs = || other.known.difference(&other.cancelled);
        let is_implied = |time, at: Option<i64>| at.is_none() && other.known.contains(&(Fact::Value, time, None));
        let Some(winner) = theirs().filter(|it| it.0 == Fact::Value).max() else { return };
        let is_earlier = self.known.difference(&self.cancelled).all(|it| it.0 > Fact::Value || it.1 < winner.1);
        if is_earlier
            && !self.known.contains(winner)
            && theirs().any(|it| it.0 == Fact::Stated && !is_implied(it.1, it.2))
        {
            let unseen = self.known.difference(&other.known);
            self.cancelled.extend(unseen.filter(|it| matches!(it.0, Fact::Value | Fact::Stated)));
        }
    }

    /// Cancels the facts of this sort and of the later ones.
    fn cancel(&mut self, from: Fact) {
        self.cancelled.extend(self.known.iter().filter(|it| it.0 >= from));
    }
}

proptest! {
    #[test]
    fn field_deadlines_agree_with_the_oracle(ops in prop::collection::vec((0..3usize, op()), 1..60), picks: [Index; 3]) {
        let mut sites = <[(Cell, Oracle); 3]>::default();
        let mut states = sites.to_vec();
        for (time, (site, op)) in ops.into_iter().enumerate() {
            let ((cell, oracle), dot) = (&mut sites[site], dot(site, time));
            match op {
                Op::Set(at) => {
                    cell.write(dot, b"7".to_vec());
                    at.into_iter().for_each(|at| cell.set_deadline(dot, Some(at)));
                    oracle.cancel(Fact::Increment);
                    oracle.known.extend([(Fact::Value, time, None), (Fact::Stated, time, at)]);
                }
                Op::Increment => {
                    cell.increment(dot, 1.into());
                    if let Some(at) = oracle.deadline() {
                        oracle.cancel(Fact::Kept);
                        oracle.known.insert((Fact::Kept, time, Some(at)));
                    }
                    oracle.known.insert((Fact::Increment, time, None));
                }
                Op::Expire(at) if oracle.exists() => {
                    cell.set_deadline(dot, at);
                    oracle.cancel(Fact::Stated);
                    oracle.known.insert((Fact::Stated, time, at));
                }
                Op::Expire(_) => {}
                Op::Delete => {
                    cell.cancel();
                    oracle.cancel(Fact::Increment);
                }
                Op::Receive(index) => {
                    let (theirs, other) = index.get(&states);
                    cell.reconcile(theirs, &Head::default(), time as i64);
                    let mut other = other.clone();
                    oracle.yield_to(&other);
                    other.yield_to(oracle);
                    oracle.known.extend(&other.known);
                    oracle.cancelled.extend(&other.cancelled);
                    if !oracle.exists() {
                        oracle.cancel(Fact::Increment);
                    }
                }
            }
            prop_assert_eq!((cell.is_live(), cell.deadline()), (oracle.exists(), oracle.deadline()));
            states.push(sites[site].clone());
        }
        check_laws(picks.map(|pick| &pick.get(&states).0));
    }
}

#[test]
fn a_field_that_expired_before_another_was_created_does_not_count() {
    for (created, value, deadline) in [(10, b"6", Some(10)), (11, b"1", None)] {
        let (mut old, mut new) = (Cell::default(), Cell::default());
        old.increment(dot(0, 1), 5.into());
        old.set_deadline(dot(0, 2), Some(10));
        new.increment(dot(1, created), 1.into());
        for (mut cell, other) in [(old.clone(), &new), (new.clone(), &old)] {
            cell.reconcile(other, &Head::default(), created as i64);
            assert_eq!((cell.shown(Kind::Hash).as_deref(), cell.deadline()), (Some(&value[..]), deadline));
        }
    }
}

proptest! {
    /// Each site writes the field and perhaps changes its deadline, without seeing the others.
    #[test]
    fn the_value_that_wins_has_its_own_deadline(
        sites in prop::collection::vec(prop::collection::vec(prop::option::of(1000..1005i64), 1..3), 2..4),
        order in Just(vec![0usize, 1, 2]).prop_shuffle(),
    ) {
        let mut merged = Cell::default();
        for (site, deadlines) in order.into_iter().filter_map(|site| Some((site, sites.get(site)?))) {
            let mut cell = Cell::default();
            cell.write(dot(site, site), vec![site as u8]);
            deadlines[0].into_iter().for_each(|at| cell.set_deadline(dot(site, site), Some(at)));
            deadlines[1..].iter().for_each(|at| cell.set_deadline(dot(site, 10 - site), *at));
            merged.reconcile(&cell, &Head::default(), 0);
        }
        prop_assert_eq!(merged.shown(Kind::Hash).map(Vec::from), Some(vec![sites.len() as u8 - 1]));
        prop_assert_eq!(Some(&merged.deadline()), sites[sites.len() - 1].last());
    }
}
