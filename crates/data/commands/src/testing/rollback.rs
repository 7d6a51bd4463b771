//! A rollback restores every type exactly, after any commands, and the undo log does not grow with the size of a value.

use std::collections::{BTreeMap, BTreeSet};

use e2e::workload::{Comparison, Form, Workload, foundation};
use keyspace::{ShardId, Space, UnixMillis};
use structures::entry::Payload;
use value::{Expiring, Limits, Value};

use super::Keyspace;

/// Commands that the workload lacks, or would rarely aim at the right value.
const EXTRA: &[&str] = &[
    "SETRANGE s:1 20000 far",
    "APPEND s:1 more",
    "SETBIT s:1 4097 1",
    "BITFIELD s:1 INCRBY u16 2040 7 INCRBY i64 100000 1",
    "RENAME s:1 s:3",
    "RENAME s:3 s:1",
    "PFDEBUG TODENSE p:1",
    "LTRIM l:1 2 2",
    "RPUSH l:1 a b c d e f g h i j k",
    "LREM l:1 0 c",
    "PEXPIRE l:3 5",
    "HPEXPIRE h:1 5 FIELDS 2 field:2 field:7",
    "SADDEX t:1 PX 5 MEMBERS 2 3 8",
    "XADD g:1 IDMPAUTO ann * f v",
    "COPY g:1 g:2 REPLACE",
    "COPY v:1 v:2 REPLACE",
    "RENAME v:1 v:3",
    "RENAME a:1 a:3",
    "XREADGROUP GROUP group:1 bob COUNT 20 STREAMS e:1 >",
    "XGROUP DELCONSUMER e:1 group:1 bob",
];

impl Keyspace {
    fn space(&mut self) -> Space<'_> {
        let inner = &mut self.0;
        let held = (0u16..).map(ShardId).zip(inner.shards.iter_mut()).collect();
        let mut space = Space::new(inner.map, held, inner.db, UnixMillis(inner.now));
        space.undo = inner.undo.take();
        space
    }

    /// Every key with its expiry, access word, encoding and contents. The contents are exact but for the order of hash tables.
    fn state(&self) -> BTreeMap<(u16, String), String> {
        let mut all = BTreeMap::new();
        for (number, db) in self.shards.iter().flat_map(|shard| shard.present()) {
            for view in db.views() {
                let contents = match view.payload() {
                    Payload::Int(n) => n.to_string(),
                    Payload::Bytes { bytes, raw } => format!("{} {raw}", bytes.escape_ascii()),
                    Payload::Id(id) => format!("{} false", id.item().text().escape_ascii()),
                    Payload::Value(value) => format!("{} {}", value.encoding(), contents(value)),
                };
                let key = (number.0, view.key().escape_ascii().to_string());
                all.insert(key, format!("{:?} {:x} {contents}", view.expire(), view.access()));
            }
        }
        all
    }
}

fn contents(value: &Value) -> String {
    fn sorted<T: std::fmt::Debug>(items: impl Iterator<Item = T>) -> String {
        format!("{:?}", items.map(|item| format!("{item:?}")).collect::<BTreeSet<_>>())
    }
    match value {
        Value::Raw(raw) => {
            String::from_utf8_lossy(&raw.bytes()).into_owned() + &structures::hash::hash(&raw.bytes()).to_string()
        }
        Value::List(list) => format!("{:?}", list.storage()),
        Value::Set(set) => {
            format!("{} {}", set.expiring(), sorted(set.iter().map(|it| (it, set.expire_at(i64::MIN, &it.text())))))
        }
        Value::Hash(hash) => format!("{} {}", hash.expiring(), sorted(hash.iter())),
        Value::Zset(zset) => format!("{:?}", zset.iter().collect::<Vec<_>>()),
        Value::Extension(other) if other.get::<value::VectorSet>().is_none() => format!("{other:?}"),
        Value::Stream(stream) => {
            let groups = stream.groups.iter().map(|(name, group)| {
                let first = value::StreamId::MIN;
                let consumers: Vec<_> = group.consumers().collect();
                (name, group.last_id, group.entries_read, consumers, group.pending_from(first).collect::<Vec<_>>())
            });
            format!("{:?} {} {:?}", stream.log, sorted(groups), stream.producers)
        }
        Value::Extension(set) => {
            let set = set.get::<value::VectorSet>().unwrap();
            let elements = set.places().map(|at| {
                let links: Vec<Vec<_>> = (0..=set.level(at)).map(|level| set.neighbours(at, level).collect()).collect();
                (at, set.name(at), set.find(set.name(at)), set.attributes(at), set.components(at), links)
            });
            format!("{} {} {} {}", set.len(), set.described(), set.top_level(), sorted(elements))
        }
    }
}

fn assert_same(
    found: &BTreeMap<(u16, String), String>,
    wanted: &BTreeMap<(u16, String), String>,
    batch: &[Vec<Vec<u8>>],
) {
    if let Some(key) = found.keys().chain(wanted.keys()).find(|key| found.get(key) != wanted.get(key)) {
        let lines: Vec<String> = batch.iter().map(|words| e2e::words::join(words)).collect();
        panic!("{key:?} is\n{:?}\ninstead of\n{:?}\nafter {lines:#?}", found.get(key), wanted.get(key));
    }
}

