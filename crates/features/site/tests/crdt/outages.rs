//! The rules for sites that meet after an outage, each against what a simpler system would show.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::Index;
use site::crdt::codec::Codec;
use site::crdt::{Amount, Cell, Dot, Kind, Root, Stamp, Writer};

/// A site that collects its tombstones at will, beside one that keeps them all.
#[derive(Clone, Default)]
struct Site {
    cell: Cell,
    vector: BTreeMap<Writer, Stamp>,
    oracle: Cell,
}

impl Site {
    /// What `other` sends, as this site merges it.
    fn receive(&mut self, other: &Site) {
        let mut cell = other.cell.clone();
        cell.cancel_unknown(&self.cell, &|dot| self.vector.get(&dot.writer).is_some_and(|seen| dot.born <= *seen));
        self.cell.merge(&cell);
    }

    /// A full exchange: each side sends its cell, and gets the corrections back.
    fn exchange(&mut self, mut other: Site) {
        self.receive(&other);
        other.receive(self);
        self.receive(&other);
        self.oracle.merge(&other.oracle);
        for (writer, theirs) in other.vector {
            let mine = self.vector.entry(writer).or_default();
            *mine = theirs.max(*mine);
        }
    }
}

/// `INCRBY` of a missing key at a time in milliseconds, and perhaps `PEXPIREAT`.
fn counter(writer: u32, at_ms: i64, by: i64, deadline: Option<i64>) -> Root {
    let (mut root, dot) = (Root::default(), Dot { born: Stamp::from_micros(at_ms * 1000), writer: Writer(writer) });
    root.head.create_implicitly(dot, Kind::String);
    root.string.increment(dot, by.into());
    deadline.into_iter().for_each(|at| root.head.set_deadline(Dot { born: dot.born.next(), ..dot }, Some(at)));
    root
}

fn meet(one: &Root, other: &Root, now_ms: i64) -> Root {
    let [mut merged, theirs] = [(one, other), (other, one)].map(|(root, rival)| {
        let mut root = root.clone();
        if root.head.expires_before(&rival.head, now_ms) {
            root.cancel_unknown(rival, &|_| true);
        }
        root
    });
    merged.merge(&theirs);
    merged
}

/// A site receives a string. This follows `merge_key`, which needs a server.
pub fn receive(own: &mut Root, theirs: &Root, dot: Dot) {
    let (mut theirs, now_ms) = (theirs.clone(), dot.born.millis());
    if theirs.head.expires_before(&own.head, now_ms) {
        theirs.expire(theirs.head.expiry_mark().unwrap());
    }
    let is_late_there = own.head.missed_by(&theirs.head, now_ms);
    let is_late_there = is_late_there.is_some_and(|at| theirs.string.may_add_after(at, &own.string, dot.born));
    let is_late_here = theirs.head.missed_by(&own.head, now_ms).is_some_and(|at| own.string.may_be_after(at, dot.born));
    let revived = is_late_there.then(|| theirs.head.deadline()).or(is_late_here.then(|| own.head.deadline()));
    if is_late_there || own.head.expires_before(&theirs.head, now_ms) || own.head.is_revived_by(&theirs.head, now_ms) {
        own.expire(own.head.expiry_mark().unwrap());
    }
    own.reconcile(&theirs, now_ms);
    revived.into_iter().for_each(|deadline| own.head.revive(dot, deadline));
}

pub fn dot(writer: u32, at_ms: i64) -> Dot {
    Dot { born: Stamp::from_micros(at_ms * 1000), writer: Writer(writer) }
}

