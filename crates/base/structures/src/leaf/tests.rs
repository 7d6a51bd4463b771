use proptest::prelude::*;

use super::*;
use crate::codec::tests::text;
use crate::defrag::{Cursor, Defrag, MoveAll};

type Plain = (u8, u64, Vec<Vec<u8>>);

fn items(row: &Plain) -> Vec<Item<'_>> {
    row.2.iter().map(Item::from).collect()
}

fn check(leaf: &Leaf, model: &[Plain]) {
    let plain = |row: Row<'_>| (row.tag(), row.number(), row.items().map(|item| item.to_vec()).collect::<Vec<_>>());
    assert_eq!(leaf.iter().map(plain).collect::<Vec<_>>(), model);
    let part = model.len() / 3..model.len() * 3 / 4;
    assert!(leaf.rows(part.clone()).rev().map(plain).eq(model[part].iter().rev().cloned()));
    for (index, (tag, _, texts)) in model.iter().enumerate() {
        let first = model.iter().position(|row| row.0 == *tag && row.2[0] == texts[0]);
        assert_eq!(leaf.find(*tag, &texts[0]).map(|(index, _)| index), first);
        assert_eq!(plain(leaf.row(index)), model[index]);
    }
    assert!(leaf.find(0, b"absent:123").is_none());
    let is_outside = |text: &[u8]| !leaf.0.bytes().as_ptr_range().contains(&text.as_ptr()) && !text.is_empty();
    let long = leaf.iter().flat_map(|row| row.items()).map(|item| match item {
        Item::Bytes(text) if is_outside(text) => size_class(text.len()),
        _ => 0,
    });
    assert_eq!(leaf.footprint(), size_class(leaf.size()) + long.sum::<usize>());
    let (mut used, mut copy) = (0, leaf.clone());
    copy.for_each_item(copy.all_bodies(), |item| used |= u32::from(templates::bit(item)));
    assert_eq!(used + 1, 1 << leaf.templates().count(), "each template is in use");
}

fn row() -> impl Strategy<Value = Plain> {
    let number =
        prop_oneof![6 => 1000..1200u64, 2 => (0..9u64).prop_map(|n| n << 60), 1 => any::<u64>(), 1 => Just(!0)];
    (0..4u8, number, proptest::collection::vec(text(), 1..3))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: if cfg!(miri) { 1 } else { 100 }, failure_persistence: None, ..Default::default() })]

    #[test]
    fn a_leaf_is_a_vector_of_rows(
        steps in proptest::collection::vec((0..16u8, any::<usize>(), row()), 1..if cfg!(miri) { 20 } else { 120 }),
    ) {
        let (mut leaf, mut model) = (Leaf::new(), Vec::<Plain>::new());
        for (what, at, mut row) in steps {
            let (index, before) = (at % model.len().max(1), leaf.footprint());
            match if model.is_empty() { 15 } else { what } {
                0 | 1 => {
                    let rows = index..model.len().min(index + usize::from(row.0 | what));
                    leaf.remove(rows.clone());
                    model.drain(rows);
                    assert!(leaf.footprint() <= before);
                }
                2 => {
                    let keep = if model[index].2[0].len() > 230 { 0 } else { at % 2 };
                    leaf.replace_from(index, keep, &items(&row)[keep..]);
                    model[index].2.splice(keep.., row.2.drain(keep..));
                }
                3 => {
                    let (to, (tag, _, texts)) = ((at >> 32) % model.len(), model.remove(index));
                    leaf.move_row(index, to, row.1);
                    model.insert(to, (tag, row.1, texts));
                }
                4 => {
                    let moves = |index: usize| at >> (index % 64) & 1 == 1;
                    let (mut other, mut next) = (leaf.extract(|index, _| moves(index)), 0..);
                    let moved: Vec<_> = model.extract_if(.., |_| next.next().is_some_and(moves)).collect();
                    check(&leaf, &model);
                    check(&other, &moved);
                    let both = leaf.footprint() + other.footprint();
                    if leaf.try_append(&mut other, 0) {
                        assert!(leaf.footprint() <= both);
                    } else {
                        assert!(leaf.try_append(&mut other, usize::MAX));
                    }
                    check(&other, &[]);
                    model.extend(moved);
                }
                5 => {
                    leaf = leaf.clone();
                    leaf.defrag(&mut Defrag::new(&MoveAll, Cursor::default(), 1));
                }
                6 => {
                    let mut builder = Builder::new();
                    for row in model.iter().rev() {
                        match items(row)[..] {
                            [item] if at % 2 == 0 => builder.push_alone(row.0, row.1, item),
                            _ => builder.push(row.0, row.1, &items(row)),
                        }
                    }
                    builder.reverse();
                    leaf = builder.finish();
                    builder.push(row.0, row.1, &items(&row));
                }
                7 | 8 => {
                    row.2 = vec![vec![row.0; 225 + at % 500]];
                    leaf.insert_alone(index, row.0, row.1, items(&row)[0]);
                    model.insert(index, row);
                }
                _ => {
                    let index = at % (model.len() + 1);
                    leaf.insert(index, row.0, row.1, &items(&row));
                    model.insert(index, row);
                }
            }
            check(&leaf, &model);
        }
    }
}