/// Rolls random batches back on one keyspace, then commits them there and runs them without an undo log on a twin.
fn rolls_back(limits: Limits, seed: u64, mut between: impl FnMut(&mut Keyspace)) {
    // A script that empties or swaps databases is final first.
    let is_undone = |name: &str| !["FLUSHDB", "FLUSHALL", "SWAPDB"].contains(&name);
    let mut workload = Workload::strict(seed, is_undone);
    let (mut s, mut twin) = (Keyspace::new(), Keyspace::new());
    for keyspace in [&mut s, &mut twin] {
        keyspace.env.limits = limits;
        foundation().iter().for_each(|words| drop(keyspace.raw(words)));
    }
    let split = |line: &str| line.split(' ').map(|word| word.as_bytes().to_vec()).collect::<Vec<_>>();
    let repeats = |form: &Form| form.comparison != Comparison::Chance;
    let (forms, mut changed) = (workload.forms().len(), 0);
    for round in 0..forms.div_ceil(8) * 2 {
        // Neighbouring forms work on the same type, so their instances meet at the same keys.
        let near = (0..64).map(|n| (round * 8 + n * 5 % 16) % forms);
        let mut batch: Vec<_> = near.map(|form| (repeats(&workload.forms()[form]), workload.of(form).words)).collect();
        for n in 0..8 {
            let instance = workload.any();
            batch.insert(n * 8, (repeats(instance.form), instance.words));
            batch.insert(n * 9, (true, split(EXTRA[(round * 3 + n) % EXTRA.len()])));
        }
        batch.retain(|(_, words)| s.knows(words));
        let all: Vec<_> = batch.iter().map(|(_, words)| words.clone()).collect();
        (s.now, twin.now) = (s.now + 10, twin.now + 10);
        between(&mut s);
        between(&mut twin);

        let before = s.state();
        s.undo = Some(Box::default());
        all.iter().for_each(|words| drop(s.raw(words)));
        changed += usize::from(s.undo.as_ref().is_some_and(|undo| !undo.is_empty()));
        let emptied = s.space().rollback();
        s.undo = emptied;
        assert_same(&s.state(), &before, &all);

        for (_, words) in batch.iter().filter(|(repeats, _)| *repeats) {
            s.raw(words);
            twin.raw(words);
        }
        s.space().keep();
        assert_same(&s.state(), &twin.state(), &all);
    }
    assert!(changed > forms / 8);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_rollback_restores_values_in_their_default_encodings() {
    rolls_back(Limits::default(), 1, |_| ());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_rollback_restores_compressed_values() {
    let mut compressed = 0;
    rolls_back(Limits::default(), 3, |it| it.0.shards.iter_mut().for_each(|shard| compressed += shard.compress_all()));
    assert!(compressed > 50, "only {compressed} values were compressed");
}

#[test]
fn a_rollback_restores_values_that_span_many_nodes() {
    let limits = Limits {
        hash_listpack_entries: 2,
        set_intset_entries: 2,
        set_listpack_entries: 2,
        zset_listpack_entries: 2,
        list_listpack_size: 4,
        list_compress_depth: 1,
        stream_node_entries: 3,
        hll_sparse_bytes: 20,
        ..Limits::default()
    };
    rolls_back(limits, 2, |_| ());
}

#[test]
fn a_rollback_restores_the_lfu_counter_of_a_key_that_was_read() {
    let mut s = Keyspace::new();
    s.env.lfu = true;
    s.run("SET k v");
    let before = s.run("OBJECT FREQ k");
    s.undo = Some(Box::default());
    s.run("GET k");
    assert_ne!(s.run("OBJECT FREQ k"), before);
    s.space().rollback();
    assert_eq!(s.run("OBJECT FREQ k"), before);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_undo_log_of_a_small_change_is_small_whatever_the_size_of_the_value() {
    let mut s = Keyspace::new();
    s.env.limits = Limits { list_listpack_size: 2, stream_node_entries: 2, ..Limits::default() };
    s.run("SETBIT bits 8000000 1");
    s.run("PFADD hll a");
    s.run("PFDEBUG TODENSE hll");
    s.run(&format!("HSET wide f {}", "x".repeat(100_000)));
    s.run("XGROUP CREATE stream g 0 MKSTREAM");
    for n in 1..=1000 {
        for line in ["RPUSH list #", "XADD stream #-0 f v", "ARSET array #00000 v", "SADD set m#", "ZADD zset # m#"] {
            s.run(&line.replace('#', &n.to_string()));
        }
        s.run(&format!("XREADGROUP GROUP g c{n} STREAMS stream >"));
        s.run(&format!("VADD vectors VALUES 2 {} {} e{n} EF 4 M 4", n % 37, n / 37 + 1));
    }
    for (key, change) in [
        ("bits", "SETBIT bits 77 1"),
        ("bits", "BITFIELD bits SET u8 0 1 SET u8 7000000 1"),
        ("hll", "PFADD hll b"),
        ("wide", "HSET wide other v"),
        ("list", "LMOVE list list LEFT RIGHT"),
        ("list", "LREM list 0 500"),
        ("stream", "XADD stream MAXLEN 999 * f v"),
        ("stream", "XACK stream g 500-0"),
        ("array", "ARSET array 7 v"),
        ("set", "SREM set m7"),
        ("zset", "ZINCRBY zset 1 m7"),
        ("vectors", "VADD vectors VALUES 2 5 5 new M 4"),
    ] {
        let before = s.state();
        s.undo = Some(Box::default());
        for line in [change, &format!("EXPIRE {key} 100"), &format!("RENAME {key} moved"), "MOVE moved 1"] {
            assert!(!s.run(line).starts_with('-'), "{line}");
        }
        let bytes = s.undo.as_ref().map_or(0, |undo| undo.bytes());
        assert!((1..4096).contains(&bytes), "{change}: {bytes} bytes");
        s.space().rollback();
        assert_same(&s.state(), &before, &[]);
    }
}
