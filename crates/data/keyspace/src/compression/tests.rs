//! Tests of compression in a shard.

use std::sync::Arc;

use smallvec::smallvec;
use structures::random::Random;
use value::StringRef;

use super::*;
use crate::{AccessClock, Account, DbIndex, Expiry, Ledger, Shard, ShardId, ShardMap, Space, UnixMillis};

const ANY: Goal = Goal::Compress { idle_at: None, retries: false };
const LIMIT: u64 = 1 << 30;

struct Fixture {
    shard: Shard,
    ledger: Arc<Ledger>,
}

impl Fixture {
    /// A shard that compresses without a dictionary.
    fn new(map: ShardMap) -> Self {
        let (mut shard, ledger) = (Shard::new(2, map), Arc::default());
        shard.declare_in(&ledger);
        shard.compression.set_mode(Mode::On);
        shard.compression.compressor.compress(b"a");
        shard.compression.compressor.start_training(true).unwrap().run(|| ());
        Fixture { shard, ledger }
    }

    fn space(&mut self) -> Space<'_> {
        Space::new(self.shard.map, smallvec![(ShardId(0), &mut self.shard)], DbIndex(1), UnixMillis(0))
    }

    fn set(&mut self, name: &str, bytes: &[u8]) {
        let key = self.shard.map.key(name.as_bytes());
        self.space().set_string(&key, bytes, Expiry::None);
    }

    fn get(&self, name: &str) -> StringRef<'_> {
        self.shard.db(DbIndex(1)).get(&self.shard.map.key(name.as_bytes())).unwrap().string().unwrap()
    }

    fn is_compressed(&self, name: &str) -> bool {
        matches!(self.get(name), StringRef::Compressed(_))
    }

    fn collect(&mut self, goal: Goal) -> Batch {
        let (mut cursor, mut batch) = (Cursor::default(), Batch::default());
        while let Some(next) = self.shard.collect(cursor, goal, true, &mut batch) {
            cursor = next;
        }
        batch.compress(&self.shard.compression.compressor);
        batch
    }

    fn pass(&mut self, goal: Goal) {
        let mut batch = self.collect(goal);
        self.shard.apply(&mut batch);
    }

    fn sweep(&mut self) {
        while self.shard.compression.has_credit() {
            self.shard.compress_some();
        }
    }
}

#[test]
fn the_ledger_follows_compression_and_expansion() {
    for map in [ShardMap::new(1), ShardMap::by_slot(1)] {
        let mut it = Fixture::new(map);
        let lengths = [255, 256, 512, 513, 20_000, 65_536, 65_537];
        lengths.iter().for_each(|len| it.set(&len.to_string(), &vec![b'x'; *len]));
        let plain = it.ledger.bytes(Account::Keyspace);
        it.pass(ANY);
        assert_eq!(lengths.map(|len| it.is_compressed(&len.to_string())), [false, true, true, true, true, true, false]);
        assert!(it.ledger.bytes(Account::Keyspace) < plain - 85_000);
        it.pass(Goal::Expand);
        assert_eq!(it.ledger.bytes(Account::Keyspace), plain);
        assert!(lengths.iter().all(|len| it.get(&len.to_string()).to_vec() == vec![b'x'; *len]));
    }
}

#[test]
fn a_write_during_compression_wins() {
    let mut it = Fixture::new(ShardMap::new(1));
    ["changed", "same"].iter().for_each(|name| it.set(name, &[b'a'; 300]));
    let mut batch = it.collect(ANY);
    it.set("changed", &[b'b'; 300]);
    it.shard.apply(&mut batch);
    assert!(it.is_compressed("same"));
    assert_eq!(it.get("changed").to_vec(), [b'b'; 300]);
}

#[test]
fn a_pass_waits_until_a_value_is_idle() {
    let mut it = Fixture::new(ShardMap::new(1));
    it.set("k", &[b'a'; 300]);
    for (now, is_idle) in [(UnixMillis(9_000), false), (UnixMillis(10_000), true)] {
        it.pass(Goal::Compress { idle_at: Some((now, AccessClock::at(now, false, 10, 1))), retries: false });
        assert_eq!(it.is_compressed("k"), is_idle);
    }
}

#[test]
fn an_incompressible_value_is_tried_once_until_it_is_overwritten() {
    for len in [300, 3000] {
        let (mut it, mut random) = (Fixture::new(ShardMap::new(1)), Random::new(1));
        it.set("k", &(0..len).map(|_| random.draw() as u8).collect::<Vec<_>>());
        it.pass(ANY);
        let key = it.shard.map.key(b"k");
        it.space().set_expire(&key, Some(UnixMillis(1 << 40)));
        it.pass(ANY);
        it.sweep();
        assert_eq!(it.shard.compression.compressor.totals.rejections.get(), 1);
        it.set("k", &vec![b'a'; len]);
        it.pass(ANY);
        assert!(it.is_compressed("k"));
    }
}

#[test]
fn a_string_that_is_edited_again_is_compressed_only_if_that_avoids_eviction() {
    let mut it = Fixture::new(ShardMap::new(1));
    let key = it.shard.map.key(b"k");
    it.set("k", &[b'a'; 1000]);
    for is_compressed in [true, true, false] {
        it.pass(ANY);
        assert_eq!(it.is_compressed("k"), is_compressed);
        it.space().edit_string(&key, None, |string| string.extend(b"a")).unwrap();
    }
    it.shard.compression.note_eviction();
    it.shard.compress_some();
    assert!(!it.is_compressed("k"));
    it.shard.compression.forget_writes();
    it.sweep();
    assert!(it.is_compressed("k"));
    assert_eq!(it.get("k").to_vec(), [b'a'; 1003]);
}

#[test]
fn near_the_limit_writes_compress_unless_the_key_keeps_changing() {
    let mut it = Fixture::new(ShardMap::new(1));
    it.set("early", &[b'a'; 1000]);
    it.shard.compression.set_memory(LIMIT, LIMIT);
    it.set("once", &[b'a'; 1000]);
    (0..100).for_each(|_| it.set("hot", &[b'a'; 1000]));
    assert_eq!(["early", "once", "hot"].map(|name| it.is_compressed(name)), [false, true, false]);
    it.sweep();
    assert_eq!(["early", "hot"].map(|name| it.is_compressed(name)), [true, false]);
    assert_eq!(it.shard.compression.compressor.totals.compressions.get(), 3);
}

#[test]
fn a_load_compresses_strings_that_edits_create() {
    let mut it = Fixture::new(ShardMap::new(1));
    it.shard.compression.set_mode(Mode::Loading);
    it.set("grown", b"a");
    for name in ["new", "grown"] {
        let key = it.shard.map.key(name.as_bytes());
        it.space().edit_string(&key, None, |string| string.extend(&[b'a'; 1000])).unwrap();
        assert!(it.is_compressed(name), "{name}");
    }
}

#[test]
fn flushing_the_last_key_drops_the_dictionary() {
    let mut it = Fixture::new(ShardMap::new(1));
    it.set("k", &[b'a'; 1000]);
    for (db, is_trained) in [(0, true), (1, false)] {
        it.space().flush(DbIndex(db));
        it.space().forget_values();
        assert_eq!(it.shard.compression.compressor.is_trained(), is_trained);
    }
}