proptest! {
    /// The oracle is the same history with a `DEL` in place of the `EXPIRE`. A key and a field end alike.
    #[test]
    fn increments_after_a_missed_deadline_survive_as_they_would_a_delete(
        deadline in 3..20i64,
        written in prop::collection::btree_set(3..20i64, 1..4),
        first in 0..2usize,
    ) {
        let [expired, deleted] = [true, false].map(|expires| {
            let mut keys = [counter(1, 1, 100, None), counter(1, 1, 100, None)];
            let mut fields = keys.clone().map(|root| root.string);
            if expires {
                keys[0].head.set_deadline(dot(1, 2), Some(deadline));
                fields[0].set_deadline(dot(1, 2), Some(deadline));
            } else {
                keys[0].head.cancel();
                [&mut keys[0].string, &mut fields[0]].into_iter().for_each(Cell::cancel);
            }
            for at in &written {
                [&mut keys[1].string, &mut fields[1]].into_iter().for_each(|it| it.increment(dot(2, *at), 1.into()));
            }
            for turn in first..first + 4 {
                let (at, now_ms) = (turn % 2, 30 + turn as i64);
                let (key, field) = (keys[1 - at].clone(), fields[1 - at].clone());
                receive(&mut keys[at], &key, dot(1 + at as u32, now_ms));
                fields[at].reconcile(&field, &keys[at].head, now_ms);
            }
            let shown = |cell: &Cell, deadline: Option<i64>| {
                cell.shown(Kind::String).filter(|_| deadline.is_none_or(|at| at > 40)).map(|value| value.to_vec())
            };
            let keys = keys.map(|root| shown(&root.string, root.head.deadline()));
            [keys, fields.map(|cell| shown(&cell, cell.deadline()))].concat()
        });
        prop_assert_eq!(&deleted, &vec![Some(written.len().to_string().into_bytes()); 4]);
        prop_assert_eq!(expired, if written.last() > Some(&deadline) { deleted } else { vec![None; 4] });
    }

    #[test]
    fn a_version_vector_stands_in_for_collected_tombstones(steps in prop::collection::vec((0..3usize, 0..6, any::<Index>()), 1..60)) {
        let (mut sites, mut snapshots, mut writers) = (<[Site; 3]>::default(), vec![Site::default()], [1, 2, 3].map(Writer));
        for (time, (at, op, pick)) in steps.into_iter().enumerate() {
            let (site, dot) = (&mut sites[at], Dot { born: Stamp(1 + time as u64), writer: writers[at] });
            match op {
                0 => {
                    [&mut site.cell, &mut site.oracle].into_iter().for_each(|cell| cell.write(dot, vec![time as u8]));
                    site.vector.insert(dot.writer, dot.born);
                }
                1 => [&mut site.cell, &mut site.oracle].into_iter().for_each(Cell::cancel),
                2 => site.cell.collect(),
                3 => (*site, writers[at]) = (pick.get(&snapshots).clone(), Writer(10 + time as u32)),
                _ => site.exchange(pick.get(&snapshots).clone()),
            }
            prop_assert!(site.cell.values().eq(site.oracle.values()), "{:?}, not {:?}", site.cell, site.oracle);
            snapshots.push(site.clone());
        }
    }

    #[test]
    fn a_key_that_is_created_twice_ends_as_on_one_server(deadline in 2..20i64, second in 2..20i64, expires: bool) {
        let later = expires.then_some(100);
        let (first, other) = (counter(1, 1, 100, Some(deadline)), counter(2, second, 1, later));
        let expected = if second > deadline { ("1", later) } else { ("101", later.or(Some(deadline))) };
        let merged = meet(&first, &other, second);
        prop_assert_eq!(&merged, &meet(&other, &first, second));
        prop_assert_eq!(&merged, &meet(&merged, &first, second));
        let shown = merged.string.shown(Kind::String).unwrap();
        prop_assert_eq!((&*shown, merged.head.deadline()), (expected.0.as_bytes(), expected.1));
    }
}

#[test]
fn a_fast_clock_alone_removes_no_deadline() {
    let mut fast = counter(1, 3000, 1, None);
    let mut slow = fast.clone();
    slow.head.set_deadline(dot(2, 3001), Some(1000));
    fast.string.increment(dot(1, 3002), 1.into());
    receive(&mut fast, &slow, dot(1, 3003));
    assert_eq!(fast.head.deadline(), Some(1000));
}

#[test]
fn a_deadline_that_is_set_while_a_late_write_travels_applies() {
    let (mut expired, mut writer) = (counter(1, 1, 100, Some(5)), counter(1, 1, 100, None));
    writer.string.increment(dot(2, 10), 5.into());
    let sent = writer.clone();
    writer.head.set_deadline(dot(2, 20), Some(60_000));
    let mut at_once = expired.clone();
    receive(&mut expired, &sent, dot(1, 30));
    for root in [&mut expired, &mut at_once] {
        receive(root, &writer, dot(1, 31));
        let shown = root.string.shown(Kind::String);
        assert_eq!((shown.as_deref(), root.head.deadline()), (Some(&b"105"[..]), Some(60_000)));
    }
}

#[test]
fn a_deadline_that_has_passed_elsewhere_spares_a_key_that_never_had_it() {
    let merged = meet(&counter(1, 1, 100, Some(5)), &counter(2, 2, 1, None), 50);
    assert_eq!((merged.string.shown(Kind::String).as_deref(), merged.head.deadline()), (Some(&b"1"[..]), None));
}

#[test]
fn an_older_tombstone_does_not_let_a_deleted_entry_of_its_writer_return() {
    let (mut known, mut late) = (counter(1, 1, 1, None), counter(1, 2, 1, None));
    known.head.cancel();
    known.string.cancel();
    late.cancel_unknown(&known, &|_| true);
    assert!(!late.head.is_live() && !late.string.is_live());
}

#[test]
fn a_run_whose_increments_an_earlier_release_has_counted_may_have_continued() {
    let (total, cancelled) = ((20u64, Amount::from(20)), (0u64, Amount::default()));
    let cell = Cell::from_bytes(&(0u8, vec![(dot(1, 5), (total, cancelled))]).to_bytes()).unwrap();
    assert_eq!(cell.shown(Kind::String).as_deref(), Some(&b"20"[..]));
    assert_eq!([9, 11].map(|changed| cell.may_be_after(10, dot(1, changed).born)), [false, true]);
}
