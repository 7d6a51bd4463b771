//! A snapshot has the state of its cut, though it walks big collections element by element while keys, databases and slots
//! come and go.

use std::collections::BTreeMap;
use std::sync::Arc;

use keyspace::{BigHead, BigSink, Db, DbIndex, Deletion, Expiry, HandOver, Shard, ShardId, ShardMap, SnapshotId};
use keyspace::{DefragCounts, DefragCursor, Space, UnixMillis, WalkCursor};
use parking_lot::Mutex;
use proptest::prelude::*;
use structures::crc16;
use structures::defrag::MoveAll;
use structures::entry::{Entry, Payload};
use value::{Element, End, Hash, Item, Limits, List, Set, Stream, StreamId, Value, Zset};

const ID: SnapshotId = SnapshotId(0);
const DATABASES: u16 = 3;
/// More than a snapshot takes in one piece.
const BIG: usize = 1100;

/// The elements of a value as texts, in order.
type Elements = Vec<String>;
/// What a keyspace or a snapshot holds, by database and key.
type State = BTreeMap<(u16, String), Elements>;

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn element(element: Element<'_>) -> String {
    match element {
        Element::Member(member, _) => text(member),
        Element::Field(view) => format!("{}={}", text(&view.field.to_vec()), text(&view.value.to_vec())),
        Element::Scored(member, score) => format!("{}={score}", text(member)),
    }
}

fn elements(payload: Payload<'_, Value>) -> Elements {
    let mut all: Elements = match payload {
        Payload::Int(n) => vec![n.to_string()],
        Payload::Bytes { bytes, .. } => vec![text(bytes)],
        Payload::Id(id) => vec![text(&id.item().text())],
        Payload::Value(Value::Raw(raw)) => vec![text(&raw.bytes())],
        Payload::Value(Value::List(list)) => {
            let mut all = Vec::new();
            list.iter().for_each(usize::MAX, |item| all.push(text(&item.to_vec())));
            all
        }
        Payload::Value(Value::Set(set)) => set.iter().map(|member| text(&member.to_vec())).collect(),
        Payload::Value(Value::Hash(hash)) => hash.iter().map(|view| element(Element::Field(view))).collect(),
        Payload::Value(Value::Zset(zset)) => {
            zset.iter().map(|(member, score)| element(Element::Scored(&member.to_vec(), score))).collect()
        }
        Payload::Value(Value::Stream(stream)) => stream.log.iter().map(|entry| entry.id.to_string()).collect(),
        Payload::Value(other) => unreachable!("these tests make no {}", other.type_name()),
    };
    all.sort_unstable();
    all
}

/// A value of one of the types, with elements that `tag` tells from those of others.
fn value(kind: u8, len: usize, tag: usize) -> Value {
    let limits = Limits::default();
    let names = (0..len).map(|at| format!("{tag}:{at}"));
    match kind % 5 {
        0 => {
            let mut set = Set::new();
            for name in names {
                set.add(name.as_bytes(), &limits);
            }
            Value::from(set)
        }
        1 => {
            let mut hash = Hash::new();
            for name in names {
                hash.set(name.as_bytes(), b"v", &limits);
            }
            Value::from(hash)
        }
        2 => {
            let mut zset = Zset::new();
            for name in names {
                zset.insert(name.as_bytes(), tag as f64, &limits);
            }
            Value::from(zset)
        }
        3 => {
            let mut stream = Stream::new();
            for at in 0..len {
                let id = StreamId::new(tag as u64 + 1, at as u64);
                stream.log.append(id, &[(Item::Int(1), Item::Int(at as i64))], &limits);
            }
            Value::from(stream)
        }
        _ => {
            let mut list = List::new();
            for name in names {
                list.push(End::Back, [name.as_bytes()], &limits);
            }
            Value::from(list)
        }
    }
}

