//! The laws of the merge, and the encodings.

use proptest::prelude::*;
use proptest::sample::Index;
use site::crdt::codec::Codec;
use site::crdt::{Cell, Delta, DeltaWriter, Dot, Kind, Root, Stamp, Stored, Writer};

use crate::history::{History, any_op, steps};

fn merged(one: &Root, other: &Root) -> Root {
    let mut result = one.clone();
    result.merge(other);
    result
}

proptest! {
    #[test]
    fn merging_is_commutative_associative_and_idempotent(steps in steps(any_op()), picks: [Index; 3]) {
        let history = History::of(&steps);
        let [a, b, c] = picks.map(|pick| pick.get(&history.states));
        prop_assert_eq!(merged(a, b), merged(b, a));
        prop_assert_eq!(merged(&merged(a, b), c), merged(a, &merged(b, c)));
        prop_assert_eq!(&merged(a, a), a);
    }

    #[test]
    fn collecting_does_not_change_what_is_shown(steps in steps(any_op())) {
        for root in History::of(&steps).states {
            let mut collected = root.clone();
            collected.collect();
            prop_assert_eq!(collected.string.shown(Kind::String), root.string.shown(Kind::String));
            prop_assert_eq!((collected.head.kind(), collected.head.deadline()), (root.head.kind(), root.head.deadline()));
            prop_assert!(!collected.string.has_cancelled());
        }
    }

    #[test]
    fn states_survive_both_encodings(steps in steps(any_op()), listed in 0..100u64) {
        for root in History::of(&steps).states.into_iter().filter(|root| root.head.kind().is_some()) {
            let name = Kind::Hash.cell_name(b"field");
            let mut bytes = Vec::new();
            let mut writer = DeltaWriter::new(&mut bytes, &Default::default(), &root);
            let elements = Vec::from_iter((!root.string.is_empty()).then(|| (&name[..], root.string.clone())));
            for (name, cell) in &elements {
                writer.add(name, cell);
            }
            prop_assert_eq!(Delta::parse(&bytes), Ok(Delta { header: Default::default(), root: root.clone(), elements }));

            let stored = Stored { state: root, listed: Stamp(listed) };
            let mut read = Stored::<Root>::from_bytes(&stored.to_bytes()).unwrap();
            if read.state.string.is_plain() {
                read.state.string.fill(stored.state.string.shown(Kind::String).unwrap().into_owned());
            }
            prop_assert_eq!(read, stored);
        }
    }

    #[test]
    fn a_damaged_message_is_refused_or_can_be_shown(steps in steps(any_op()), at: Index, byte: u8) {
        let root = History::of(&steps).states.into_iter().reduce(|all, next| merged(&all, &next)).unwrap();
        let mut bytes = Vec::new();
        DeltaWriter::new(&mut bytes, &Default::default(), &root);
        prop_assert!(Delta::parse(&bytes[..at.index(bytes.len())]).is_err());
        *at.get_mut(&mut bytes) = byte;
        if let Ok(delta) = Delta::parse(&bytes) {
            prop_assert_eq!(delta.root.string.shown(Kind::String).is_some(), delta.root.string.is_live());
        }
    }
}

#[test]
fn the_shadow_of_a_plain_string_takes_13_bytes() {
    let dot = Dot { born: Stamp::from_micros(1_700_000_000_000_000), writer: Writer(u32::MAX) };
    let mut state = Root::default();
    state.head.create(dot, Kind::String, None);
    state.string.write(dot, vec![0; 200]);
    assert_eq!(Stored { state, listed: dot.born }.to_bytes().len(), 13);
}

#[test]
fn sums_exceed_64_bits() {
    let mut cell = Cell::default();
    (1..=2).for_each(|writer| cell.increment(Dot { born: Stamp(1), writer: Writer(writer) }, i64::MAX.into()));
    assert_eq!(cell.shown(Kind::String).as_deref(), Some(&b"18446744073709551614"[..]));
}
