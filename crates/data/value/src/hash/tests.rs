use std::collections::BTreeMap;

use proptest::prelude::*;

use structures::defrag::{Cursor, Defrag, MoveAll};
use structures::record::{Arrival, NameTable};

use super::*;
use crate::Expiring;
use crate::random::test_rng;

type Model = BTreeMap<Vec<u8>, (Vec<u8>, Option<i64>)>;

fn fields(hash: &Hash) -> Model {
    let all: Vec<_> = hash.iter().map(|view| (view.field.to_vec(), (view.value.to_vec(), view.expire))).collect();
    let different: Model = all.iter().cloned().collect();
    assert_eq!(all.len(), different.len());
    different
}

#[test]
fn only_a_listpack_grows_towards_the_size_limit_of_a_listpack() {
    let (limits, names) = (Limits { hash_listpack_value: usize::MAX, ..Limits::default() }, NameTable::default());
    let mut hash = Hash::new();
    (0..100).for_each(|n| _ = hash.set(format!("customer:900{n:03}").as_bytes(), b"v", &limits));
    hash.pack(&names, Arrival::Loaded);
    assert!(matches!(hash.storage(), As::Leaf(_)));
    hash.set(b"long", &vec![b'x'; 200_000], &limits);
    hash.pack(&names, Arrival::Loaded);
    assert!(matches!(hash.storage(), As::Listpack(pack) if pack.len() == 202));
}

#[test]
fn encodings_change_where_the_peer_changes_them() {
    let limits = Limits { hash_listpack_entries: 2, hash_listpack_value: 5, ..Limits::default() };
    let mut hash = Hash::new();
    hash.set(b"a", b"1", &limits);
    hash.set(b"b", b"2", &limits);
    hash.set(b"b", b"33", &limits);
    assert_eq!(hash.encoding(), "listpack");
    hash.set(b"c", b"2", &limits);
    assert_eq!((hash.encoding(), hash.len()), ("hashtable", 3));
    let mut hash = Hash::new();
    hash.set(b"a", b"longer", &limits);
    assert_eq!(hash.encoding(), "hashtable");
    let mut hash = Hash::new();
    hash.prepare([&b"a"[..], b"1", b"b", b"2", b"a", b"3"], &limits);
    assert_eq!(hash.encoding(), "hashtable");
    let mut hash = Hash::new();
    hash.set(b"a", b"1", &limits);
    assert!(hash.set_expire(b"a", None) && !hash.set_expire(b"b", Some(5)));
    assert_eq!(hash.encoding(), "listpack");
    assert!(hash.set_expire(b"a", Some(5)));
    assert_eq!((hash.encoding(), hash.expiring()), ("hashtable", 1));
}

#[test]
fn listpacks_of_others_are_checked() {
    let pack = |items: &[&[u8]]| items.iter().copied().collect::<Listpack>();
    assert!(Hash::from_listpack(pack(&[b"a", b"1", b"b", b"1"])).is_some());
    assert!(Hash::from_listpack(pack(&[b"a", b"1", b"a", b"2"])).is_none());
    assert!(Hash::from_listpack(pack(&[b"a"])).is_none());
}

fn written(pairs: &[(&str, &str)], table: &NameTable) -> Hash {
    let (mut hash, fields) = (Hash::new(), pairs.iter().map(|(field, value)| [field.as_bytes(), value.as_bytes()]));
    hash.fill(fields, &Limits::default(), table, Arrival::Written);
    hash
}

#[test]
fn small_hashes_stay_in_one_block() {
    let (table, id, data) = (NameTable::default(), "0123456789abcdef0123456789abcdef", "d".repeat(150));
    let mut job = written(&[("queue_name", "welcome"), ("payload", &data), ("request_id", id)], &table);
    assert_eq!((job.encoding(), job.memory(), job.listpack().is_none()), ("hashtable", 192, true));
    job.set(b"payload", &[b'd'; 5000], &Limits::default());
    assert_eq!((job.encoding(), job.get(b"payload").unwrap().len()), ("hashtable", 5000));

    let mut cart = written(&[("sku:100001", "1"), ("sku:100002", "2"), ("sku:100003", "3")], &table);
    assert_eq!((cart.encoding(), cart.memory()), ("listpack", 40));
    cart.set_expire(b"sku:100002", Some(1_900_000_000_000));
    assert_eq!((cart.encoding(), cart.memory()), ("hashtable", 48));
}

