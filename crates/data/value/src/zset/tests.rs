//! Sorted sets against a sorted vector.

use proptest::prelude::*;
use structures::number;

use super::*;
use crate::random::test_rng;

type Model = Vec<(Vec<u8>, f64)>;

fn elements<'a>(items: impl Iterator<Item = (Item<'a>, f64)>) -> Model {
    items.map(|(member, score)| (member.to_vec(), score)).collect()
}

/// The ranks of the elements that are `inside`.
fn ranks(model: &Model, inside: impl Fn(&[u8], f64) -> bool) -> Vec<usize> {
    (0..model.len()).filter(|i| inside(&model[*i].0, model[*i].1)).collect()
}

fn sort(model: &mut Model) {
    model.sort_by(|(a, x), (b, y)| x.partial_cmp(y).unwrap().then_with(|| a.cmp(b)));
}

#[test]
fn encodings_change_where_the_peer_changes_them() {
    let limits = Limits { zset_listpack_entries: 2, zset_listpack_value: 5, ..Limits::default() };
    let mut zset = Zset::new();
    assert_eq!(zset.insert(b"a", 1.0, &limits), Change::Added);
    assert_eq!(zset.insert(b"b", 1.0, &limits), Change::Added);
    assert_eq!(zset.insert(b"b", 2.5, &limits), Change::Updated { old: 1.0 });
    assert_eq!(zset.insert(b"b", 2.5, &limits), Change::Same);
    assert_eq!(zset.encoding(), "listpack");
    zset.insert(b"c", 0.0, &limits);
    assert_eq!((zset.encoding(), zset.len()), ("skiplist", 3));
    zset.remove(b"a");
    zset.compact(&limits);
    assert_eq!(zset.encoding(), "listpack");
    let mut zset = Zset::new();
    zset.insert(b"longer", 1.0, &limits);
    assert_eq!(zset.encoding(), "skiplist");
    let mut zset = Zset::new();
    zset.prepare(3, 1, &limits);
    assert_eq!(zset.encoding(), "skiplist");
}

#[test]
fn scores_are_stored_as_the_peer_stores_them() {
    let mut zset = Zset::new();
    for (member, score) in [("i", 3.0), ("f", 1.5), ("n", f64::NEG_INFINITY), ("z", -0.0)] {
        zset.insert(member.as_bytes(), score, &Limits::default());
    }
    let wanted: Listpack = [
        Item::from(b"n"),
        Item::from(b"-inf"),
        Item::from(b"z"),
        Item::Int(0),
        Item::from(b"f"),
        Item::from(b"1.5"),
        Item::from(b"i"),
        Item::Int(3),
    ]
    .into_iter()
    .collect();
    assert_eq!(zset.listpack().unwrap().as_bytes(), wanted.as_bytes());
}

#[test]
fn listpacks_of_others_are_checked() {
    let from = |items: &[&[u8]]| Zset::from_listpack(&items.iter().copied().collect(), &Limits::default());
    assert!(from(&[b"b", b"1", b"a", b"2", b"c", b"2"]).is_some());
    assert!(from(&[b"b", b"1", b"c", b"2", b"a", b"2"]).is_none());
    assert!(from(&[b"b", b"2", b"c", b"1"]).is_none());
    assert!(from(&[b"b", b"1", b"b", b"2"]).is_none());
    assert!(from(&[b"b", b"nan"]).is_none());
    assert!(from(&[b"b", b"x"]).is_none());
    assert!(from(&[b"b"]).is_none());
}

