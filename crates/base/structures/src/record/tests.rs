use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proptest::prelude::*;

use super::*;
use crate::defrag::{Allocation, Cursor, Heap};
use crate::listpack::Listpack;
use crate::random::Random;

type Fields = Vec<(Vec<u8>, Vec<u8>)>;

fn pairs(fields: &Fields) -> Listpack {
    fields.iter().flat_map(|(name, value)| [&name[..], &value[..]]).collect()
}

fn record_of(pairs: &Listpack, table: &NameTable, arrival: Arrival) -> Option<Record> {
    Record::of(pairs.iter().step_by(2), pairs.iter().skip(1).step_by(2), pairs.memory(), table, arrival)
}

fn split(pairs: &Listpack) -> Option<(Buffer, Buffer)> {
    Some((encode_names(pairs.iter().step_by(2))?.0, encode_values(pairs.iter().skip(1).step_by(2))?))
}

/// A record, whatever its names look like.
fn shared(pairs: &Listpack, table: &NameTable) -> Record {
    let (names, values) = split(pairs).expect("it is within the limits");
    Record::new(table.intern(&names, Arrival::Written).unwrap(), first(pairs.len() / 2), MARK, &[&values])
}

fn with_names(names: &str) -> Listpack {
    names.split(' ').flat_map(|name| [name.as_bytes(), &b"1"[..]]).collect()
}

/// A table, and the bytes that it has reported.
fn counted() -> (NameTable, Arc<AtomicUsize>) {
    let bytes = Arc::new(AtomicUsize::new(0));
    let (table, sum) = (NameTable::default(), bytes.clone());
    table.report_to(Some(Arc::new(move |before: usize, after: usize| {
        sum.fetch_add(after.wrapping_sub(before), Relaxed);
    })));
    (table, bytes)
}

fn name(n: usize) -> Vec<u8> {
    match n {
        0 => Vec::new(),
        1 => b"-12".to_vec(),
        2 => vec![b'n'; 200],
        _ => format!("f{n}").into_bytes(),
    }
}

fn text() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        "[a-c0-9]{0,70}".prop_map(String::into_bytes),
        "(id:)?([0-9a-f]{32}|[0-9]{3,9})".prop_map(String::into_bytes),
        (100..900usize).prop_map(|len| vec![b'x'; len]),
        (any::<i64>(), 0..64u32).prop_map(|(value, shift)| (value >> shift).to_string().into_bytes()),
    ]
}

struct MoveAll;

impl Heap for MoveAll {
    fn fragmented_bytes(&self) -> u64 {
        0
    }

