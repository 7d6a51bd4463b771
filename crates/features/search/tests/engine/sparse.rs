//! Large schemas, of whose fields a document has few.

use std::collections::BTreeMap;

use proptest::prelude::*;
use structures::random::Random;

use crate::store::{Store, hash, words};

/// A type, a value in a hash and in JSON, and a clause that matches it.
const KINDS: [(&str, &str, &str, &str); 6] = [
    ("TAG", "red", r#""red""#, "{red}"),
    ("TAG SORTABLE INDEXEMPTY", "Red,blue", r#"["Red","blue"]"#, "{blue}"),
    ("NUMERIC", "7", "7", "[7 7]"),
    ("GEO", "1,2", r#""1,2""#, "[1 2 1 km]"),
    ("TEXT SORTABLE", "fox", r#""fox""#, "fox"),
    ("VECTOR FLAT 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2", "00", "[48,48]", "[VECTOR_RANGE 1 $q]"),
];

/// Field `n` has the kind `kind(n)`.
struct Catalogue<K> {
    store: Store,
    is_json: bool,
    kind: K,
}

impl<K: Fn(usize) -> usize> Catalogue<K> {
    fn new(fields: usize, is_json: bool, kind: K) -> Self {
        let store = Store::new(if is_json { "ON JSON SCHEMA $.id NUMERIC" } else { "SCHEMA id NUMERIC" }, &[]);
        let mut catalogue = Catalogue { store, is_json, kind };
        catalogue.add_fields(0..fields);
        catalogue
    }

    fn add_fields(&mut self, fields: std::ops::Range<usize>) {
        let root = if self.is_json { "$." } else { "" };
        let schema = fields.map(|n| format!(" {root}f{n} AS f{n} {} INDEXMISSING", KINDS[(self.kind)(n)].0));
        let line = format!("SCHEMA ADD{}", String::from_iter(schema));
        let altered = self.store.index.definition().alter(&words(&line), false).unwrap();
        self.store.index.alter(altered.definition.into());
    }

    fn set(&mut self, key: usize, fields: &[usize]) {
        let value = if self.is_json {
            let members = fields.iter().map(|n| format!(r#""f{n}":{}"#, KINDS[(self.kind)(*n)].2));
            json::read::document(format!("{{{}}}", Vec::from_iter(members).join(",")).as_bytes()).unwrap()
        } else {
            hash(&String::from_iter(fields.iter().map(|n| format!("f{n} {} ", KINDS[(self.kind)(*n)].1)))).into()
        };
        self.store.set(key, value, None);
    }

    fn memory(&self) -> usize {
        self.store.index.memory()
    }
}

#[test]
fn memory_follows_the_values_and_not_the_schema() {
    const DOCS: usize = 1000;
    const FIELDS: usize = 30;
    let shapes: [fn(usize) -> usize; 2] = [|key| key % FIELDS, |key| key * FIELDS / DOCS];
    for (kind, field) in (0..KINDS.len()).flat_map(|kind| shapes.map(|shape| (kind, shape))) {
        let [mut spread, mut same] = [(); 2].map(|()| Catalogue::new(FIELDS, false, |_| kind));
        let empty = spread.memory();
        for key in 0..DOCS {
            spread.set(key, &[field(key)]);
            same.set(key, &[0]);
        }
        let (bytes, dense_bytes) = (spread.memory(), same.memory());
        assert!(bytes < dense_bytes + 80 * DOCS + 3000 * FIELDS, "{}: {bytes} and {dense_bytes}", KINDS[kind].0);
        (0..DOCS).for_each(|key| spread.store.remove(key));
        assert_eq!(spread.memory(), empty);
    }
}

#[test]
fn memory_returns_whichever_documents_remain() {
    const DOCS: usize = 1500;
    let mut full = Catalogue::new(10, false, |n| n % 3);
    (0..DOCS).for_each(|key| full.set(key, &Vec::from_iter(0..10)));
    let choices: [fn(&usize) -> bool; 3] = [|key| *key < DOCS - 30, |key| *key >= 30, |key| key % 50 > 0];
    for is_removed in choices {
        let mut store = full.store.clone();
        (0..DOCS).filter(is_removed).for_each(|key| store.remove(key));
        assert!(store.index.memory() < full.memory() / 6, "{} of {}", store.index.memory(), full.memory());
    }
}

#[test]
fn a_small_index_is_small() {
    let mut catalogue = Catalogue::new(50, false, |_| 0);
    catalogue.set(1, &Vec::from_iter(0..50));
    assert!(catalogue.memory() < 50 * 3000, "{}", catalogue.memory());
}

fn run(seed: u64, is_json: bool) {
    const KEYS: usize = 400;
    let (mut catalogue, mut random) = (Catalogue::new(24, is_json, |n| n % KINDS.len()), Random::new(seed));
    let (mut model, mut versions, mut fields) = (BTreeMap::new(), Vec::new(), 24);
    for (removal_percent, most_fields) in [(0, 3), (10, 40), (90, 3), (10, 6)] {
        for _ in 0..2 * KEYS {
            let key = random.below(KEYS);
            if random.below(100) < removal_percent {
                catalogue.store.remove(key);
                model.remove(&key);
            } else {
                let own = Vec::from_iter((0..=random.below(most_fields)).map(|_| random.below(fields)));
                catalogue.set(key, &own);
                model.insert(key, own);
            }
        }
        versions.push((catalogue.store.clone(), model.clone(), fields));
        catalogue.add_fields(fields..fields + 6);
        fields += 6;
    }
    for (store, model, fields) in versions {
        for n in 0..fields {
            let keys = |has: bool| {
                let mut keys = Vec::from_iter(model.keys().filter(|key| model[key].contains(&n) == has));
                keys.sort_by_cached_key(|key| key.to_string());
                Vec::from_iter(keys.iter().map(|key| key.to_string())).join(" ")
            };
            assert_eq!(store.keys(&format!("`@f{n}:{}` PARAMS 2 q 00", KINDS[n % KINDS.len()].3)), keys(true));
            assert_eq!(store.keys(&format!("ismissing(@f{n})")), keys(false));
        }
    }
    model.keys().for_each(|key| catalogue.store.remove(*key));
    assert_eq!(catalogue.memory(), Catalogue::new(fields, is_json, catalogue.kind).memory());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2, max_shrink_iters: 0, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn each_field_has_exactly_its_documents(seed: u64) {
        run(seed, false);
        run(seed, true);
    }
}
