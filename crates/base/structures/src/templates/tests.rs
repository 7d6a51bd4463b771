use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::codec::tests::text;
use crate::defrag::{Cursor, Defrag, MoveAll};
use crate::entry::{Content, Entry, Payload};
use crate::footprint::Footprint;
use crate::hash::hash;
use crate::random::Random;
use crate::table::{Probe, Table, Watch};

const EXPIRY: Option<i64> = Some(1 << 41);

/// The bytes that keys with a number and a TTL take, with 15 for each one's place in a table.
fn memory(keys: &[String], packer: &mut Packer, arrival: Arrival) -> usize {
    let entry = |key: &String| Entry::<()>::packed(key.as_bytes(), Content::Int(1), EXPIRY, packer, arrival);
    keys.iter().map(entry).map(|entry| entry.allocation_size() + 15).sum()
}

/// So many keys with a UUID for each of so many templates, one template after the other.
fn keys(name: &str, templates: usize, each: usize) -> Vec<String> {
    Vec::from_fn(templates * each, |n| format!("shop:production:{name}:{}:1234abcd-0000-4000-a000-{n:012x}", n / each))
}

fn admitted(packer: &Packer, arrival: Arrival) -> usize {
    packer.templates.0[arrival as usize].get().map_or(0, |admitted| admitted.len.load(Relaxed))
}

#[test]
fn common_keys_have_these_sizes() {
    let mut packer = Packer::default();
    for (key, size) in [
        ("ratelimit:api:192.168.100.200", 24),
        ("user:1234567:last_seen", 24),
        ("key:000000123456", 24),
        ("shop:production:refresh_token:0f8fad5b-d9cb-469f-a165-70867728950e", 32),
        ("0f8fad5bd9cb469fa16570867728950e", 32),
        ("a name without any ID", 40),
    ] {
        // The second key finds a recent template.
        for _ in 0..2 {
            let entry = Entry::<()>::packed(key.as_bytes(), Content::Int(1), EXPIRY, &mut packer, Arrival::Written);
            assert_eq!((&*entry.key(), entry.allocation_size()), (key.as_bytes(), size), "{key}");
        }
    }
}