struct Node {
    map: ShardMap,
    shards: Vec<Shard>,
    cursors: Vec<WalkCursor>,
    given: Arc<Mutex<Given>>,
    bigs: Bigs,
    /// The snapshot that the three fields above are about, and those of the other one.
    id: SnapshotId,
    other: (Vec<WalkCursor>, Arc<Mutex<Given>>, Bigs),
}

#[derive(Default)]
struct Given {
    entries: Vec<((u16, String), Elements)>,
    detached: Vec<(DbIndex, Db)>,
}

impl Node {
    fn new(map: ShardMap) -> Node {
        Node {
            map,
            shards: (0..map.shards()).map(|_| Shard::new(usize::from(DATABASES), map)).collect(),
            cursors: Vec::new(),
            given: Arc::default(),
            bigs: Bigs::default(),
            id: ID,
            other: Default::default(),
        }
    }

    /// Turns to the other snapshot.
    fn switch(&mut self) {
        self.id = SnapshotId(1 - self.id.0);
        std::mem::swap(&mut self.cursors, &mut self.other.0);
        std::mem::swap(&mut self.given, &mut self.other.1);
        std::mem::swap(&mut self.bigs, &mut self.other.2);
    }

    /// Begins a snapshot of one slot, in a keyspace of one shard.
    fn begin_slot(&mut self, slot: u16) {
        self.shards[0].begin_slot_snapshot(self.id, slot, Box::new(Gather(self.given.clone())));
        self.cursors = vec![WalkCursor::of_slot(slot)];
    }

    fn space(&mut self, db: u16) -> Space<'_> {
        let shards = self.shards.iter_mut().enumerate().map(|(at, shard)| (ShardId(at as u16), shard)).collect();
        Space::new(self.map, shards, DbIndex(db), UnixMillis(1))
    }

    fn put(&mut self, db: u16, name: &str, value: Value) {
        let key = self.map.key(name.as_bytes());
        self.space(db).insert_value(&key, value, Expiry::None);
    }

    fn delete(&mut self, db: u16, name: &str) {
        let key = self.map.key(name.as_bytes());
        self.space(db).remove(&key, Deletion::Lazy);
    }

    /// RENAME, or MOVE where the databases differ.
    fn rename(&mut self, from: (u16, &str), to: (u16, &str)) {
        let (old, new) = (self.map.key(from.1.as_bytes()), self.map.key(to.1.as_bytes()));
        let mut space = self.space(from.0);
        if let Some(removed) = space.take(&old) {
            space.select(DbIndex(to.0));
            space.put(&new, removed);
        }
    }

    /// Adds an element and removes another.
    fn edit(&mut self, db: u16, name: &str, tag: usize) {
        let limits = Limits::default();
        let key = self.map.key(name.as_bytes());
        let (new, old) = (format!("new:{tag}"), format!("{}:{}", tag % 7, tag % BIG));
        let (new, old) = (new.as_bytes(), old.as_bytes());
        let mut space = self.space(db);
        if let Ok(Some(set)) = space.edit::<Set>(&key) {
            set.add(new, &limits);
            set.remove(old);
        } else if let Ok(Some(hash)) = space.edit::<Hash>(&key) {
            hash.set(new, b"v", &limits);
            hash.remove(old);
        } else if let Ok(Some(zset)) = space.edit::<Zset>(&key) {
            zset.insert(new, 1.0, &limits);
            zset.remove(old);
        } else if let Ok(Some(list)) = space.edit::<List>(&key) {
            list.push(End::Front, [new], &limits);
        } else if let Ok(Some(stream)) = space.edit::<Stream>(&key) {
            let id = stream.log.last_id.next().unwrap();
            stream.log.append(id, &[(Item::Int(1), Item::Int(2))], &limits);
            stream.log.remove(StreamId::new(tag as u64 % 7 + 1, (tag % BIG) as u64));
        }
    }

    /// Takes the keys of a name's slot out, all of which must come.
    fn take_slot(&mut self, db: u16, name: &str) {
        let slot = crc16::slot(name.as_bytes());
        let before: State = self
            .state()
            .into_iter()
            .filter(|((of, key), _)| *of == db && crc16::slot(key.as_bytes()) == slot)
            .collect();
        let at = self.map.of_slot(slot).index();
        let taken = self.shards[at].take_slot(DbIndex(db), slot);
        let after: State = taken.iter().flat_map(|part| content(db, part)).collect();
        assert_eq!(short(&after), short(&before), "what is set aside is whole");
        assert!(after == before);
    }

    fn state(&self) -> State {
        let databases = (0..DATABASES).flat_map(|db| self.shards.iter().map(move |shard| (db, shard)));
        databases.flat_map(|(db, shard)| content(db, shard.db(DbIndex(db)))).collect()
    }

    fn begin(&mut self) {
        for shard in &mut self.shards {
            shard.begin_snapshot(self.id, Box::new(Gather(self.given.clone())));
        }
        self.cursors = self.shards.iter().map(|_| WalkCursor::default()).collect();
    }

    /// One step of the walk; true at its end.
    fn step(&mut self, budget: usize) -> bool {
        let mut spent = Vec::new();
        self.shards.iter_mut().zip(&mut self.cursors).all(|(shard, cursor)| {
            shard.walk_bigs(self.id, budget, &mut self.bigs, &mut spent)
                && shard.walk_snapshot(self.id, cursor, budget)
                && !shard.has_bigs(self.id)
        })
    }

    /// Walks to the end and answers all that the snapshot was given, each once.
    fn finish(&mut self, budget: usize) -> State {
        while !self.step(budget) {}
        self.shards.iter_mut().for_each(|shard| drop(shard.end_snapshot(self.id)));
        let detached = std::mem::take(&mut self.given.lock().detached);
        for (db, mut part) in detached {
            let (mut cursor, mut sink) = (0, Gather(self.given.clone()));
            while let Some(next) = part.walk_detached(self.id, cursor, budget, &mut Vec::new(), |entry, access| {
                sink.hand_over(db, entry, access)
            }) {
                cursor = next;
            }
        }
        let mut state = State::new();
        let whole = std::mem::take(&mut self.given.lock().entries);
        for (name, elements) in whole.into_iter().chain(std::mem::take(&mut self.bigs.ended)) {
            assert!(state.insert(name.clone(), elements).is_none(), "{name:?} came twice");
        }
        state
    }
}