#[test]
fn a_listpack_may_be_larger_than_a_leaf() {
    let limits = Limits { zset_listpack_entries: 1500, ..Limits::default() };
    let (mut zset, name) = (Zset::new(), |i: i32| format!("{i:x<60}-{:x<3}", i % 7).into_bytes());
    (0..1500).for_each(|i| _ = zset.insert(&name(i), -f64::from(i % 9) * 1e10, &limits));
    assert!(matches!(zset.repr.get(), DualRef::Big(_)) && zset.tree().is_none());
    assert_eq!(zset.insert(&name(1), 2.5, &limits), Change::Updated { old: -1e10 });
    assert_eq!((zset.encoding(), zset.score(&name(1494)).map(f64::to_bits)), ("listpack", Some(0)));
    assert_eq!(zset.scan(0, 1, |_, _| ()), 0);
    let loaded = Zset::from_listpack(&zset.listpack().unwrap(), &limits).unwrap();
    assert_eq!((loaded.encoding(), elements(loaded.iter())), ("listpack", elements(zset.iter())));
    assert!(matches!(loaded.repr.get(), DualRef::Big(_)));
    zset.insert(b"one more", -0.0, &limits);
    assert!(zset.is_skiplist() && zset.score(b"one more").unwrap().is_sign_negative());
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_large_listpack_of_short_elements_is_a_tree() {
    let limits = Limits { zset_listpack_entries: 100_000, ..Limits::default() };
    let mut zset = Zset::new();
    (0..20_000).for_each(|i: i32| _ = zset.insert(i.to_string().as_bytes(), f64::from(-i), &limits));
    let loaded = Zset::from_listpack(&zset.listpack().unwrap(), &limits).unwrap();
    let copied = Zset::from_elements(zset.iter(), &limits);
    for zset in [zset, loaded, copied] {
        assert!(matches!(zset.repr.get(), DualRef::Big(_)));
        assert_eq!((zset.encoding(), zset.len(), zset.rank(b"0")), ("listpack", 20_000, Some(19_999)));
    }
}

#[test]
fn a_small_set_takes_no_more_than_its_listpack() {
    let members: [fn(i32) -> String; _] = [
        |i| format!("{}", 20 + i),
        |i| format!("{}{}", char::from(b'a' + (i % 26) as u8), char::from(b'a' + (i / 26) as u8)),
        |i| format!("player:{}", 1000 + i),
        |i| if i < 4 { format!("a:long:common:prefix:{}", 1000 + i) } else { format!("{}", 20 + i) },
    ];
    let scores: [fn(i32) -> f64; _] = [
        |i| (i % 10).into(),
        |i| f64::from(i % 10) / 10.0,
        |i| 1.8e12 + f64::from(i),
        |i| if i == 70 { 0.1 } else { (i << 16).into() },
    ];
    let limits = Limits::default();
    let listpack = |zset: &Zset| zset.listpack().unwrap().into_owned();
    for (member, score) in members.into_iter().flat_map(|member| scores.map(|score| (member, score))) {
        let mut zset = Zset::new();
        for (i, score) in (0..128).map(|i| (i, score(i))).chain((0..128).map(|i| (i, 1.0))) {
            zset.insert(member(i).as_bytes(), score, &limits);
            assert!(zset.memory() <= listpack(&zset).memory(), "{zset:?}");
            if i % 25 == 0 {
                assert!(Zset::from_listpack(&listpack(&zset), &limits).unwrap().memory() <= zset.memory(), "{zset:?}");
                assert!(Zset::from_elements(zset.iter(), &limits).memory() <= zset.memory(), "{zset:?}");
            }
        }
        (0..127).for_each(|i| _ = zset.remove(member(i).as_bytes()));
        assert!(zset.memory() <= listpack(&zset).memory(), "{zset:?}");
    }
    let mut zset = Zset::new();
    (0..100).for_each(|i| _ = zset.insert(members[2](i).as_bytes(), scores[2](i), &limits));
    assert!(2 * zset.memory() < listpack(&zset).memory());
}

#[test]
fn a_skiplist_of_a_few_long_members_is_one_leaf_that_acts_as_a_tree() {
    let (limits, mut zset, mut tree) = (Limits::default(), Zset::new(), Zset::new());
    tree.prepare(usize::MAX, 0, &limits);
    let member = |n: u8| [b'a' + n * 2 % 25, b'a' + n / 25].repeat(40);
    for n in 0..70 {
        for zset in [&mut zset, &mut tree] {
            zset.prepare(1, 80, &limits);
            zset.insert(&member(n), -f64::from(n % 7), &limits);
        }
        let mut loader = Loader::default();
        zset.iter().rev().for_each(|(member, score)| assert!(loader.add(&member.text(), score)));
        for zset in [&zset, &Zset::from_loader(&mut loader, &limits), &Zset::from_elements(tree.iter(), &limits)] {
            assert!(zset.is_skiplist() && zset.listpack().is_none() && zset.is_table() == (n >= 64), "{n}");
            assert!(n >= 64 || zset.memory() <= size_class(16 + 85 * zset.len()), "{n}");
            assert_eq!(format!("{zset:?}"), format!("{tree:?}"));
            let (min, max) = (LexBound::parse(b"[f").unwrap(), LexBound::parse(b"(r").unwrap());
            assert_eq!(zset.ranks_by_lex(min, max), tree.ranks_by_lex(min, max));
        }
    }
}

#[test]
fn members_just_above_a_size_class_do_not_take_the_next_one() {
    for len in [260, 325, 520] {
        let (limits, mut zset, mut rng) = (Limits::default(), Zset::new(), test_rng(1));
        (0..1000).for_each(|n| _ = zset.insert(format!("{n:x>len$}").as_bytes(), (rng() % 1_000_000) as f64, &limits));
        assert!(zset.memory() < 1000 * len * 6 / 5, "{len}: {}", zset.memory());
        assert!(Zset::from_elements(zset.iter(), &limits).memory() <= zset.memory());
    }
}

#[test]
fn a_rollback_restores_the_sign_of_a_zero() {
    use structures::undo::Record;
    let (mut zset, limits) = (Zset::new(), Limits { zset_listpack_entries: 0, ..Limits::default() });
    zset.insert(b"a", -0.0, &limits);
    zset.tree().unwrap().record(&Default::default());
    zset.insert(b"a", 1.0, &limits);
    zset.insert(b"a", 0.0, &limits);
    zset.tree().unwrap().rollback();
    assert!(zset.score(b"a").unwrap().is_sign_negative());
}

fn member() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        4 => "[a-c]{0,2}".prop_map(String::into_bytes),
        3 => (-9i64..20).prop_map(|i| i.to_string().into_bytes()),
        3 => "(user|job):[0-9]{1,3}".prop_map(String::into_bytes),
        1 => "[a-d]{60,70}|e{250,300}".prop_map(String::into_bytes),
    ]
}