#[test]
fn one_server_cannot_fill_the_store() {
    let most = |policy: &Policy| (0..).find(|admitted| policy.keys_needed(*admitted).is_none()).unwrap();
    assert_eq!((most(&WRITES), most(&LOADS)), (3840, 27_648));
    assert!(most(&WRITES) + most(&LOADS) + MOST_FORGIVEN < store::CAPACITY);
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn rare_templates_leave_room_for_a_later_common_one() {
    let mut packer = Packer::default();
    memory(&keys("unique", 20_000, 1), &mut packer, Arrival::Written);
    assert!((256..270).contains(&admitted(&packer, Arrival::Written)));
    memory(&keys("rare", 5000, 10), &mut packer, Arrival::Written);
    assert!(admitted(&packer, Arrival::Written) <= 768);
    let common = keys("common", 1, 2000);
    let packed = common.len() * (32 + 15);
    assert!((packed + 1..packed * 11 / 10).contains(&memory(&common, &mut packer, Arrival::Written)));
    // Another server in the process is not affected.
    assert_eq!(memory(&common, &mut Packer::default(), Arrival::Written), packed);
    let unique = keys("unique", 1, 1);
    let mut full = Packer::default();
    memory(&keys("rare", 256, 1), &mut full, Arrival::Written);
    assert_eq!(memory(&unique, &mut full, Arrival::Written), 80 + 15);
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_load_in_another_order_packs_as_much_as_the_writes() {
    let (common, rare) = (keys("common", 600, 30), keys("rare", 15_000, 3));
    for history in [[&common[..], &rare], [&rare, &common], [&common[..5000], &keys("unique", 20_000, 1)]] {
        let (mut keys, mut packer, mut random) = (history.concat(), Packer::default(), Random::new(1));
        // The keys that came before their template was admitted have expired, and were written again.
        memory(history[0], &mut packer, Arrival::Written);
        let written = memory(&keys, &mut packer, Arrival::Written);
        for at in 0..keys.len() {
            keys.swap(at, random.below(at + 1));
        }
        let loaded = memory(&keys, &mut Packer::default(), Arrival::Loaded);
        assert!(loaded <= written + written / 20, "{written} bytes were loaded as {loaded}");
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_key_is_packed_again_with_a_template_that_only_a_load_has_admitted() {
    let (mut packer, loaded) = (Packer::default(), keys("loaded", 1, 1));
    memory(&loaded, &mut packer, Arrival::Loaded);
    memory(&keys("unique", 500, 1), &mut packer, Arrival::Written);
    for (key, size) in [(&loaded[0], 32), (&keys("unknown", 1, 1)[0], 80)] {
        let mut entry = Entry::<()>::new_int(key.as_bytes(), 1, EXPIRY);
        entry.pack_key_again(packer.templates());
        assert_eq!((&*entry.key(), entry.allocation_size()), (key.as_bytes(), size));
    }
}

/// A value as text, with its kind, and its expiry.
type Held = (char, Vec<u8>, Option<i64>);
type Model = BTreeMap<Vec<u8>, Held>;

fn read(entry: &Entry<()>) -> (Vec<u8>, Held) {
    let (kind, text) = match entry.payload() {
        Payload::Int(value) => ('s', value.to_string().into_bytes()),
        Payload::Bytes { bytes, .. } => ('s', bytes.to_vec()),
        Payload::Id(id) => ('s', id.item().to_vec()),
        Payload::Value(()) => ('v', Vec::new()),
    };
    (entry.key().to_vec(), (kind, text, entry.expire()))
}

/// What a snapshot has been given, while one runs.
#[derive(Default)]
struct Snapshot(Option<Model>);

impl Watch<Entry<()>> for Snapshot {
    const ACTIVE_POSSIBLE: bool = true;

    fn active(&self) -> u8 {
        self.0.is_some().into()
    }

    fn hand_over(&mut self, _: u8, entry: &Entry<()>, _: u16) {
        let (key, held) = read(entry);
        assert_eq!(self.0.as_mut().unwrap().insert(key, held), None);
    }
}

#[derive(Default)]
struct World {
    table: Table<Entry<()>>,
    model: Model,
    packer: Packer,
    /// What packing has saved in new entries.
    saved: usize,
    snapshot: Snapshot,
    /// The snapshot's cursor, and the data at its start.
    cut: (u64, Model),
}

impl World {
    fn set(&mut self, key: &[u8], value: Option<&[u8]>, expire: Option<i64>, arrival: Arrival) {
        let id = value.and_then(Id::of);
        let content = || match (value, &id) {
            (None, _) => Content::Value(()),
            (Some(text), _) if let Some(number) = crate::number::parse_i64(text) => Content::Int(number),
            (_, Some(id)) => Content::Id(id.into()),
            (Some(text), None) => Content::Bytes(text, false),
        };
        let held = (if value.is_some() { 's' } else { 'v' }, value.unwrap_or_default().to_vec(), expire);
        let was_there = self.model.insert(key.to_vec(), held).is_some();
        match self.table.probe(hash(key), key, &mut self.snapshot) {
            Probe::Found(mut found) => {
                assert!(was_there);
                found.get_mut().set(content());
                found.get_mut().set_expire(expire);
            }
            Probe::Vacant(vacant) => {
                assert!(!was_there);
                let entry = Entry::packed(key, content(), expire, &mut self.packer, arrival);
                let plain = Entry::new(key, content(), expire).allocation_size();
                self.saved += plain.checked_sub(entry.allocation_size()).expect("packing does not grow an entry");
                vacant.insert(entry, &mut self.snapshot);
            }
        }
    }

    fn remove(&mut self, key: &[u8]) -> Option<(Entry<()>, Held)> {
        let (entry, held) = (self.table.remove(hash(key), key, &mut self.snapshot), self.model.remove(key));
        assert_eq!(entry.as_ref().map(|entry| read(entry).1), held);
        entry.zip(held)
    }

    fn rename(&mut self, from: &[u8], to: &[u8]) {
        let Some((mut entry, held)) = self.remove(from) else { return };
        self.remove(to);
        entry.rename(to);
        let plain = entry.allocation_size();
        entry.pack_key(&mut self.packer, Arrival::Written);
        assert!(entry.allocation_size() <= plain);
        self.table.insert(hash(to), entry, &mut self.snapshot);
        self.model.insert(to.to_vec(), held);
    }

    fn continue_snapshot(&mut self) {
        if self.snapshot.0.is_none() {
            self.table.begin_snapshot(0);
            (self.snapshot.0, self.cut) = (Some(Model::new()), (0, self.model.clone()));
        }
        match self.table.walk(0, self.cut.0, 20, |entry, access| self.snapshot.hand_over(0, entry, access)) {
            Some(next) => self.cut.0 = next,
            None => {
                self.table.end_snapshot(0);
                assert_eq!(self.snapshot.0.take().as_ref(), Some(&self.cut.1));
            }
        }
    }

    fn check(&mut self) {
        self.table.defrag(&mut Defrag::new(&MoveAll, Cursor::default(), u64::MAX), Entry::defrag);
        let (mut seen, mut bytes, mut cursor) = (Model::new(), self.table.memory(), 0);
        loop {
            cursor = self.table.scan(cursor, |found| {
                seen.extend([read(&found)]);
                bytes += found.allocation_size();
            });
            if cursor == 0 {
                break;
            }
        }
        assert_eq!((&seen, bytes), (&self.model, self.table.footprint()));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn a_table_of_packed_keys_is_a_map(texts in prop::collection::vec(text(), 1..60), seed: u64) {
        run(texts, seed, 1500);
    }
}

#[test]
fn packed_keys_and_values_are_read_changed_and_moved() {
    let texts =
        ["user:123456:last_seen", "job:0f8fad5b-d9cb-469f-a165-70867728950e", "0f8fad5bd9cb469fa16570867728950e", "7"];
    assert!(run(texts.map(Vec::from).into(), 1, 200) > 0);
}

/// Returns the bytes that packing has saved.
fn run(texts: Vec<Vec<u8>>, seed: u64, steps: usize) -> usize {
    let (mut world, mut random) = (World::default(), Random::new(seed));
    // Texts that differ in one byte mostly have the same template.
    let mut names = BTreeSet::from_iter(texts.clone());
    for mut text in std::iter::repeat_n(texts, 8).flatten().filter(|text| !text.is_empty()) {
        let at = random.below(text.len());
        text[at] = b"0123456789af"[random.below(12)];
        names.insert(text);
    }
    let names = Vec::from_iter(names);
    for _ in 0..steps {
        let [key, other] = [(); 2].map(|()| &names[random.below(names.len())][..]);
        let expire = [None, EXPIRY, Some(i64::MAX)][random.below(3)];
        match random.below(40) {
            0 => world.check(),
            1..4 => world.continue_snapshot(),
            4..8 => drop(world.remove(key)),
            8..12 => world.rename(key, other),
            12..16 => world.set(key, None, expire, Arrival::Loaded),
            16..22 => world.set(
                key,
                Some((random.draw() as i64 >> random.below(64)).to_string().as_bytes()),
                expire,
                Arrival::Written,
            ),
            _ => world.set(key, Some(other), expire, Arrival::Written),
        }
    }
    world.check();
    world.saved
}