fn content(db: u16, part: &Db) -> impl Iterator<Item = ((u16, String), Elements)> {
    part.views().map(move |view| ((db, text(&view.key())), elements(view.payload())))
}

/// Names with the numbers of their elements, to be shown when two states differ.
fn short(state: &State) -> Vec<(u16, &str, usize)> {
    state.iter().map(|((db, key), elements)| (*db, key.as_str(), elements.len())).collect()
}

struct Gather(Arc<Mutex<Given>>);

impl HandOver for Gather {
    fn hand_over(&mut self, db: DbIndex, entry: &Entry<Value>, _access: u32) {
        self.0.lock().entries.push(((db.0, text(&entry.key())), elements(entry.payload())));
    }

    fn take(&mut self, db: DbIndex, table: Db) {
        self.0.lock().detached.push((db, table));
    }
}

/// Big collections, each of which must have as many elements as were announced.
#[derive(Default)]
struct Bigs {
    open: Option<((u16, String), usize, Elements)>,
    ended: Vec<((u16, String), Elements)>,
}

impl BigSink for Bigs {
    fn begin(&mut self, db: DbIndex, key: &[u8], head: &BigHead, value: &Value) {
        assert!(self.open.is_none(), "one at a time");
        let whole = if matches!(value, Value::List(_) | Value::Stream(_)) {
            elements(Payload::Value(value))
        } else {
            Vec::new()
        };
        self.open = Some(((db.0, text(key)), head.len, whole));
    }

    fn element(&mut self, e: Element<'_>) {
        self.open.as_mut().expect("a collection has begun").2.push(element(e));
    }

