//! A load must not choose a form that is more than 10% larger than the one that a history of writes has left.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use structures::listpack::Listpack;
use structures::pages::Pages;
use structures::record::{Arrival, NameTable};

use crate::big::MARKED_PAGE_ELEMENTS;
use crate::random::test_rng;
use crate::{Hash, Item, Limits, Set};

const SHAPES: u8 = 10;

/// Texts of one shape differ if their numbers do.
fn text(shape: u8, n: u64) -> Vec<u8> {
    match shape {
        0 => format!("{n}"),
        1 => format!("{}", 1_700_000_000_000 + 13 * n),
        2 => format!("2027-01-{n:02}"),
        3 => format!("img{n}"),
        4 => format!("order:{}", 1_000_000 + n),
        5 => format!("https://cdn.example.com/images/products/{n}.jpg"),
        6 => format!("https://cdn.example.com/a/path/that/is/too/long/for/a/listpack/images/{n}.jpg"),
        7 => format!("session:{:032x}", u128::from(n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)),
        8 => format!("{n}").bytes().map(|digit| char::from(digit - b'0' + b'm')).collect(),
        _ => return text((n % 9) as u8, n),
    }
    .into_bytes()
}

/// The hash after each kind of load: from a snapshot, and from a command of a rewritten AOF.
fn reloaded(hash: &Hash, limits: &Limits, table: &NameTable) -> [Hash; 2] {
    let texts = Vec::from_iter(hash.iter().map(|view| [view.field.to_vec(), view.value.to_vec()]));
    let fields = texts.iter().map(|[name, value]| [&name[..], value]);
    let mut read = match hash.listpack() {
        Some(pack) => Hash::from_listpack(pack.into_owned()).unwrap(),
        None => Hash::from_few(fields.clone(), limits).unwrap_or_else(|| {
            let mut read = Hash::new();
            fields.clone().for_each(|[name, value]| _ = read.set(name, value, limits));
            read
        }),
    };
    read.pack(table, Arrival::Loaded);
    let mut replayed = Hash::new();
    replayed.fill(fields, limits, table, Arrival::Loaded);
    [read, replayed]
}

#[test]
fn hashes_of_urls_under_the_same_timestamps_keep_their_size() {
    let (limits, table, mut hash) = (Limits::default(), NameTable::default(), Hash::new());
    for n in 0..33 {
        hash.set(&text(1, n), &text(5, 100_000 + n), &limits);
        hash.pack(&table, Arrival::Written);
    }
    let loads = Vec::from_iter((0..40).flat_map(|_| reloaded(&hash, &limits, &table)));
    assert_eq!(loads.iter().map(Hash::memory).max(), Some(hash.memory()));
}

#[test]
fn a_set_or_hash_that_begins_with_ids_takes_no_more_than_its_listpack() {
    let (limits, table, mut set, mut hash) = (Limits::default(), NameTable::default(), Set::new(), Hash::new());
    for name in [text(4, 0), text(4, 1)].into_iter().chain((300..420).map(|n| text(0, n))) {
        set.add(&name, &limits);
        hash.set(&name, b"20", &limits);
        hash.pack(&table, Arrival::Written);
        assert!(set.memory() <= set.listpack().unwrap().memory(), "{set:?}");
        assert!(hash.memory() <= hash.listpack().unwrap().memory(), "{hash:?}");
    }
}

/// Beyond a single page, the box of the pages counts where the rows have the size class of the listpack.
fn box_of(index: u64) -> usize {
    if index < MARKED_PAGE_ELEMENTS as u64 { 0 } else { size_of::<Pages<1>>() }
}

#[test]
fn a_hash_with_field_ttls_takes_no_more_than_a_listpack_with_their_times() {
    let (limits, mut hash, mut pack) = (Limits::default(), Hash::new(), Listpack::new());
    for n in 0..128 {
        let (name, expire) = (text(8, 1000 + n), 1_900_000_000_000 + n as i64);
        hash.set_expiring_at(0, &name, b"value", expire, &limits);
        [Item::Bytes(&name), Item::Bytes(b"value"), Item::Int(expire)].into_iter().for_each(|it| pack.push_back(it));
        assert!(hash.memory() <= pack.memory() + box_of(n) && hash.expiring() == hash.len(), "{n}");
    }
}

