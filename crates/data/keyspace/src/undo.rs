//! The undo log of the keyspace: how a script's changes are rolled back.
//!
//! While a [`Space`] has an [`Undo`], the first change of a key logs what is needed to restore it:
//!
//! ```text
//!   SET a 1        HSET big f 1          DEL other             RENAME big new       the steps, oldest first
//!   a was "7"      big records           the value of other    big ─► new
//!                  its own changes       has moved here
//! ```
//!
//! [`Space::rollback`] applies the steps from the last to the first, so each one finds the state that it has left behind.
//! [`Space::keep`] drops them. Only then are `WATCH` and client tracking notified, and deleted values freed.
//!
//! Invariant: a value that records is in the keyspace or in a step, so its log ends with this one.
//!
//! Costs: without an `Undo`, one comparison for each change. With one, a copy of each embedded or compressed string, listpack or
//! intset that changes. All other values record their changes ([`Value::recorder`]), so the cost does not depend on their size.

use hashbrown::HashTable;
use structures::entry::{Content, Entry, Payload, PayloadMut};
use structures::table::Thin;
use structures::undo::Meter;
use value::Value;

use crate::by_key::table_hash;
use crate::snapshot::{Orphan, word};
use crate::timed::first_due;
use crate::{DbIndex, Deletion, Key, Space};

/// Steps that are looked through one by one.
const FEW: usize = 12;

/// What a clone that shares its structure is taken to cost, with the parts that a change then copies.
const SHARED_CLONE: usize = 1024;

/// What is about to change under a key.
pub(crate) enum Extent {
    /// All of it: the value leaves.
    Whole,
    /// Something in it.
    Part,
}

/// The undo log; see the module's page.
#[derive(Default)]
pub struct Undo {
    steps: Vec<Step>,
    /// Once there are many steps: the positions of those that restore a whole key.
    index: HashTable<usize>,
    /// Keys that have changed, whether they were there afterwards, and whether nobody has done it: for those who watch them or
    /// keep copies.
    touched: Vec<(DbIndex, Box<[u8]>, bool, bool)>,
    /// The value that leaves its key next is to be kept.
    is_owed: bool,
    meter: Meter,
}

struct Step {
    db: DbIndex,
    hash: u64,
    was: Was,
}

enum Was {
    /// There was no such key.
    Absent(Box<[u8]>),
    /// This, with its access word.
    Small(Entry<Value>, u32),
    /// A value that is kept elsewhere: it records its own changes, or it has left and is in a later step.
    Elsewhere { key: Box<[u8]>, expire: Option<i64>, access: u32, notes: bool },
    /// The key had this LFU counter before a read raised it.
    Counted(Box<[u8]>, u32),
    /// The value has left its key.
    Left(Box<[u8]>, Value),
    /// The value has left its key while a snapshot was walking it, and is with that snapshot.
    Lent(Box<[u8]>, Orphan),
    /// A value that records was taken from under one name …
    Taken(Box<[u8]>),
    /// … and has come under another.
    Came(Box<[u8]>),
}

impl Step {
    fn has_key(&self, name: &[u8]) -> bool {
        match &self.was {
            Was::Small(entry, _) => entry.has_key(name),
            Was::Absent(key)
            | Was::Elsewhere { key, .. }
            | Was::Counted(key, _)
            | Was::Left(key, _)
            | Was::Lent(key, _)
            | Was::Taken(key)
            | Was::Came(key) => **key == *name,
        }
    }

    fn restores_whole_key(&self) -> bool {
        matches!(self.was, Was::Absent(_) | Was::Small(..) | Was::Elsewhere { .. })
    }

    /// Whether it restores all of this key.
    #[inline(always)]
    fn knows(&self, db: DbIndex, key: &Key<'_>) -> bool {
        self.hash == key.hash && self.db == db && self.restores_whole_key() && self.has_key(key.bytes)
    }

    fn table_hash(&self) -> u64 {
        table_hash(self.db, self.hash)
    }
}

impl std::fmt::Debug for Undo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} steps, {} bytes", self.steps.len(), self.bytes())
    }
}