    fn end(&mut self) {
        let (name, len, mut elements) = self.open.take().expect("a collection has begun");
        assert_eq!(elements.len(), len, "the elements of {name:?}");
        elements.sort_unstable();
        self.ended.push((name, elements));
    }
}

/// Walks until a big collection has been begun and not ended.
fn walk_into_big(node: &mut Node) {
    while node.bigs.open.is_none() {
        assert!(!node.step(20), "there is a big collection");
    }
}

/// Ends the snapshot, compares it with the state at its cut, and takes another one.
fn check(node: &mut Node, at_cut: &State) {
    for wanted in [at_cut.clone(), node.state()] {
        let given = node.finish(100);
        assert_eq!(short(&given), short(&wanted));
        assert!(given == wanted, "the elements are those of the cut");
        node.begin();
    }
    node.finish(100);
}

#[test]
fn a_key_of_the_same_name_elsewhere_is_not_the_one_under_way() {
    let changes: [fn(&mut Node); 5] = [
        |node| node.delete(1, "users"),
        |node| node.put(1, "users", value(1, 3, 2)),
        |node| node.rename((1, "users"), (1, "others")),
        |node| node.rename((1, "users"), (2, "users")),
        |node| {
            node.space(0).swap_dbs(DbIndex(0), DbIndex(1));
            node.delete(0, "users");
        },
    ];
    for change in changes {
        let mut node = Node::new(ShardMap::new(1));
        node.put(0, "users", value(1, BIG, 1));
        let at_cut = node.state();
        node.begin();
        walk_into_big(&mut node);
        node.put(1, "users", value(1, 2, 1));
        change(&mut node);
        check(&mut node, &at_cut);
    }
}

#[test]
fn a_slot_is_set_aside_whole_while_it_is_walked() {
    for kind in 0..5 {
        let mut node = Node::new(ShardMap::by_slot(1));
        node.put(0, "users", value(kind, BIG, 1));
        node.put(0, "{users}2", value(kind, 3, 1));
        let at_cut = node.state();
        node.begin();
        node.step(20);
        node.take_slot(0, "users");
        check(&mut node, &at_cut);
    }
}

#[test]
fn a_database_emptied_while_it_is_walked_keeps_what_the_snapshot_lacks() {
    // So many keys that the table would shrink if one of them went.
    for keys in 8..60 {
        let mut node = Node::new(ShardMap::new(1));
        node.put(0, "first", value(0, BIG, 1));
        (0..keys + 3).for_each(|at| node.put(1, &format!("k{at}"), value(0, if at == 0 { BIG } else { 1 }, 1)));
        (keys..keys + 3).for_each(|at| node.delete(1, &format!("k{at}")));
        let at_cut = node.state();
        node.begin();
        walk_into_big(&mut node);
        node.edit(1, "k0", 1);
        node.space(0).flush(DbIndex(1));
        check(&mut node, &at_cut);
    }
}

#[test]
fn defragmentation_visits_every_key_and_element_in_short_steps() {
    const KEYS: u64 = 1000;
    const ELEMENTS: usize = 6000;
    for map in [ShardMap::new(1), ShardMap::by_slot(1)] {
        let mut node = Node::new(map);
        (0..KEYS).for_each(|at| node.put(at as u16 % DATABASES, &format!("k{at}"), value(at as u8, 3, 1)));
        (0..5).for_each(|kind| node.put(1, &format!("big{kind}"), value(kind, ELEMENTS, 1)));
        let before = node.state();
        let (mut cursor, mut counts) = (DefragCursor::default(), DefragCounts::default());
        while !cursor.is_done() {
            let hits = counts.hits;
            node.shards[0].defrag(&MoveAll, &mut cursor, 100, &mut counts);
            assert!(counts.hits - hits < 500, "one step moved {} allocations", counts.hits - hits);
        }
        assert_eq!((counts.key_hits, counts.key_misses), (KEYS + 5, 0));
        // A leaf has at most 64 elements.
        assert!(counts.hits > 2 * KEYS + 3 * ELEMENTS as u64 / 64, "{counts:?}");
        assert!(node.state() == before);
    }
}