#[test]
fn a_set_with_member_ttls_takes_no_more_than_a_listpack_with_their_times() {
    let (mut set, mut pack) = (Set::new(), Listpack::new());
    for n in 0..128 {
        let (member, expire) = (text(8, 1000 + n), 1_900_000_000_000 + n as i64);
        assert!(set.add(&member, &Limits::default()) && set.set_expire(&member, Some(expire)));
        [Item::Bytes(&member), Item::Int(expire)].into_iter().for_each(|it| pack.push_back(it));
        assert!(
            set.memory() <= pack.memory() + box_of(n) && set.expiring() == set.len() && set.encoding() == "hashtable",
            "{n}"
        );
    }
}

#[test]
fn a_load_packs_the_integers_of_a_hash_that_has_lost_its_ids() {
    let (limits, table, mut hash) = (Limits::default(), NameTable::default(), Hash::new());
    for name in [text(4, 0), text(4, 1)].into_iter().chain((40_000..40_100).map(|n| text(0, n))) {
        hash.set(&name, b"50000", &limits);
        hash.pack(&table, Arrival::Written);
    }
    (0..2).for_each(|n| _ = hash.remove(&text(4, n)));
    assert!(reloaded(&hash, &limits, &table).iter().all(|loaded| loaded.memory() <= hash.memory()));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, rng_seed: RngSeed::Fixed(161), failure_persistence: None, ..Default::default() })]

    #[test]
    fn a_load_grows_a_hash_by_at_most_a_tenth(
        (names, values) in (0..SHAPES, 0..SHAPES),
        kept in 1..=64u64,
        (removed_names, removed_values, removed) in (0..SHAPES, 0..SHAPES, prop_oneof![0..3u64, 0..70u64]),
        seed: u64,
    ) {
        let (limits, table, mut rng) = (Limits::default(), NameTable::default(), test_rng(seed));
        let removed = Vec::from_iter((0..removed).map(|n| (text(removed_names, 100 + n), removed_values)));
        let mut hash = Hash::new();
        for (name, shape) in removed.iter().cloned().chain((0..kept).map(|n| (text(names, n), values))) {
            hash.set(&name, &text(shape, rng() % 1_000_000), &limits);
            hash.pack(&table, Arrival::Written);
        }
        removed.iter().for_each(|(name, _)| _ = hash.remove(name));
        // Many hashes have these names, so their list costs nothing, and a load has seen them before.
        let table = NameTable::default();
        let loads = Vec::from_iter((0..40).map(|_| reloaded(&hash, &limits, &table)));
        for loaded in loads.last().unwrap() {
            prop_assert!(loaded.len() == hash.len() && hash.iter().all(|it| loaded.get(&it.field.text()) == Some(it.value)));
            let is_long = hash.iter().any(|it| it.field.len().max(it.value.len()) > limits.hash_listpack_value);
            prop_assert_eq!(loaded.encoding(), if is_long { "hashtable" } else { "listpack" });
            prop_assert!(10 * loaded.memory() <= 11 * hash.memory(), "{} to {}", hash.memory(), loaded.memory());
        }
    }

    #[test]
    fn a_load_grows_a_set_by_at_most_a_tenth(
        (members, kept) in (0..SHAPES, 1..=100u64),
        (removed_members, removed) in (0..SHAPES, 0..28u64),
    ) {
        let (limits, mut set) = (Limits::default(), Set::new());
        let removed = Vec::from_iter((0..removed).map(|n| text(removed_members, 100 + n)));
        removed.iter().cloned().chain((0..kept).map(|n| text(members, n))).for_each(|it| _ = set.add(&it, &limits));
        removed.iter().for_each(|member| _ = set.remove(member));
        let mut loaded = match set.listpack() {
            Some(pack) => Set::from_listpack(pack.into_owned()).unwrap(),
            None => Set::from_distinct(&Vec::from_iter(set.iter()), &limits),
        };
        loaded.settle(&limits);
        prop_assert!(10 * loaded.memory() <= 11 * set.memory(), "{} to {}", set.memory(), loaded.memory());
    }
}
