use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::defrag::{Cursor, Defrag, MoveAll};
use crate::leaf::Row;
use crate::packed::size_class;
use crate::random::Random;
use crate::undo::{Meter, Record};

type Entry = (Vec<u8>, (Vec<u8>, Option<i64>));
type Model = BTreeMap<Vec<u8>, (Vec<u8>, Option<i64>)>;

fn entry(row: Row<'_>) -> Entry {
    let Element { items: [name, value], expire } = Element::of(row);
    (name.to_vec(), (value.to_vec(), expire))
}

fn without_repeats(entries: Vec<Entry>) -> Model {
    let (len, model) = (entries.len(), Model::from_iter(entries));
    assert_eq!(len, model.len());
    model
}

fn text(n: u64) -> Vec<u8> {
    match n % 16 {
        0..3 => n.to_string(),
        3..7 => format!("order:{n}"),
        7 => format!("0{n}"),
        8 => format!("{:032X}", u128::from(n) * 0x9e37_79b9_7f4a_7c15_f39c_c060),
        9 => format!("{}:{n}", char::from(b'a' + (n % 23) as u8)),
        10 => format!("{n:x>115}"),
        11 => format!("{n:y>len$}", len = 121 + (n * n) as usize % 9000),
        _ => n.to_string().bytes().map(|digit| char::from(digit + b'A' - b'0')).collect(),
    }
    .into_bytes()
}

fn put(pages: &mut Pages<2>, name: &[u8], value: &[u8], expire: Option<i64>) {
    pages.edit(name, |place| place.set(Element { items: [name.into(), value.into()], expire }));
}

fn members<'a>(names: impl IntoIterator<Item = &'a Vec<u8>>) -> Pages<1> {
    let mut pages = Pages::default();
    names.into_iter().for_each(|name| pages.edit(name, |it| it.set(Element { items: [name.into()], expire: None })));
    pages
}

/// Checks the tallies below a slot, and returns its bytes.
fn check_slot<const N: usize>(slot: &Slot) -> usize {
    match &slot.content {
        Content::Page(Page { leaf, .. }) => {
            assert!(slot.tally.len == leaf.len() && slot.tally.earliest <= earliest::<N>(slot));
            leaf.footprint()
        }
        Content::Node(node) => {
            assert_eq!(slot.tally.len, node.slots.iter().map(|slot| slot.tally.len).sum::<usize>());
            assert!(node.slots.len() > 1);
            assert!(node.slots.iter().all(|child| slot.tally.earliest <= earliest::<N>(child)));
            size_class(size_of_val(&*node.slots)) + node.slots.iter().map(check_slot::<N>).sum::<usize>()
        }
    }
}

fn earliest<const N: usize>(slot: &Slot) -> i64 {
    match &slot.content {
        Content::Page(page) => Element::<N>::expiries(&page.leaf).min().unwrap_or(i64::MAX),
        Content::Node(node) => node.slots.iter().map(earliest::<N>).min().unwrap(),
    }
}

fn check(pages: &Pages<2>, model: &Model) {
    assert_eq!(check_slot::<2>(&pages.root), pages.memory);
    assert_eq!(&without_repeats(pages.iter().map(entry).collect()), model);
    assert_eq!(pages.expiring(), model.values().filter(|(_, expire)| expire.is_some()).count());
    for (index, row) in pages.iter().enumerate() {
        assert_eq!(pages.row(index).key(), row.key());
        assert!(row.key().with_bytes(|name| pages.contains(hash(name), name)));
    }
}

/// A snapshot or a scan in progress.
struct Walk {
    cursor: u64,
    expected: Model,
    got: Vec<Entry>,
}