/// Several names share a slot.
fn key_name(number: u8) -> String {
    format!("{{{}}}{number}", number % 4)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn a_snapshot_has_the_state_of_its_cut(
        by_slot in any::<bool>(),
        before in proptest::collection::vec((0..DATABASES, 0u8..10, 0u8..12), 0..30),
        steps in proptest::collection::vec((0u8..16, 0..DATABASES, 0u8..10, 0..DATABASES, 0u8..10), 0..60),
        budget in 1usize..300,
    ) {
        let mut node = Node::new(if by_slot { ShardMap::by_slot(2) } else { ShardMap::new(1) });
        // One in three values is big.
        let any_value = |kind: u8, tag| value(kind, if kind < 4 { BIG } else { 3 }, tag);
        for (tag, (db, name, kind)) in before.into_iter().enumerate() {
            node.put(db, &key_name(name), any_value(kind, tag % 7));
        }
        let at_cut = node.state();
        node.begin();
        let mut passes: Vec<DefragCursor> = node.shards.iter().map(|_| DefragCursor::default()).collect();
        for (tag, (what, db, name, other_db, other_name)) in steps.into_iter().enumerate() {
            // Defragmentation runs throughout, and resumes in values that have changed or been replaced.
            for (shard, pass) in node.shards.iter_mut().zip(&mut passes) {
                if pass.is_done() {
                    *pass = DefragCursor::default();
                }
                (0..4).for_each(|_| shard.defrag(&MoveAll, pass, budget as u64, &mut DefragCounts::default()));
            }
            let (name, other_name) = (key_name(name), key_name(other_name));
            match what {
                0 => drop(node.space(0).flush(DbIndex(db))),
                1 => node.space(0).swap_dbs(DbIndex(db), DbIndex(other_db)),
                2 if by_slot => node.take_slot(db, &name),
                2..=4 => node.delete(db, &name),
                5 | 6 => node.rename((db, &name), (other_db, &other_name)),
                7 | 8 => node.put(db, &name, any_value(tag as u8 % 12, tag % 7)),
                9..=11 => node.edit(db, &name, tag),
                _ => drop(node.step(budget)),
            }
        }
        check(&mut node, &at_cut);
    }

    #[test]
    fn a_snapshot_of_one_slot_runs_beside_one_of_the_keyspace(
        before in proptest::collection::vec((0..2u16, 0u8..3, 0u8..6), 1..8),
        steps in proptest::collection::vec((0u8..24, 0..2u16, 0u8..3, 0u8..3), 0..60),
        second_at in 0usize..6,
        budget in 1usize..600,
    ) {
        // Two of the three names are in the slot.
        let name = |number: u8| key_name([0, 4, 1][usize::from(number)]);
        let slot = crc16::slot(name(0).as_bytes());
        let mut node = Node::new(ShardMap::by_slot(1));
        let any_value = |kind: u8, tag| value(kind, if kind < 4 { BIG } else { 3 }, tag);
        for (tag, (db, number, kind)) in before.into_iter().enumerate() {
            node.put(db, &name(number), any_value(kind, tag % 7));
        }
        let mut at_cut = [Some(node.state()), None];
        node.begin();
        for (tag, (what, db, number, other)) in steps.into_iter().enumerate() {
            if tag == second_at {
                let of_slot = |((_, key), _): &((u16, String), Elements)| crc16::slot(key.as_bytes()) == slot;
                at_cut[1] = Some(node.state().into_iter().filter(of_slot).collect());
                node.switch();
                node.begin_slot(slot);
            }
            let name_and_other = (name(number), name(other));
            let (name, other) = (&name_and_other.0, &name_and_other.1);
            match what {
                0 => drop(node.space(0).flush(DbIndex(db))),
                1 => node.take_slot(db, name),
                2 => node.delete(db, name),
                3 => node.rename((db, name), (0, other)),
                4 => node.put(db, name, any_value(tag as u8 % 6, tag % 7)),
                5..=7 => {
                    // A script deletes the key, a snapshot goes on or is abandoned, and the script is rolled back.
                    let (key, mut space) = (node.map.key(name.as_bytes()), node.space(db));
                    space.undo = Some(Box::default());
                    space.remove(&key, Deletion::Lazy);
                    let undo = space.undo.take();
                    drop(space);
                    if what == 7 && tag > second_at && at_cut[usize::from(node.id.0)].take().is_some() {
                        drop(node.shards[0].end_snapshot(node.id));
                    }
                    node.step(budget);
                    let mut space = node.space(db);
                    space.undo = undo;
                    drop(space.rollback());
                }
                8..=12 => node.edit(db, name, tag),
                13..=17 if tag > second_at => node.switch(),
                _ => drop(node.step(budget)),
            }
        }
        for _ in 0..2 {
            if let Some(wanted) = &at_cut[usize::from(node.id.0)] {
                let given = node.finish(100);
                prop_assert_eq!(short(&given), short(wanted));
                prop_assert!(given == *wanted, "the elements are those of the cut");
            }
            node.switch();
        }
        // Neither has left a mark in a value.
        for _ in 0..2 {
            (node.given, node.bigs) = Default::default();
            let now = node.state();
            node.begin();
            prop_assert!(node.finish(100) == now);
            node.switch();
        }
    }
}