fn score() -> impl Strategy<Value = f64> {
    prop_oneof![
        4 => (-4i32..4).prop_map(f64::from),
        2 => (-40i32..40).prop_map(|i| f64::from(i) / 8.0),
        1 => prop_oneof![Just(f64::INFINITY), Just(f64::NEG_INFINITY), Just(-0.0), Just(1e300)],
    ]
}

fn limits(tiny: bool) -> Limits {
    if tiny {
        Limits { zset_listpack_entries: 5, zset_listpack_value: 8, ..Limits::default() }
    } else {
        Limits { zset_listpack_value: 100, ..Limits::default() }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

    #[test]
    fn behaves_as_a_sorted_vector(
        tiny: bool,
        steps in proptest::collection::vec((0u8..10, member(), score(), 0usize..8, 0usize..4), 0..120),
        seed: u64,
    ) {
        let limits = limits(tiny);
        let mut rng = test_rng(seed);
        let mut zset = Zset::new();
        let mut model = Model::new();
        for (step, member, score, a, b) in steps {
            match step {
                0..=5 => {
                    let wanted = match model.iter_mut().find(|(other, _)| *other == member) {
                        Some((_, old)) if *old == score => Change::Same,
                        Some((_, old)) => Change::Updated { old: std::mem::replace(old, score) },
                        None => { model.push((member.clone(), score)); Change::Added }
                    };
                    sort(&mut model);
                    zset.prepare(1, if step < 4 { member.len() } else { 0 }, &limits);
                    prop_assert_eq!(zset.insert(&member, score, &limits), wanted);
                }
                6 => {
                    let at = model.iter().position(|(other, _)| *other == member);
                    prop_assert_eq!(zset.remove(&member), at.map(|at| model.remove(at).1));
                }
                7 => {
                    let mut gone = Model::new();
                    let count = zset.remove_range(a..a + b, |member, score| gone.push((member.to_vec(), score)));
                    let end = (a + b).min(model.len());
                    let wanted: Model = if a < end { model.drain(a..end).collect() } else { Model::new() };
                    prop_assert_eq!(count, wanted.len());
                    prop_assert_eq!(gone, wanted);
                }
                8 => {
                    let popped = if a % 2 == 0 {
                        (zset.pop_min(|m, s| (m.to_vec(), s)), (!model.is_empty()).then(|| model.remove(0)))
                    } else {
                        (zset.pop_max(|m, s| (m.to_vec(), s)), model.pop())
                    };
                    prop_assert_eq!(popped.0, popped.1);
                }
                _ => zset.compact(&limits),
            }
            prop_assert_eq!(elements(zset.iter()), model.clone());
            prop_assert_eq!((zset.len(), zset.is_empty()), (model.len(), model.is_empty()));
            let at = model.iter().position(|(other, _)| *other == member);
            prop_assert_eq!(zset.rank(&member), at);
            prop_assert_eq!(zset.score(&member), at.map(|at| model[at].1));
        }
        for a in 0..=model.len() + 1 {
            for b in [a, a + 1, a + 3, usize::MAX / 2] {
                let wanted: Model = model.iter().skip(a).take(b - a).cloned().collect();
                prop_assert_eq!(elements(zset.range(a..b)), wanted.clone());
                let wanted: Model = wanted.into_iter().rev().collect();
                prop_assert_eq!(elements(zset.range(a..b).rev()), wanted);
            }
        }
        let mut scanned = Model::new();
        let mut cursor = 0;
        loop {
            cursor = zset.scan(cursor, 3, |member, score| scanned.push((member.to_vec(), score)));
            if cursor == 0 { break; }
        }
        sort(&mut scanned);
        scanned.dedup();
        prop_assert_eq!(&scanned, &model);
        for count in [0, 1, 3, model.len() + 1] {
            let mut chosen = Model::new();
            zset.sample(count, &mut rng, |member, score| chosen.push((member.to_vec(), score)));
            sort(&mut chosen);
            chosen.dedup();
            prop_assert_eq!(chosen.len(), count.min(model.len()));
            prop_assert!(chosen.iter().all(|pair| model.contains(pair)));
        }
        prop_assert_eq!(zset.random(&mut rng).is_some(), !model.is_empty());
        if let Some(pack) = zset.listpack() {
            let texts = model.iter().flat_map(|(member, score)| [member.clone(), number::double(score + 0.0).to_vec()]);
            let wanted: Listpack = texts.collect::<Vec<_>>().iter().collect();
            prop_assert_eq!(pack.as_bytes(), wanted.as_bytes());
            prop_assert_eq!(&elements(Zset::from_listpack(&pack, &limits).unwrap().iter()), &model);
        }
        prop_assert_eq!(elements(zset.clone().iter()), model);
    }

    #[test]
    fn ranges_are_those_of_a_filter(
        tiny: bool,
        same: bool,
        pairs in proptest::collection::vec((member(), score()), 0..20),
        min: (prop::sample::Index, bool),
        max: (prop::sample::Index, bool),
        extra in (member(), score(), member(), score()),
    ) {
        let limits = limits(tiny);
        let mut zset = Zset::new();
        let mut model = Model::new();
        for (member, score) in pairs {
            let score = if same { 1.0 } else { score };
            zset.insert(&member, score, &limits);
            model.retain(|(other, _)| *other != member);
            model.push((member, score));
        }
        sort(&mut model);
        let at = |index: prop::sample::Index, member: &Vec<u8>, score: f64| {
            let mut all = model.clone();
            all.push((member.clone(), score));
            all[index.index(all.len())].clone()
        };
        let (low_member, low) = at(min.0, &extra.0, extra.1);
        let (high_member, high) = at(max.0, &extra.2, extra.3);


        let (from, to) = (ScoreBound { value: low, exclusive: min.1 }, ScoreBound { value: high, exclusive: max.1 });
        let wanted = ranks(&model, |_, score| {
            (if from.exclusive { score > low } else { score >= low })
                && (if to.exclusive { score < high } else { score <= high })
        });
        prop_assert_eq!(zset.ranks_by_score(from, to).collect::<Vec<_>>(), wanted);

        if same {
            let bound = |member: &'_ Vec<u8>, exclusive: bool| -> Vec<u8> {
                [if exclusive { b"(" } else { b"[" }, &member[..]].concat()
            };
            let (from_text, to_text) = (bound(&low_member, min.1), bound(&high_member, max.1));
            let (from, to) = (LexBound::parse(&from_text).unwrap(), LexBound::parse(&to_text).unwrap());
            let wanted = ranks(&model, |member, _| {
                (if min.1 { member > &low_member[..] } else { member >= &low_member[..] })
                    && (if max.1 { member < &high_member[..] } else { member <= &high_member[..] })
            });
            prop_assert_eq!(zset.ranks_by_lex(from, to).collect::<Vec<_>>(), wanted);
            prop_assert_eq!(zset.ranks_by_lex(LexBound::NegInf, LexBound::PosInf), 0..model.len());
            prop_assert!(zset.ranks_by_lex(LexBound::PosInf, LexBound::NegInf).is_empty());
            prop_assert!(zset.ranks_by_lex(LexBound::PosInf, to).is_empty());
            prop_assert!(zset.ranks_by_lex(from, LexBound::NegInf).is_empty());
        }
    }
}