    fn relocate(&self, _: &Allocation, reallocate: &mut dyn FnMut()) -> bool {
        reallocate();
        true
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn a_record_is_its_fields(
        count in 1..=MOST_NAMES,
        edits in prop::collection::vec((0..70usize, prop::option::weighted(0.7, text())), 0..60),
    ) {
        let (table, bytes) = counted();
        let mut fields: Fields = (0..count).map(|n| (name(n), name(n))).collect();
        let mut record = shared(&pairs(&fields), &table);
        for (name, value) in edits.into_iter().map(|(n, value)| (name(n), value)) {
            let before = (record.clone(), fields.clone());
            let (at, memory) = (fields.iter().position(|(own, _)| *own == name), bytes.load(Relaxed) + record.memory());
            prop_assert_eq!(record.find(&name), at.map(|at| (at, &name[..])));
            if let Some(value) = value {
                let is_done = match at {
                    Some(at) => record.replace(at, &value),
                    None => record.push(&name, &value),
                };
                match at {
                    Some(at) => fields[at].1 = value,
                    None => fields.push((name, value)),
                }
                if is_done {
                    prop_assert!(split(&pairs(&fields)).is_some(), "the limits do not depend on the history");
                } else {
                    prop_assert!(record_of(&pairs(&fields), &table, Arrival::Written).is_none());
                    fields = before.1.clone();
                }
            } else {
                prop_assert_eq!(record.remove(&name), at.map(|at| fields.remove(at)).is_some());
                prop_assert!(bytes.load(Relaxed) + record.memory() <= memory);
            }
            record.defrag(&mut Defrag::new(&MoveAll, Cursor::default(), 100));
            let loaded = record_of(&pairs(&fields), &table, Arrival::Loaded).map(|it| (it, fields.clone()));
            for (record, expected) in [before, (record.clone(), fields.clone())].into_iter().chain(loaded) {
                prop_assert_eq!(record.fields(), expected.len());
                let texts = record.names().zip(record.values()).map(|(name, value)| (name.to_vec(), value.to_vec()));
                prop_assert_eq!(texts.collect::<Fields>(), expected);
            }
        }
        drop(record);
        prop_assert_eq!(bytes.load(Relaxed), 0);
    }
}

#[test]
fn defragmentation_moves_a_list_that_has_one_record() {
    let (table, pack) = (NameTable::default(), pairs(&vec![(name(3), name(4))]));
    let moves = |record: &mut Record| {
        let mut defrag = Defrag::new(&MoveAll, Cursor::default(), 100);
        record.defrag(&mut defrag);
        defrag.hits
    };
    let mut record = shared(&pack, &table);
    assert_eq!(moves(&mut record), 2);
    let second = shared(&pack, &table);
    assert_eq!((moves(&mut record), record.list_bytes().as_ptr()), (1, second.list_bytes().as_ptr()));
}

#[test]
fn threads_may_add_and_free_one_list_at_once() {
    let ((table, bytes), pack) = (counted(), pairs(&vec![(name(3), name(4))]));
    let churn = || {
        for _ in 0..if cfg!(miri) { 20 } else { 5000 } {
            let mut record = shared(&pack, &table);
            record.defrag(&mut Defrag::new(&MoveAll, Cursor::default(), 100));
            assert!(record.push(b"a name that is worth a list", b"1") && record.find(&name(3)).is_some());
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|_| _ = scope.spawn(churn)));
    assert_eq!(bytes.load(Relaxed), 0);
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_load_finds_the_list_that_hashes_had_in_common_among_hashes_with_unique_names() {
    let ((table, bytes), mut random) = (counted(), Random::new(1));
    let load = |names: Vec<String>| {
        let fields: Fields = names.into_iter().map(|name| (name.into_bytes(), b"1".to_vec())).collect();
        let record = record_of(&pairs(&fields), &table, Arrival::Loaded).expect("it is small");
        assert!(record.names().eq(fields.iter().map(|(name, _)| &name[..])));
        record
    };
    let mut records = Vec::new();
    for n in 0..3000 {
        records.push(load((0..30).filter(|_| random.below(3) > 0).map(|field| format!("field_{field}")).collect()));
        load(vec![format!("a_unique_name_{n}"), format!("another_name_{n}")]);
    }
    // Lists of their own would take 200 bytes each.
    assert!(bytes.load(Relaxed) < 10 * records.len(), "{}", bytes.load(Relaxed));
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_load_tells_apart_kinds_that_have_names_in_common() {
    let named = |prefix: &str, count: usize| Vec::from_iter((0..count).map(|n| format!("{prefix}_{n}")));
    let orders = vec![named("preference", 24), named("preference", 24).into_iter().rev().collect()];
    let tenants = Vec::from_iter((0..15).map(|n| [named("common", 8), named(&format!("tenant_{n}_own"), 8)].concat()));
    for kinds in [orders, tenants] {
        let ((table, bytes), mut random, mut records) = (counted(), Random::new(1), Vec::new());
        for kind in kinds.iter().cycle().take(6000) {
            let left = kind.iter().filter(|_| random.below(4) > 0);
            let fields: Fields = left.map(|name| (name.clone().into_bytes(), b"1".to_vec())).collect();
            let record = record_of(&pairs(&fields), &table, Arrival::Loaded).expect("it is small");
            assert!(record.names().eq(fields.iter().map(|(name, _)| &name[..])));
            records.push(record);
        }
        assert!(bytes.load(Relaxed) < 20 * records.len(), "{}", bytes.load(Relaxed));
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn only_names_that_recur_get_lists_beyond_the_first() {
    for arrival in [Arrival::Written, Arrival::Loaded] {
        let ((table, bytes), mut random) = (counted(), Random::new(1));
        let mut word = || String::from_iter((0..16).map(|_| char::from(b'a' + random.below(26) as u8)));
        let mut unique = || record_of(&with_names(&[word(), word(), word()].join(" ")), &table, arrival);
        let mut records = Vec::from_iter((0..3000).filter_map(|_| unique()));
        let before = bytes.load(Relaxed);
        records.extend((0..3000).filter_map(|_| unique()));
        assert_eq!((records.len(), bytes.load(Relaxed)), (1024, before));
        // Kinds that arrive later, in turn and among unique names, soon get their lists.
        for n in 0..2000 {
            let common = record_of(&with_names(&format!("user_id created_at kind_{}", n % 100)), &table, arrival);
            assert!(unique().is_none() && (n < 1200 || common.is_some()), "{n}");
            records.extend(common);
        }
    }
}

#[test]
fn maps_and_short_names_stay_in_their_listpack() {
    let table = NameTable::default();
    let is_record = |names| record_of(&with_names(names), &table, Arrival::Written).is_some();
    for names in [
        "owner",
        "rust go java",
        "101 202 303 404 505 606 707",
        "sku:10442 sku:99120 sku:31337 total",
        "3f2b8c1e-77aa-4d10-9e5b-0c6a1d2e4f90",
    ] {
        assert!(!is_record(names), "{names}");
    }
    for names in ["user_id created_at address", "city street iso3166_1_alpha2", "0 1 2 3 4 5 6 7 8 9 10 11"] {
        assert!(is_record(names), "{names}");
    }
    let mut record = shared(&with_names("user_id created_at"), &table);
    assert!(record.push(b"sku:10442", b"1") && !record.push(b"sku:99120", b"1"));
}

#[test]
fn a_load_shares_short_names_only_if_they_recur() {
    let (table, bytes) = counted();
    let load = |names: &str| record_of(&with_names(names), &table, Arrival::Loaded);
    assert!((0..100).all(|n| load(&format!("sku:{}", 10_000 + n / 2)).is_none()));
    assert_eq!(bytes.load(Relaxed), 0);
    let records: Vec<_> = (0..100).filter_map(|_| load("tokens updated")).collect();
    assert!(records.len() > 70, "{}", records.len());
}