impl Walk {
    fn of(model: &Model) -> Walk {
        Walk { cursor: 0, expected: model.clone(), got: Vec::new() }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn pages_are_a_map_under_snapshots_rollbacks_scans_and_defragmentation(seed: u64, names in 50..2500u64) {
        let (mut random, mut pages, mut model) = (Random::new(seed), Pages::<2>::default(), Model::new());
        let (mut snapshots, mut scan, mut recorded) = ([None, None], Walk::of(&model), None);
        let (mut defrag_at, steps) = (Cursor::default(), 4 * names);
        // Names that share their first digits make deep nodes.
        let deep = (0..).map(|n| format!("deep:{n}").into_bytes()).filter(|name| hash(name) >> 55 == 77);
        let deep = Vec::from_iter(deep.take(120));
        for step in 0..steps {
            let mut below = |n: u64| random.draw() % n;
            let is_shrinking = step > steps / 2;
            let name = match model.range(text(below(names))..).next() {
                Some((name, _)) if is_shrinking => name.clone(),
                _ if below(8) == 0 => deep[below(120) as usize].clone(),
                _ => text(below(names)),
            };
            let (memory, expire) = (pages.footprint(), (below(3) == 0).then(|| below(1000) as i64 - 5));
            match below(1000) {
                0..850 if below(10) < if is_shrinking { 9 } else { 1 } => {
                    prop_assert_eq!(pages.edit(&name, |place| place.remove()), model.remove(&name).is_some());
                    prop_assert!(pages.footprint() <= memory);
                }
                0..850 => {
                    let value = text(below(500));
                    put(&mut pages, &name, &value, expire);
                    model.insert(name.clone(), (value, expire));
                }
                850..900 => {
                    let exists = model.get_mut(&name).map(|(_, own)| *own = expire).is_some();
                    prop_assert_eq!(pages.edit(&name, |place| place.set_expire(expire)), exists);
                    prop_assert!(expire.is_some() || pages.footprint() <= memory);
                }
                900..910 => {
                    let (now, most, removes, mut due) = (below(300) as i64, below(30) as usize, below(2) == 0, Vec::new());
                    let count = model.values().filter(|(_, expire)| expire.is_some_and(|at| at < now)).count();
                    prop_assert_eq!(pages.count_due(now), count);
                    pages.find_due(now, below(u64::MAX), most, |element| {
                        assert!(element.expire.is_some_and(|at| at < now));
                        due.push(element.items[0].to_vec());
                        removes
                    });
                    prop_assert_eq!(due.len(), count.min(most));
                    for name in due.iter().filter(|_| removes) {
                        prop_assert!(pages.edit(name, |place| place.remove()) && model.remove(name).is_some());
                        scan.expected.remove(name);
                    }
                    prop_assert!(!removes || count >= most || pages.earliest_expire().is_none_or(|at| at >= now));
                }
                910..960 => {
                    let k = below(2) as u8;
                    let slot: &mut Option<Walk> = &mut snapshots[usize::from(k)];
                    match slot.take() {
                        None => {
                            pages.begin_snapshot(k);
                            *slot = Some(Walk::of(&model));
                        }
                        Some(_) if below(30) == 0 => pages.abandon_snapshot(k),
                        Some(mut walk) => {
                            let budget = 1 + below(2 * names) as usize;
                            if let Some(cursor) = pages.walk_snapshot(k, walk.cursor, budget, |row| walk.got.push(entry(row))) {
                                *slot = Some(Walk { cursor, ..walk });
                            } else {
                                pages.end_snapshot(k);
                                prop_assert!(without_repeats(walk.got) == walk.expected);
                            }
                        }
                    }
                }
                960..980 => {
                    scan.cursor = pages.scan(scan.cursor, below(100) as usize, |row| scan.got.push(entry(row)));
                    if scan.cursor == 0 {
                        let Walk { expected, got, .. } = std::mem::replace(&mut scan, Walk::of(&model));
                        let got = without_repeats(got);
                        prop_assert!(expected.keys().all(|name| got.contains_key(name)));
                    }
                }
                980..990 => {
                    let mut defrag = Defrag::new(&MoveAll, defrag_at, below(50));
                    pages.defrag(&mut defrag);
                    defrag_at = defrag.cursor().unwrap_or_default();
                    prop_assert_eq!(pages.footprint(), memory);
                }
                990..999 => match recorded.take() {
                    None => {
                        pages.record(&Meter::default());
                        recorded = Some(model.clone());
                    }
                    Some(_) if below(2) == 0 => pages.commit(),
                    Some(before) => {
                        pages.rollback();
                        model = before;
                        scan.expected.retain(|name, _| model.contains_key(name));
                    }
                },
                _ => {
                    let (mut clone, mut got) = (pages.clone(), Vec::new());
                    clone.begin_snapshot(0);
                    prop_assert!(clone.walk_snapshot(0, 0, usize::MAX, |row| got.push(entry(row))).is_none());
                    prop_assert!(without_repeats(got) == model);
                    check(&clone, &model);
                }
            }
            let found = pages.find(hash(&name), &name).map(|it| (it.items[1].to_vec(), it.expire));
            prop_assert_eq!((found.as_ref(), pages.len()), (model.get(&name), model.len()));
            if found.is_none() {
                scan.expected.remove(&name);
            }
        }
        check(&pages, &model);
        let plain = Model::from_iter((0..names).map(text).chain(deep).map(|name| (name.clone(), (name, None))));
        check(&Pages::from_distinct(plain.keys().map(|name| [name.into(); 2]), false), &plain);
        model.keys().for_each(|name| assert!(pages.edit(name, |place| place.remove())));
        prop_assert_eq!(pages.footprint(), Pages::<2>::default().footprint());
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn ids_take_few_bytes_also_after_most_are_removed() {
    let names = Vec::from_iter((1_000_000..1_020_000).map(|n| format!("order:{n}").into_bytes()));
    let mut pages = members(&names);
    assert!(pages.footprint() < 10 * pages.len(), "{}", pages.footprint());
    names[1000..].iter().for_each(|name| assert!(pages.edit(name, |place| place.remove())));
    assert!(pages.footprint() < 12 * pages.len(), "{}", pages.footprint());
    assert_eq!(check_slot::<1>(&pages.root), pages.memory);
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn values_just_above_a_size_class_take_about_as_much_as_an_allocation_for_each_field() {
    for len in [129, 135, 161, 193] {
        let mut pages = Pages::default();
        (0..3000).for_each(|n: u128| put(&mut pages, &n.to_be_bytes(), &vec![b'v'; len], None));
        // A table took 11 bytes for each field, and a field 4 beside its name and value.
        assert!(
            100 * pages.footprint() <= 106 * pages.len() * (11 + size_class(4 + 16 + len)),
            "{len}: {}",
            pages.footprint()
        );
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn cursors_are_small_and_any_number_is_one() {
    let pages = members(&Vec::from_iter((0..5000).map(|n| format!("m{n}").into_bytes())));
    let (mut cursor, mut seen) = (0, BTreeSet::new());
    loop {
        cursor = pages.scan(cursor, 10, |row| assert!(seen.insert(row.key().to_vec())));
        assert!(cursor < 5000);
        if cursor == 0 {
            break;
        }
    }
    assert_eq!(seen.len(), 5000);
    assert_eq!(pages.scan(u64::MAX, 10, |_| panic!("no hash is that high")), 0);
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn defragmentation_moves_every_allocation() {
    let mut pages = members(&Vec::from_iter((0..3000).map(text).chain((115..260).map(|len| vec![b'z'; len]))));
    /// A member has its own allocation if it does not fit a row, or nearly fills a size class.
    fn is_long(len: usize) -> bool {
        len > 231 || (len > 120 && size_class(len) <= len * 17 / 16)
    }
    fn allocations(slot: &Slot) -> u64 {
        1 + match &slot.content {
            Content::Page(page) => page.leaf.iter().filter(|row| is_long(row.key().len())).count() as u64,
            Content::Node(node) => node.slots.iter().map(allocations).sum(),
        }
    }
    let mut defrag = Defrag::new(&MoveAll, Cursor::default(), u64::MAX);
    pages.defrag(&mut defrag);
    assert_eq!(defrag.hits, allocations(&pages.root));
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_snapshot_copies_few_long_values_at_once() {
    let mut pages = Pages::default();
    (0..100).for_each(|n: u32| put(&mut pages, &n.to_be_bytes(), &vec![b'v'; 40_000], None));
    pages.begin_snapshot(0);
    let mut cursor = Some(0);
    while let Some(from) = cursor {
        let mut rows = 0;
        cursor = pages.walk_snapshot(0, from, 1, |_| rows += 1);
        assert!(rows <= 7);
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_search_after_all_expiries_were_extended_is_bounded() {
    let mut pages = Pages::default();
    for expire in [10, 99] {
        (0..20_000).for_each(|n: u32| put(&mut pages, &n.to_be_bytes(), &[b'v'; 120], Some(expire)));
    }
    let mut search = || {
        pages.find_due(50, 0, 1, |_| panic!("nothing is due"));
        pages.earliest_expire()
    };
    assert_eq!(search(), Some(10));
    assert!((0..5).any(|_| search() == Some(99)));
}
