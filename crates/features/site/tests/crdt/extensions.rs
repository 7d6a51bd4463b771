//! A counter that one site extends while the others drop it, as a key and as a field. The oracle is a single server.

use proptest::prelude::*;
use proptest::sample::Index;
use site::crdt::codec::Codec;
use site::crdt::{Cell, Dot, Kind, Root};

use crate::outages::{dot, receive};

const DEADLINE: i64 = 10;
const EXTENDED: i64 = 9000;

#[derive(Clone, Copy, Debug)]
enum Op {
    /// Active expiry, without waiting for the peers.
    Drop,
    Increment,
    Delete,
    Receive(Index),
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => Just(Op::Drop),
        4 => Just(Op::Increment),
        1 => Just(Op::Delete),
        12 => any::<Index>().prop_map(Op::Receive),
    ]
}

/// The counter is the root's string, with the deadline of the key or with one of its own.
#[derive(Clone, PartialEq, Debug)]
struct Site {
    root: Root,
    is_field: bool,
}

impl Site {
    fn deadline(&self) -> Option<i64> {
        if self.is_field { self.root.string.deadline() } else { self.root.head.deadline() }
    }

    fn set_deadline(&mut self, dot: Dot, at: i64) {
        if self.is_field {
            self.root.string.set_deadline(dot, Some(at))
        } else {
            self.root.head.set_deadline(dot, Some(at))
        }
    }

    fn drop_if_expired(&mut self, now_ms: i64) {
        match self.deadline().filter(|at| *at < now_ms && self.root.string.is_live()) {
            Some(_) if self.is_field => self.root.string.expire_field(),
            Some(_) => self.root.expire(self.root.head.expiry_mark().unwrap()),
            None => {}
        }
    }

    fn increment(&mut self, dot: Dot, by: i64) {
        self.drop_if_expired(dot.born.millis());
        if !self.is_field && !self.root.string.is_live() {
            self.root.head.create_implicitly(dot, Kind::String);
        }
        self.root.string.increment(dot, by.into());
    }

    fn receive(&mut self, other: &Site, dot: Dot) {
        let theirs = Root::from_bytes(&other.root.to_bytes()).unwrap();
        assert_eq!(theirs, other.root);
        if self.is_field {
            self.root.string.reconcile(&theirs.string, &self.root.head, dot.born.millis());
        } else {
            receive(&mut self.root, &theirs, dot);
        }
    }

    fn shown(&self) -> Option<(i64, Option<i64>)> {
        let value = self.root.string.shown(Kind::String)?;
        Some((std::str::from_utf8(&value).unwrap().parse().unwrap(), self.deadline()))
    }
}

/// Three sites that have the counter 111, which expires at [`DEADLINE`].
fn sites(is_field: bool) -> [Site; 3] {
    let mut site = Site { root: Root::default(), is_field };
    site.root.head.create(dot(1, 1), if is_field { Kind::Hash } else { Kind::String }, None);
    site.root.string.write(dot(1, 1), b"100".to_vec());
    site.increment(dot(1, 2), 10);
    site.increment(dot(3, 3), 1);
    site.set_deadline(dot(1, 4), DEADLINE);
    [site.clone(), site.clone(), site]
}

proptest! {
    /// Site 2 may extend the counter in time. The others hear of it only at the end.
    #[test]
    fn expiry_at_other_sites_loses_no_extension(
        ops in prop::collection::vec((0..2usize, op()), 1..12),
        is_field: bool,
        extends: bool,
        order in Just(vec![(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)]).prop_shuffle(),
    ) {
        let mut sites = sites(is_field);
        let (mut states, mut now_ms) = (vec![sites[0].clone()], DEADLINE);
        if extends {
            sites[2].set_deadline(dot(3, 5), EXTENDED);
        }
        let (mut added, mut is_deleted) = (0, false);
        for (at, op) in ops {
            now_ms += 1;
            let (site, dot) = (&mut sites[at], dot(1 + at as u32, now_ms));
            match op {
                Op::Drop => site.drop_if_expired(now_ms),
                Op::Increment => {
                    site.increment(dot, 1000);
                    added += 1000;
                }
                // Another oracle has deletes of later increments. That of site 1 would miss what site 0 carries over.
                Op::Delete if added > 0 || at == 1 => {}
                Op::Delete => {
                    site.root.string.cancel();
                    if !is_field {
                        site.root.head.cancel();
                    }
                    is_deleted = true;
                }
                Op::Receive(index) => site.receive(index.get(&states), dot),
            }
            states.push(site.clone());
        }
        for (from, to) in order.repeat(4) {
            now_ms += 1;
            let theirs = sites[from].clone();
            sites[to].receive(&theirs, dot(1 + to as u32, now_ms));
        }
        prop_assert!(sites.iter().all(|site| *site == sites[0]), "{sites:#?}");
        sites[0].drop_if_expired(now_ms);
        let shown = sites[0].shown();
        match (extends, is_deleted) {
            (true, false) => prop_assert_eq!(shown, Some((111 + added, Some(EXTENDED)))),
            (true, true) => prop_assert_eq!(shown.map(|it| it.0), (added > 0).then_some(added)),
            (false, _) => prop_assert_eq!(shown, (added > 0).then_some((added, None))),
        }
    }
}

#[test]
fn the_deadline_of_a_new_counter_does_not_extend_the_one_before_it() {
    for is_field in [false, true] {
        let [mut again, mut stale, _] = sites(is_field);
        again.increment(dot(1, 11), 1000);
        again.set_deadline(dot(1, 12), EXTENDED);
        stale.receive(&again, dot(2, 13));
        assert_eq!(stale.shown(), Some((1000, Some(EXTENDED))));
    }
}

#[test]
fn increments_that_precede_the_deadline_end_with_a_counter_that_was_dropped() {
    for is_field in [false, true] {
        let [mut dropped, mut unaware, _] = sites(is_field);
        (5..7).for_each(|at| unaware.increment(dot(2, at), 1));
        dropped.set_deadline(dot(1, 5), 7);
        dropped.drop_if_expired(8);
        unaware.receive(&dropped, dot(2, 9));
        unaware.drop_if_expired(9);
        assert_eq!(unaware.shown(), None);
    }
}

#[test]
fn an_earlier_release_gets_an_expired_cell_as_a_deleted_one() {
    let [Site { root: Root { string: mut expired, .. }, .. }, ..] = sites(true);
    let mut deleted: Cell = expired.clone();
    deleted.cancel();
    expired.expire_field();
    assert_ne!(expired, deleted);
    expired.finalize();
    assert_eq!(expired.to_bytes(), deleted.to_bytes());
}