#[test]
fn a_listpack_that_outgrows_a_leaf_keeps_its_order() {
    let (table, limits) = (NameTable::default(), Limits { hash_listpack_entries: 1000, ..Limits::default() });
    let (mut hash, mut expected) = (Hash::new(), Listpack::new());
    for n in 0..600 {
        let (field, value) = (if n < 4 { format!("sku:10000{n}") } else { format!("{n:x>64x}") }, [b'v'; 64]);
        hash.set(field.as_bytes(), &value, &limits);
        hash.pack(&table, Arrival::Written);
        expected.push_back(field.as_bytes());
        expected.push_back(&value);
    }
    assert!(hash.is_portable() && hash.listpack().unwrap().as_bytes() == expected.as_bytes());
}

#[test]
fn a_verbatim_hash_lends_its_bytes_at_any_size() {
    let (mut hash, limits) = (Hash::new(), Limits { hash_listpack_entries: 4, ..Limits::default() });
    let lends = |hash: &Hash| hash.iter().all(|it| matches!((it.field, it.value), (Item::Bytes(_), Item::Bytes(_))));
    for round in 0..2 {
        let names = || (1000..1200).map(|n| format!("id:{round}{n}").into_bytes());
        for name in names() {
            hash.set_verbatim(&name, &name, &limits);
            assert!(lends(&hash));
        }
        names().for_each(|name| assert!(hash.remove(&name) && lends(&hash)));
    }
}

