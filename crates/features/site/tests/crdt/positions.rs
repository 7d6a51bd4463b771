//! The order of list elements.

use proptest::prelude::*;
use proptest::sample::Index;
use site::crdt::{Dot, Stamp, Writer, position};

fn insert(list: &mut Vec<Vec<u8>>, at: usize, dot: Dot) {
    let left = at.checked_sub(1).map(|at| &list[at][..]);
    list.insert(at, position::between(left, list.get(at).map(Vec::as_slice), dot));
}

proptest! {
    #[test]
    fn a_position_is_between_its_neighbours_whatever_the_clocks_say(inserts: Vec<(Index, u8, u8)>) {
        let mut list = Vec::new();
        for (at, stamp, writer) in inserts {
            let at = at.index(list.len() + 1);
            insert(&mut list, at, Dot { born: Stamp(stamp.into()), writer: Writer((writer % 3).into()) });
        }
        prop_assert!(list.is_sorted_by(|left, right| left < right));
    }
}

#[test]
fn inserting_at_one_pivot_does_not_lengthen_positions() {
    for is_before_last in [false, true] {
        let mut list = Vec::new();
        for time in 0..100 {
            let at = if time < 2 {
                time
            } else if is_before_last {
                time - 1
            } else {
                1
            };
            insert(&mut list, at, Dot { born: Stamp(time as u64 + 1), writer: Writer(1) });
        }
        assert_eq!(list.iter().map(Vec::len).max(), Some(24));
    }
}