impl Undo {
    /// The bytes that it takes, but for those of values that were there before.
    pub fn bytes(&self) -> usize {
        self.meter.get() + self.steps.len() * size_of::<Step>()
    }

    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    fn knows(&self, db: DbIndex, key: &Key<'_>) -> bool {
        if self.steps.len() <= FEW {
            return self.steps.iter().any(|step| step.knows(db, key));
        }
        self.index.find(table_hash(db, key.hash), |at| self.steps[*at].knows(db, key)).is_some()
    }

    #[inline(always)]
    fn push(&mut self, db: DbIndex, hash: u64, was: Was) {
        self.steps.push(Step { db, hash, was });
        match self.steps.len() {
            ..=FEW => {}
            len if len == FEW + 1 => (0..len).for_each(|at| self.add_to_index(at)),
            len => self.add_to_index(len - 1),
        }
    }

    #[inline(never)]
    fn add_to_index(&mut self, at: usize) {
        let Undo { steps, index, .. } = self;
        if steps[at].restores_whole_key() {
            index.insert_unique(steps[at].table_hash(), at, |at| steps[*at].table_hash());
        }
    }

    /// Makes room for the changes of about this many keys.
    pub fn reserve(&mut self, keys: usize) {
        let Undo { steps, index, .. } = self;
        steps.reserve(keys);
        index.reserve(keys, |at| steps[*at].table_hash());
    }

    /// Logs the access word of a key whose LFU counter a read has changed.
    #[cold]
    pub(crate) fn save_access(&mut self, db: DbIndex, key: &Key<'_>, access: u32) {
        self.push(db, key.hash, Was::Counted(key.bytes.into(), access));
    }

    fn clear(&mut self) {
        self.touched.clear();
        self.is_owed = false;
        self.meter.reset();
        if !self.index.is_empty() || self.steps.capacity().max(self.touched.capacity()) > 4 * FEW {
            // It is empty when it shrinks, so no entry is hashed.
            self.index.clear();
            self.touched.shrink_to(4 * FEW);
            self.steps.shrink_to(4 * FEW);
            self.index.shrink_to(4 * FEW, |_| 0);
        }
    }
}

