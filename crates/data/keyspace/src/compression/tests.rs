//! Tests of compression in a shard.

use std::sync::Arc;

use smallvec::SmallVec;
use structures::random::Random;
use value::StringRef;

use super::*;
use crate::{
    AccessClock, Account, DbIndex, Expiry, Ledger, NewEntry, NewValue, Shard, ShardId, ShardMap, Space, UnixMillis,
};

const ANY: Goal = Goal::Compress { idle_at: None, retries: false, has_room: false };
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
        shard.compression.configure(true, LIMIT);
        shard.compression.compressor.compress(b"a");
        shard.compression.compressor.start_training(true).unwrap().run(|| ());
        Fixture { shard, ledger }
    }

    fn space(&mut self) -> Space<'_> {
        Space::new(self.shard.map, SmallVec::inline([(ShardId(0), &mut self.shard)]), DbIndex(1), UnixMillis(0))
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
        while let Some(next) = self.shard.collect(cursor, goal, &mut batch) {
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
        let compression = self.shard.compression.clone();
        while compression.make_room(None, 1, &mut |_, f| f(&mut self.shard)) != Step::Finished {}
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
        let idle_at = Some((now, AccessClock::at(now, false, 10, 1)));
        it.pass(Goal::Compress { idle_at, retries: false, has_room: true });
        assert_eq!(it.is_compressed("k"), is_idle);
    }
}

#[test]
fn an_incompressible_value_is_tried_once_until_it_is_overwritten() {
    for len in [300, 3000] {
        let (mut it, mut random) = (Fixture::new(ShardMap::new(1)), Random::new(1));
        it.set("k", &Vec::from_fn(len, |_| random.draw() as u8));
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
fn a_sparse_string_is_compressed_only_if_that_is_smaller_and_is_sparse_again_afterwards() {
    let (mut random, mut outcomes) = (Random::new(1), Vec::new());
    for (run, bits) in [(5000, 0), (0, 3), (0, 100), (0, 300), (0, 1000)] {
        let mut bytes = vec![0; 60_000];
        bytes[..run].fill(b'a');
        (0..bits).for_each(|_| bytes[random.below(8000)] = 1 << random.below(8));
        let mut it = Fixture::new(ShardMap::new(1));
        let key = it.shard.map.key(b"k");
        it.space().load_string(&key, &bytes, Expiry::None);
        let before = it.shard.db(DbIndex(1)).memory();
        it.pass(ANY);
        assert!(it.shard.db(DbIndex(1)).memory() <= before, "{bits} bits");
        outcomes.push(it.is_compressed("k"));
        it.pass(Goal::Expand);
        assert!(matches!(it.get("k"), string @ StringRef::Sparse(_) if string.bytes() == bytes));
        it.pass(ANY);
        it.space().edit_string(&key, None, |string| string.extend(b"a")).unwrap();
        assert!(matches!(it.get("k"), StringRef::Sparse(_)));
    }
    assert_eq!(outcomes[..2], [true, false]);
}

#[test]
fn an_edited_string_is_compressed_again_however_often_it_was_edited() {
    let mut it = Fixture::new(ShardMap::new(1));
    let key = it.shard.map.key(b"k");
    it.set("k", &[b'a'; 1000]);
    for round in 0..6 {
        assert!(!it.is_compressed("k"));
        if round % 2 == 0 {
            it.pass(ANY)
        } else {
            it.sweep()
        }
        assert!(it.is_compressed("k"), "round {round}");
        it.space().edit_string(&key, None, |string| string.extend(b"a")).unwrap();
        it.shard.compression.sweep.renew();
    }
    assert_eq!(it.get("k").to_vec(), [b'a'; 1006]);
}

#[test]
fn one_operation_that_edits_everything_stays_near_the_limit() {
    for has_undo in [false, true] {
        let mut it = Fixture::new(ShardMap::new(1));
        let names = Vec::from_fn(100, |name| name.to_string());
        names.iter().for_each(|name| it.set(name, &[b'a'; 10_000]));
        it.pass(ANY);
        it.shard.compression.configure(true, 200_000);
        let mut space = it.space();
        space.undo = has_undo.then(Box::default);
        for name in &names {
            space.edit_string(&space.key(name.as_bytes()), Some(0..1), |string| string.write_at(0, b"b")).unwrap();
        }
        if has_undo {
            assert!(space.compression().unwrap().compressor.totals.values.get() > 170, "with those of the log");
            space.rollback();
        }
        drop(space);
        assert!(it.ledger.bytes(Account::Keyspace) < 230_000);
        assert_eq!(it.is_compressed("0"), has_undo);
        assert!(names.iter().all(|name| it.get(name).to_vec()[..2] == *if has_undo { b"aa" } else { b"ba" }));
    }
}

#[test]
fn a_hot_string_is_stored_plain_while_there_is_room() {
    for (reads, has_room, is_compressed) in [(8, true, false), (7, true, true), (100, false, true)] {
        let mut it = Fixture::new(ShardMap::new(1));
        it.set("k", &[b'a'; 1000]);
        it.pass(ANY);
        (0..reads).for_each(|_| drop(it.get("k").bitmap()));
        it.pass(Goal::Compress { idle_at: None, retries: false, has_room });
        assert_eq!((it.is_compressed("k"), it.get("k").to_vec()), (is_compressed, vec![b'a'; 1000]));
    }
}

#[test]
fn a_sweep_goes_on_only_while_it_saves_memory() {
    for is_compressible in [true, false] {
        let (mut it, mut random) = (Fixture::new(ShardMap::new(1)), Random::new(1));
        it.sweep();
        for name in 0..200 {
            let bytes = Vec::from_fn(1000, |_| if is_compressible { b'a' } else { random.draw() as u8 });
            it.set(&name.to_string(), &bytes);
        }
        it.shard.compression.sweep.grant(10_000);
        it.sweep();
        let totals = &it.shard.compression.compressor.totals;
        assert_eq!(totals.values.get(), if is_compressible { 200 } else { 0 });
        assert!(totals.rejections.get() < 40, "{}", totals.rejections.get());
    }
}

#[test]
fn a_load_compresses_only_what_does_not_fit_plain() {
    let (mut it, room) = (Fixture::new(ShardMap::new(1)), 2500.into());
    for name in ["a", "b", "c"] {
        let key = it.shard.map.key(name.as_bytes());
        let mut entry =
            NewEntry::new(DbIndex(1), &key, NewValue::Bytes(&[b'a'; 1000]), None, 0, &mut Default::default());
        it.shard.compression.compress_loaded(&mut entry, &room);
        it.space().insert_new(entry);
    }
    assert_eq!(["a", "b", "c"].map(|name| it.is_compressed(name)), [false, false, true]);
}

#[test]
fn ticks_do_not_prolong_a_search() {
    let mut it = Fixture::new(ShardMap::new(1));
    let compression = it.shard.compression.clone();
    let steps = std::iter::repeat_with(|| {
        let step = compression.make_room(None, 1, &mut |_, f| f(&mut it.shard));
        if compression.sweep.has_credit() {
            compression.sweep.tick();
        }
        step
    });
    assert!(steps.take(300_000).any(|step| step == Step::Finished));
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