#[test]
fn a_verbatim_leaf_and_its_parts_lend_their_texts() {
    let mut leaf = Leaf::new();
    leaf.keep_verbatim();
    leaf.set_flag(true);
    leaf.insert(0, 0, 0, &[b"12345".into()]);
    let mut part = leaf.extract(|_, _| true);
    part.insert(1, 0, 0, &[b"user:12345".into()]);
    assert!(part.iter().all(|row| matches!(row.key(), Item::Bytes(_))));
    assert!(
        leaf.try_append(&mut part, 0) && leaf.is_verbatim() && part.is_verbatim() && leaf.flag() && leaf.len() == 2
    );
}

#[test]
fn a_built_leaf_has_room_for_its_common_template_in_any_order() {
    let rare = ('g'..='z').map(|letter| format!("{letter}:{letter}:123"));
    let names = Vec::from_iter(rare.chain((100..200).map(|id| format!("a:long:common:prefix:{id}"))));
    let size = |names: &mut dyn Iterator<Item = &String>| {
        let mut builder = Builder::new();
        names.for_each(|name| builder.push(0, 0, &[name.as_bytes().into()]));
        builder.finish().size()
    };
    assert!(size(&mut names.iter()) * 100 < size(&mut names.iter().rev()) * 102);
}

#[test]
fn rows_share_a_template_until_the_last_one_leaves() {
    let mut leaf = Leaf::new();
    for id in 0..40 {
        leaf.insert(id, 0, 5000 + id as u64, &[format!("secret:{}", 100_000 + id).as_bytes().into()]);
    }
    assert_eq!(leaf.size(), 8 + 2 + 9 + 40 * 8);
    leaf.insert(0, 0, 5000, &[b"plain".into()]);
    leaf.remove(1..41);
    assert!(memchr::memmem::find(leaf.0.bytes(), b"secret").is_none());
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_leaf_with_room_takes_any_row() {
    let (mut leaf, text) = (Leaf::new(), [b'x'; codec::MAX_TEXT]);
    while leaf.has_room() {
        leaf.insert(leaf.len(), 0, 0, &[Item::Int(1)]);
    }
    leaf.remove(0..1);
    leaf.insert(9, 1, u64::MAX, &[(&text).into(), (&text).into(), Item::Int(i64::MIN)]);
    assert_eq!(leaf.find(1, &text).map(|(index, row)| (index, row.number())), Some((9, u64::MAX)));
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn items_of_any_two_lengths_leave_room_for_an_integer_and_for_the_loss_of_their_templates() {
    let text = |len: usize| format!("{:x>1$}", ":123", len).into_bytes();
    let mut full = Builder::new();
    ('a'..='p').for_each(|letter| full.push(0, 0, &[format!("{letter}_:123").as_bytes().into()]));
    let full = full.finish();
    let lengths = || [5, 9, 10, 60].into_iter().chain(110..135).chain(170..240);
    for (name, value) in lengths().flat_map(|name| lengths().map(move |value| (text(name), text(value)))) {
        let items = [(&name).into(), (&value).into(), Item::Int(i64::MIN)];
        let (mut leaf, mut merged) = (Leaf::new(), full.clone());
        leaf.insert(0, 0, 0, &items);
        leaf.insert(1, 0, 0, &items[..1]);
        leaf.replace_from(1, 1, &items[1..2]);
        leaf.replace_from(1, 2, &items[2..]);
        assert!(merged.try_append(&mut leaf, usize::MAX));
        assert!(merged.rows(16..18).all(|row| row.items().eq(items)));
    }
}

#[test]
#[should_panic = "at most two items"]
fn a_row_that_is_too_long_frees_nothing_twice() {
    let mut leaf = Leaf::new();
    leaf.insert(0, 0, 0, &[Item::Bytes(&[b'x'; 300])]);
    leaf.replace(0, &[Item::Bytes(&[b'x'; 120]); 3]);
}

#[test]
#[should_panic = "a row has a name"]
fn an_empty_row_is_not_taken_for_a_wide_one() {
    Leaf::new().insert(0, 0, 0, &[]);
}

#[test]
#[should_panic = "a leaf has room"]
#[cfg_attr(miri, ignore = "slow")]
fn more_rows_than_the_header_counts_are_refused() {
    let mut builder = Builder::new();
    (0..=MAX_ROWS).for_each(|_| builder.push(0, 0, &[Item::Int(0)]));
    builder.finish();
}