impl Space<'_> {
    /// Notes what is under a key before it changes.
    #[inline(never)]
    pub(crate) fn remember(&mut self, key: &Key<'_>, extent: Extent) {
        if self.undo.as_ref().is_some_and(|undo| !undo.knows(self.db, key)) {
            self.remember_new(key, extent);
        }
    }

    #[inline(never)]
    fn remember_new(&mut self, key: &Key<'_>, extent: Extent) {
        let Some(mut undo) = self.undo.take() else { return };
        let was = self.was(key, extent, &mut undo);
        undo.push(self.db, key.hash, was);
        self.undo = Some(undo);
    }

    fn was(&mut self, key: &Key<'_>, extent: Extent, undo: &mut Undo) -> Was {
        let db = self.db;
        let table = self.shard(key).dbs[db.index()].tables.of_mut(key.hash);
        // Nothing changes here, so no snapshot needs to see it first.
        let Some(found) = table.find_mut(key.hash, key.bytes, &mut ()) else {
            return Was::Absent(key.bytes.into());
        };
        let (expire, access) = (found.get().expire(), word(found.get(), found.access()));
        let elsewhere = |notes| Was::Elsewhere { key: key.bytes.into(), expire, access, notes };
        let copy = match (found.get().payload(), extent) {
            (Payload::Int(n), _) => Entry::new_int(key.bytes, n, expire),
            (Payload::Bytes { bytes, raw }, _) => Entry::new_bytes(key.bytes, bytes, raw, expire),
            (Payload::Id(id), _) => Entry::new(key.bytes, Content::Id(id), expire),
            (Payload::Value(_), Extent::Whole) => {
                undo.is_owed = true;
                return elsewhere(false);
            }
            (Payload::Value(_), Extent::Part) => {
                let PayloadMut::Value(value) = found.into_payload_mut() else { return elsewhere(false) };
                // A string that records could not be compressed again after its edit.
                let is_compressed = matches!(value, Value::Raw(raw) if raw.is_compressed()) && !value.is_recording();
                if !is_compressed && let Some(recorder) = value.recorder() {
                    recorder.record(&undo.meter);
                    return elsewhere(true);
                }
                // The clone of an extension type shares its structure.
                undo.meter.add(if let Value::Extension(_) = value { SHARED_CLONE } else { value.memory() });
                Entry::new_value(key.bytes, value.clone(), expire)
            }
        };
        undo.meter.add(copy.allocation_size());
        Was::Small(copy, access)
    }

    /// Whether a value that leaves its key is needed for a rollback.
    pub(crate) fn is_owed(&mut self, value: &mut Value) -> bool {
        self.undo.as_mut().is_some_and(|undo| std::mem::take(&mut undo.is_owed) || value.is_recording())
    }

    /// Keeps such a value.
    pub(crate) fn keep_back(&mut self, key: &Key<'_>, value: Value) {
        self.note_step(key, |name| Was::Left(name, value));
    }

    /// Keeps the claim to such a value, which a snapshot has taken over.
    pub(crate) fn keep_loan(&mut self, key: &Key<'_>, loan: Orphan) {
        self.note_step(key, |name| Was::Lent(name, loan));
    }

    /// A value that records has been taken from under a name.
    pub(crate) fn note_taken(&mut self, key: &Key<'_>) {
        self.note_step(key, Was::Taken);
    }

    /// And comes under another.
    pub(crate) fn note_come(&mut self, key: &Key<'_>) {
        self.note_step(key, Was::Came);
    }

    fn note_step(&mut self, key: &Key<'_>, was: impl FnOnce(Box<[u8]>) -> Was) {
        let db = self.db;
        if let Some(undo) = &mut self.undo {
            undo.push(db, key.hash, was(key.bytes.into()));
        }
    }

    /// Notes that a key has changed, to be told to those who watch it when the change is kept. False if they are to be told now.
    pub(crate) fn defers_touch(&mut self, key: &Key<'_>, exists: bool, by_itself: bool) -> bool {
        let db = self.db;
        self.undo.as_mut().map(|undo| undo.touched.push((db, key.bytes.into(), exists, by_itself))).is_some()
    }

    /// Makes every key what it was when the space got its `Undo`. Returns that, empty, for another operation.
    pub fn rollback(&mut self) -> Option<Box<Undo>> {
        let mut undo = self.undo.take()?;
        let (selected, mut moved) = (self.db, None);
        for Step { db, was, .. } in undo.steps.drain(..).rev() {
            self.db = db;
            match was {
                Was::Absent(name) => self.clear(&self.key(&name)),
                Was::Small(entry, access) => self.lay(entry, access),
                Was::Elsewhere { key, expire, access, notes } => {
                    let key = self.key(&key);
                    self.change_value(&key, |value| {
                        if notes && let Some(recorder) = value.recorder() {
                            recorder.rollback();
                        }
                    });
                    self.set_head(&key, expire, access);
                }
                Was::Counted(name, access) => drop(self.set_access(&self.key(&name), access)),
                Was::Left(name, value) => self.lay(Entry::new_value(&name, value, None), 0),
                Was::Lent(name, loan) => {
                    let key = self.key(&name);
                    // First, so that the snapshot does not take a later value under this key for its own.
                    self.clear(&key);
                    if let Some(value) = self.shard(&key).reclaim(loan) {
                        self.insert(&key, Entry::new_value(&name, value, None), 0);
                    }
                }
                Was::Came(name) => moved = self.lift(&self.key(&name)),
                Was::Taken(name) => {
                    if let Some(mut entry) = moved.take() {
                        entry.rename(&name);
                        self.lay(entry, 0);
                    }
                }
            }
        }
        self.db = selected;
        undo.clear();
        Some(undo)
    }

    /// Leaves every key as it is, and tells those who watch those that have changed. Returns the `Undo`, empty, for another operation.
    pub fn keep(&mut self) -> Option<Box<Undo>> {
        let mut undo = self.undo.take()?;
        let selected = self.db;
        for Step { db, hash, was } in undo.steps.drain(..) {
            match was {
                Was::Elsewhere { key, notes: true, .. } | Was::Came(key) => {
                    self.end_recording(db, &Key::hashed(&key, hash));
                }
                Was::Left(_, value) => self.free(value, Deletion::Lazy),
                Was::Lent(_, loan) => loan.release().into_iter().for_each(|value| self.free(value, Deletion::Lazy)),
                Was::Absent(_) | Was::Small(..) | Was::Elsewhere { .. } | Was::Counted(..) | Was::Taken(_) => {}
            }
        }
        for (db, name, exists, by_itself) in undo.touched.drain(..) {
            self.db = db;
            self.tell_changed(&self.key(&name), exists, by_itself);
        }
        self.db = selected;
        undo.clear();
        Some(undo)
    }

    /// Drops the log of the value that is under a key now. One that has been renamed has a later step for its new name.
    fn end_recording(&mut self, db: DbIndex, key: &Key<'_>) {
        let (table, _) = self.shard(key).parts(db, key.hash);
        if let Some(found) = table.find_mut(key.hash, key.bytes, &mut ())
            && let PayloadMut::Value(value) = found.into_payload_mut()
            && let Some(recorder) = value.recorder()
            && recorder.is_recording()
        {
            recorder.commit();
        }
    }

    fn clear(&mut self, key: &Key<'_>) {
        if let Some(entry) = self.lift(key)
            && let Some(value) = entry.into_value()
        {
            self.free(value, Deletion::Lazy);
        }
    }

    /// Puts an entry under its key; what is there goes.
    fn lay(&mut self, entry: Entry<Value>, access: u32) {
        let name: Box<[u8]> = entry.key().into();
        let key = self.key(&name);
        self.clear(&key);
        self.insert(&key, entry, access);
    }

    /// Puts an entry under its key, which is absent.
    fn insert(&mut self, key: &Key<'_>, mut entry: Entry<Value>, access: u32) {
        entry.pack_key_again(self.shard(key).packer.templates());
        let (expire, is_timed) = (entry.expire(), first_due(entry.payload()).is_some());
        let (table, mut observers) = self.change(key);
        drop(table.insert(key.hash, entry, &mut observers));
        self.set_head(key, expire, access);
        if is_timed {
            self.retime(key);
        }
    }

    fn change_value(&mut self, key: &Key<'_>, change: impl FnOnce(&mut Value)) {
        let (table, mut observers) = self.change(key);
        let Some(found) = table.find_mut(key.hash, key.bytes, &mut observers) else { return };
        let PayloadMut::Value(value) = found.into_payload_mut() else { return };
        change(value);
        if value.element_kind().is_some() {
            self.retime(key);
        }
    }

    /// Gives an entry the expiry and the access word that it had.
    fn set_head(&mut self, key: &Key<'_>, expire: Option<i64>, access: u32) {
        let (table, mut observers) = self.change(key);
        let Some(mut found) = table.find_mut(key.hash, key.bytes, &mut observers) else { return };
        found.set_expire(expire);
        found.set_mark((access >> 16) as u8);
        found.set_access(access as u16);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use smallvec::SmallVec;
    use structures::defrag::MoveAll;
    use value::{End, Hash, Limits, List, Set, Stream, Zset};

    use super::*;
    use crate::{DefragCounts, DefragCursor, Expiry, OnExpired, Shard, ShardId, ShardMap, UnixMillis, WatchFlag};

    const KEYS: [&[u8]; 4] = [b"a", b"b", b"a packed key:1234", b"a packed key:1235"];

    /// All that can be seen of the data: every key with its expiry, its access word and its value.
    fn state(shard: &Shard) -> Vec<String> {
        let shown = |view: crate::View<'_>| {
            let value = match view.payload() {
                Payload::Value(Value::Hash(hash)) => {
                    let mut fields: Vec<_> = hash.iter().map(|view| format!("{view:?}")).collect();
                    fields.sort();
                    format!("{fields:?}")
                }
                Payload::Value(Value::Set(set)) => {
                    let mut members: Vec<_> = set.iter().map(|member| format!("{member:?}")).collect();
                    members.sort();
                    format!("{members:?}")
                }
                Payload::Value(Value::Raw(raw)) => format!("{:?}", raw.bytes()),
                Payload::Value(value) => format!("{value:?}"),
                Payload::Int(n) => n.to_string(),
                Payload::Bytes { bytes, raw } => format!("{bytes:?} {raw}"),
                Payload::Id(id) => format!("{id:?}"),
            };
            format!("{:?} {:?} {:x} {} {value}", &*view.key(), view.expire(), view.access(), view.type_name())
        };
        let mut all: Vec<String> = Vec::new();
        for (number, db) in shard.present() {
            all.extend(db.views().map(|view| format!("{number:?} {}", shown(view))));
            all.push(format!("{number:?} {} {} {}", db.len(), db.expires(), db.timed()));
        }
        all.sort();
        all
    }

    fn step(space: &mut Space<'_>, step: (u8, usize, usize, u8), limits: &Limits) {
        let (what, a, b, n) = step;
        let (key, other) = (space.key(KEYS[a]), space.key(KEYS[b]));
        let name = [b'e', n % 16];
        match what {
            0 if n.is_multiple_of(4) => space.set_string(&key, format!("{n:032x}").as_bytes(), Expiry::Keep),
            0 => space.set_string(&key, &[b'0' + n % 10], Expiry::Keep),
            1 => space.set_string(&key, &vec![n; 40 * usize::from(n)], Expiry::None),
            2 => {
                let at = 30 * usize::from(n);
                let _ = space.edit_string(&key, Some(at..at + 2), |raw| raw.write_at(at, b"xy"));
            }
            3 => drop(space.edit_string(&key, None, |raw| raw.extend(&vec![n; 1000]))),
            4 => drop(space.edit_int(&key, |i| Ok(i + 1))),
            5 | 6 => {
                if let Ok(hash) = space.edit_or_create::<Hash>(&key) {
                    let had = hash.expiring() > 0;
                    hash.set(&name, &[n], limits);
                    hash.set_expire(&name, (what == 6).then_some(i64::from(n)));
                    let has = hash.expiring() > 0;
                    if what == 6 {
                        space.timed(&key, value::ElementKind::Field, UnixMillis(i64::from(n)));
                    } else if had && !has {
                        space.untimed(&key);
                    }
                }
            }
            7 => drop(space.edit_or_create::<Set>(&key).map(|set| set.add(&name, limits))),
            8 => drop(space.edit_or_create::<Zset>(&key).map(|zset| zset.insert(&name, f64::from(n), limits))),
            9 => drop(space.edit_or_create::<List>(&key).map(|list| list.push(End::Back, [&[n; 100][..]], limits))),
            10 => {
                if let Ok(stream) = space.edit_or_create::<Stream>(&key) {
                    let mut id = stream.log.last_id;
                    id.ms += 1;
                    stream.log.append(id, &[], limits);
                }
            }
            11 => {
                if let Ok(Some(zset)) = space.edit::<Zset>(&key) {
                    zset.remove_range(0..usize::from(n % 4), |_, _| ());
                    space.remove_if_empty::<Zset>(&key);
                } else if let Ok(Some(set)) = space.edit::<Set>(&key) {
                    set.remove(&name);
                    space.remove_if_empty::<Set>(&key);
                }
            }
            12 | 13 => drop(space.remove(&key, Deletion::Lazy)),
            14 | 15 if a != b => {
                if let Some(value) = space.take(&key) {
                    space.put(&other, value);
                }
            }
            16 => {
                if let Some(value) = space.duplicate(&key, other.bytes) {
                    space.put(&other, value);
                }
            }
            17 => {
                let db = space.db;
                space.select(DbIndex(1 - db.0));
                let is_free = !space.exists(&key);
                space.select(db);
                if is_free && let Some(value) = space.take(&key) {
                    space.select(DbIndex(1 - db.0));
                    space.put(&key, value);
                }
            }
            18 => drop(space.set_expire(&key, (n > 50).then_some(UnixMillis(i64::from(n))))),
            19 => drop(space.select(DbIndex(u16::from(n % 2)))),
            20 => drop(space.find_to_write(&key)),
            _ => {}
        }
        space.touch(&key);
    }

    fn steps(most: usize) -> impl Strategy<Value = Vec<(u8, usize, usize, u8)>> {
        proptest::collection::vec((0u8..21, 0usize..4, 0usize..4, any::<u8>()), 0..most)
    }

    #[test]
    fn an_edit_starts_from_an_expired_value_only_if_it_is_obeyed() {
        let (map, limits) = (ShardMap::new(1), Limits::default());
        let key = map.key(b"k");
        for (policy, is_kept, deletions) in
            [(OnExpired::Delete, false, 1), (OnExpired::Hide, false, 0), (OnExpired::Obey, true, 0)]
        {
            let mut shard = Shard::new(1, map);
            let mut space = Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), DbIndex(0), UnixMillis(10));
            space.edit_or_create::<Set>(&key).unwrap().add(b"old", &limits);
            assert!(space.set_expire(&key, Some(UnixMillis(20))));
            (space.now, space.on_expired) = (UnixMillis(21), policy);
            assert_eq!(space.set_expire(&key, Some(UnixMillis(19))), is_kept, "{policy:?}");
            assert_eq!(space.edit::<Set>(&key).unwrap().is_some(), is_kept, "{policy:?}");
            assert_eq!(space.edit_or_create::<Set>(&key).unwrap().len(), usize::from(is_kept), "{policy:?}");
            assert_eq!((space.expired.len(), space.expire_of(&key).is_some()), (deletions, is_kept), "{policy:?}");
            assert_eq!(space.keys_in(DbIndex(0)), 1);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_rollback_restores_every_key(
            by_slot: bool,
            small: bool,
            hides: bool,
            before in steps(120),
            during in steps(120),
            after in steps(40),
        ) {
            let map = if by_slot { ShardMap::by_slot(1) } else { ShardMap::new(1) };
            let few = if small { 3 } else { 512 };
            let limits = Limits {
                hash_listpack_entries: few,
                set_listpack_entries: few,
                set_intset_entries: few,
                zset_listpack_entries: few,
                ..Limits::default()
            };
            let mut shard = Shard::new(2, map);
            let ledger = Arc::default();
            shard.declare_in(&ledger);
            let flag = Arc::new(WatchFlag::default());
            fn space_of(shard: &mut Shard, map: ShardMap, now: i64) -> Space<'_> {
                let mut space = Space::new(map, SmallVec::inline([(ShardId(0), shard)]), DbIndex(0), UnixMillis(now));
                space.on_expired = OnExpired::Delete;
                space
            }
            let mut space = space_of(&mut shard, map, 10);
            before.iter().for_each(|one| step(&mut space, *one, &limits));
            drop(space);
            let wanted = state(&shard);
            for name in KEYS {
                shard.watched.watch(DbIndex(0), &map.key(name), &flag, false);
            }
            let mut space = space_of(&mut shard, map, 100);
            space.undo = Some(Box::default());
            space.on_expired = if hides { OnExpired::Hide } else { OnExpired::Delete };
            during.iter().for_each(|one| step(&mut space, *one, &limits));
            // Defragmentation may get the shard while a long script holds its keys.
            let undo = space.undo.take();
            drop(space);
            let mut cursor = DefragCursor::default();
            while !cursor.is_done() {
                shard.defrag(&MoveAll, &mut cursor, 2, &mut DefragCounts::default());
            }
            let mut space = space_of(&mut shard, map, 100);
            space.undo = undo;
            let undo = space.rollback();
            drop(space);
            prop_assert_eq!(state(&shard), wanted);
            prop_assert!(!flag.raised());

            // A committed change survives a later rollback, and no value goes on recording.
            let mut space = space_of(&mut shard, map, 100);
            space.undo = undo;
            during.iter().for_each(|one| step(&mut space, *one, &limits));
            let undo = space.keep();
            drop(space);
            prop_assert!(during.is_empty() || flag.raised() || shard.db(DbIndex(1)).len() + shard.db(DbIndex(0)).len() < 9);
            for (_, db) in shard.dbs.iter_mut() {
                let names: Vec<Vec<u8>> = db.views().map(|view| view.key().to_vec()).collect();
                for name in names {
                    let key = map.key(&name);
                    let found = db.tables.of_mut(key.hash).find_mut(key.hash, key.bytes, &mut ()).unwrap();
                    if let PayloadMut::Value(value) = found.into_payload_mut() {
                        prop_assert!(!value.is_recording());
                    }
                }
            }
            let kept = state(&shard);
            let mut space = space_of(&mut shard, map, 200);
            space.undo = undo;
            after.iter().for_each(|one| step(&mut space, *one, &limits));
            space.rollback();
            drop(space);
            prop_assert_eq!(state(&shard), kept);
            let filled = || shard.present().map(|(_, db)| db).filter(|db| !db.is_empty());
            filled().flat_map(|db| db.tables.iter()).for_each(|table| table.check());
            prop_assert_eq!(ledger.bytes(crate::Account::Keyspace), filled().map(|db| db.memory() as u64).sum::<u64>());
        }
    }
}
