//! Arrays beside a sorted map, and what they cost.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

/// Indexes that meet, at both ends and on both sides of what one slice can reach.
fn index() -> impl Strategy<Value = u64> {
    (prop::sample::select(vec![0, 65_300, 1 << 40, Array::LAST - 499]), 0..500u64).prop_map(|(base, by)| base + by)
}

fn element() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        4 => prop::collection::vec(any::<u8>(), 0..12),
        4 => (any::<i64>(), 0..64u32).prop_map(|(n, by)| (n >> by).to_string().into_bytes()),
        1 => prop::sample::select(vec![100, 2000, 4096, 4097, 70_000]).prop_map(|len| vec![b'x'; len]),
    ]
}

fn owned<'a>(elements: impl Iterator<Item = (u64, Item<'a>)>) -> Vec<(u64, Vec<u8>)> {
    elements.map(|(index, item)| (index, item.to_vec())).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, rng_seed: RngSeed::Fixed(15), failure_persistence: None, ..Default::default() })]

    #[test]
    fn an_array_is_a_sorted_map(steps in prop::collection::vec((0..10u8, index(), index(), 0..200u64, element()), 1..80)) {
        let (mut array, mut model) = (Array::new(), BTreeMap::new());
        let mut copies = Vec::new();
        for (what, at, other, width, element) in steps {
            let (near, wide) = (at..=at.saturating_add(width).min(Array::LAST), at.min(other)..=at.max(other));
            match what {
                0..6 => {
                    let mut indexes: Vec<u64> = near.step_by(1 + what as usize / 2 + element.len() / 100).collect();
                    if what % 2 == 1 {
                        indexes.reverse();
                    }
                    for index in indexes {
                        assert_eq!(array.set(index, Item::Bytes(&element)), model.insert(index, element.clone()).is_none());
                    }
                }
                6..9 => {
                    let range = if what == 6 { wide.clone() } else { near };
                    assert_eq!(array.remove(range.clone()), model.extract_if(range, |_, _| true).count());
                }
                _ => copies.push((array.clone(), model.clone())),
            }
            assert_eq!((array.len(), array.end()), (model.len(), model.keys().next_back().map_or(0, |last| last + 1)));
            assert_eq!(array.get(other).map(|item| item.to_vec()).as_ref(), model.get(&other));
            let wanted = model.range(wide.clone()).rev().map(|(index, bytes)| (*index, Item::Bytes(bytes)));
            assert_eq!(owned(array.range(wide).rev()), owned(wanted));
            assert!(array.slices().all(|slice| (1..=Slice::ELEMENTS).contains(&slice.count())));
        }
        for (array, model) in copies.into_iter().chain([(array, model)]) {
            assert_eq!(owned(array.iter()), Vec::from_iter(model));
        }
    }
}

#[test]
fn memory_follows_the_elements_that_are_left() {
    for order in [|i| i, |i| 9_999 - i] {
        let mut array = Array::new();
        (0..10_000).for_each(|i| assert!(array.set(order(i), Item::Int(1000))));
        assert!(array.memory() < 8 * array.len(), "{}", array.memory());
        (0..100).for_each(|i| assert_eq!(array.remove(100 * i + 1..=100 * i + 99), 99));
        assert!(array.memory() < 40 * array.len(), "{}", array.memory());
    }
}