#[test]
fn a_script_that_overwrites_a_table_under_a_snapshot_is_rolled_back_without_a_copy() {
    #[derive(Clone, Copy, PartialEq, Debug)]
    enum Walk {
        Waits,
        Ends,
        IsAbandoned,
    }
    for kind in 0..3 {
        for (walk, commits) in
            [Walk::Waits, Walk::Ends, Walk::IsAbandoned].into_iter().flat_map(|w| [(w, false), (w, true)])
        {
            let mut node = Node::new(ShardMap::new(1));
            node.put(0, "big", value(kind, BIG, 0));
            let key = node.map.key(b"big");
            let address = |node: &mut Node| match node.space(0).peek(&key).map(|view| view.payload()) {
                Some(Payload::Value(Value::Set(set))) => set.iter().map(place).min(),
                Some(Payload::Value(Value::Hash(hash))) => hash.iter().map(|view| place(view.field)).min(),
                _ => None,
            };
            fn place(item: Item<'_>) -> usize {
                if let Item::Bytes(bytes) = item { bytes.as_ptr().addr() } else { 0 }
            }
            let (at_cut, original) = (node.state(), address(&mut node));
            node.begin();
            while node.bigs.open.is_none() {
                node.step(10);
            }
            let mut space = node.space(0);
            space.undo = Some(Box::default());
            if let Ok(Some(hash)) = space.edit::<Hash>(&key) {
                hash.set(b"new", b"v", &Limits::default());
            }
            space.insert_value(&key, value(kind, 3, 1), Expiry::None);
            let undo = space.undo.take();
            drop(space);
            let overwritten = node.state();
            match walk {
                Walk::Waits => {}
                Walk::Ends => assert!(node.finish(100) == at_cut),
                Walk::IsAbandoned => drop(node.shards[0].end_snapshot(ID)),
            }
            let mut space = node.space(0);
            space.undo = undo;
            drop(if commits { space.keep() } else { space.rollback() });
            drop(space);
            assert!(node.state() == if commits { overwritten } else { at_cut.clone() }, "{kind} {walk:?}");
            assert!(commits || address(&mut node) == original, "{kind} {walk:?}: it was copied");
            if walk == Walk::Waits {
                node.edit(0, "big", 7);
                assert!(node.finish(100) == at_cut, "{kind}");
            }
            let now = node.state();
            node.bigs = Bigs::default();
            node.begin();
            assert!(node.finish(100) == now, "{kind} {walk:?}: the next snapshot is whole");
        }
    }
}