fn text() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        4 => "[a-d]{0,2}".prop_map(String::into_bytes),
        4 => (-9i64..9).prop_map(|i| i.to_string().into_bytes()),
        3 => "(name_|sku:100)[a-d0-9]{1,2}".prop_map(String::into_bytes),
        1 => "[a-d]{60,150}".prop_map(String::into_bytes),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

    #[test]
    fn filling_is_setting_each_field(pairs in proptest::collection::vec([text(), text()], 1..80), most in 1..90usize, long: bool) {
        let limits = Limits { hash_listpack_entries: most, hash_listpack_value: if long { 200 } else { 64 }, ..Limits::default() };
        for pairs in [&pairs[..], &pairs[..pairs.len().div_ceil(12)]] {
            let (texts, table) = (pairs.iter().map(|[field, value]| [&field[..], value]), NameTable::default());
            let (mut expected, mut filled) = (Hash::new(), Hash::new());
            expected.prepare(texts.clone().flatten(), &limits);
            texts.clone().for_each(|[field, value]| _ = expected.set(field, value, &limits));
            filled.fill(texts.clone(), &limits, &table, Arrival::Written);
            let state = |hash: &Hash| (fields(hash), hash.listpack().map(|pack| pack.as_bytes().to_vec()));
            for hash in [filled].into_iter().chain(Hash::from_few(texts, &limits)) {
                prop_assert_eq!(state(&hash), state(&expected));
            }
        }
    }

    #[test]
    fn behaves_as_a_map(
        tiny: bool,
        kinds in 6u8..10,
        steps in proptest::collection::vec((any::<u8>(), text(), text(), -50i64..50), 0..200),
        seed: u64,
    ) {
        let limits = if tiny {
            Limits { hash_listpack_entries: 3, hash_listpack_value: 8, ..Limits::default() }
        } else {
            Limits { hash_listpack_value: 200, ..Limits::default() }
        };
        let mut rng = test_rng(seed);
        let mut hash = Hash::new();
        let mut model = Model::new();
        let names = NameTable::default();
        let (mut order, mut is_past) = (Vec::new(), false);
        for (step, field, value, time) in steps {
            let step = step % kinds;
            hash.defrag(&mut Defrag::new(&MoveAll, Cursor::default(), 100));
            if time % 2 == 0 {
                let before = hash.listpack().map(|pack| pack.as_bytes().to_vec());
                hash.pack(&names, if time % 4 == 0 { Arrival::Loaded } else { Arrival::Written });
                prop_assert_eq!(hash.listpack().map(|pack| pack.as_bytes().to_vec()), before);
            }
            match step {
                0..=3 => {
                    let old = model.insert(field.clone(), (value.clone(), None));
                    prop_assert_eq!(hash.set(&field, &value, &limits), old.is_none());
                }
                4 => {
                    let expire = model.get(&field).and_then(|(_, expire)| *expire);
                    let due = expire.is_some_and(|at| at < time);
                    let old = model.insert(field.clone(), (value.clone(), expire.filter(|_| !due)));
                    let met = if due { Met::Due } else if old.is_some() { Met::Field } else { Met::Nothing };
                    prop_assert_eq!(hash.update_at(time, &field, &value, &limits), met);
                }
                5 => prop_assert_eq!(hash.remove(&field), model.remove(&field).is_some()),
                6 => {
                    let old = model.insert(field.clone(), (value.clone(), Some(time)));
                    prop_assert_eq!(hash.set_expiring_at(i64::MIN, &field, &value, time, &limits) == Met::Nothing, old.is_none());
                }
                7 => {
                    let expire = (time > 0).then_some(time - 10);
                    prop_assert_eq!(hash.set_expire(&field, expire), model.contains_key(&field));
                    if let Some(entry) = model.get_mut(&field) { entry.1 = expire; }
                }
                _ => {
                    for name in hash.remove_expired(time, 100) {
                        let (_, expire) = model.remove(&name).unwrap();
                        prop_assert!(expire.unwrap() < time);
                    }
                    prop_assert!(model.values().all(|(_, expire)| expire.is_none_or(|at| at >= time)));
                }
            }
            prop_assert_eq!(hash.get(&field).map(|value| value.to_vec()), model.get(&field).map(|(value, _)| value.clone()));
            is_past |= step <= 4 && field.len().max(value.len()) > limits.hash_listpack_value;
            is_past |= model.len() > limits.hash_listpack_entries || hash.expiring() > 0;
            order.retain(|name| model.contains_key(name));
            order.extend((model.len() > order.len()).then(|| field.clone()));
            let pairs = order.iter().flat_map(|name| [name, &model[name].0]);
            let expected = (!is_past).then(|| pairs.collect::<Listpack>().as_bytes().to_vec());
            prop_assert_eq!(hash.listpack().map(|pack| pack.as_bytes().to_vec()), expected);
            prop_assert_eq!(hash.encoding(), if is_past { "hashtable" } else { "listpack" });
            prop_assert_eq!(hash.contains(&field), model.contains_key(&field));
            prop_assert_eq!(fields(&hash), model.clone());
            prop_assert_eq!(hash.expiring(), model.values().filter(|(_, expire)| expire.is_some()).count());
            let earliest = model.values().filter_map(|(_, expire)| *expire).min();
            prop_assert_eq!(hash.earliest_expire().is_some(), earliest.is_some());
            prop_assert!(hash.earliest_expire() <= earliest.map(|at| at.max(0)));
        }
        let mut scanned = Model::new();
        let mut cursor = 0;
        loop {
            cursor = hash.scan(cursor, 3, |view| {
                scanned.insert(view.field.to_vec(), (view.value.to_vec(), view.expire));
            });
            if cursor == 0 { break; }
        }
        prop_assert_eq!(&scanned, &model);
        for count in [0, 1, 3, model.len(), model.len() + 1] {
            let mut chosen = BTreeMap::new();
            hash.alive(i64::MIN).sample(count, &mut rng, |view| assert!(chosen.insert(view.field.to_vec(), view.value.to_vec()).is_none()));
            prop_assert_eq!(chosen.len(), count.min(model.len()));
            prop_assert!(chosen.iter().all(|(field, value)| model[field].0 == *value));
        }
        prop_assert_eq!(hash.random(&mut rng).is_some(), !model.is_empty());
        let copy = hash.clone();
        let earliest = model.values().filter_map(|(_, expire)| *expire).min().map(|at| at.max(0));
        prop_assert_eq!((copy.expiring(), copy.earliest_expire().is_some()), (hash.expiring(), earliest.is_some()));
        prop_assert!(copy.earliest_expire() <= earliest);
        prop_assert_eq!(fields(&copy), model);
    }
}
