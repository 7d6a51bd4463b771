//! Which hashes have fields with a time, and when the first of each is due. Here a set counts as a hash, and a member as a field.
//!
//! Question: how does an expiry cycle find the one field in a million hashes whose time has come? The table of keys
//! marks keys with an expiry of their own. Beside it stands a second, small table that has only the hashes with such
//! fields, under their keys, each with a lower bound of when its first field is due:
//!
//! ```text
//!   keys:    user:1 ─► hash { name, token ⏱ 17:05, … }        timed:   user:1 ─► 17:05
//!            user:2 ─► hash { name }                                    user:9 ─► 17:40
//!            …                                                          (nothing at all where no field has a time)
//! ```
//!
//! Invariant: a key is in it exactly when its value is a hash that has fields with a time. Values come and go through
//! the mutation API, which sees to it; a command that changes the times within a hash says so ([`Space::timed`],
//! [`Space::untimed`]).
//!
//! Costs: a hash without such fields costs nothing, one with them about 11 bytes and its key once more.

use structures::defrag::Defrag;
use structures::entry::{Entry, Payload, PayloadMut};
use structures::footprint::Footprint;
use structures::table::{Probe, Table};
use value::{ElementKind, Value};

use crate::tables::{KeyTable, Tables};
use crate::{DbIndex, Deletion, Key, OnExpired, Shard, ShardMap, Space, UnixMillis};

/// See the head of this file.
#[derive(Default)]
pub(crate) struct TimedHashes {
    /// An entry's expiry is the bound, and its mark is 1 for a set.
    due: Option<Box<Table<Entry<()>>>>,
    sets: usize,
}

/// What [`Space::expire_fields`] has removed.
#[derive(Default, Debug)]
pub struct ExpiredFields {
    /// Whether they are fields or members.
    pub kind: ElementKind,
    /// Their names.
    pub names: Vec<Vec<u8>>,
    /// The key went with the last of them.
    pub key_gone: bool,
}

/// A lower bound of the first expiry among a value's elements, and their kind, if any has a TTL.
#[inline]
pub(crate) fn first_due(payload: Payload<'_, Value>) -> Option<(i64, ElementKind)> {
    let Payload::Value(value) = payload else { return None };
    Some((value.earliest_expire()?, value.element_kind()?))
}

impl TimedHashes {
    /// How many there are.
    #[inline]
    pub fn len(&self) -> usize {
        self.due.as_ref().map_or(0, |due| due.len())
    }

    /// Whether any of them is a set.
    pub fn has_sets(&self) -> bool {
        self.sets > 0
    }

    /// The bytes allocated.
    #[inline]
    pub fn memory(&self) -> usize {
        self.due.as_ref().map_or(0, |due| size_of::<Table<Entry<()>>>() + due.footprint())
    }

    /// Notes when the first field under a key is due; `None` when no field has a time.
    pub fn note(&mut self, key: &Key<'_>, due: Option<(i64, ElementKind)>) {
        match due {
            Some((at, kind)) => self.put(key, kind, at, |_| at),
            None => self.forget(key),
        }
    }

    /// Notes that a field under a key is due at `at`; others may be due before.
    pub fn lower(&mut self, key: &Key<'_>, kind: ElementKind, at: i64) {
        self.put(key, kind, at, |present| present.min(at));
    }

    fn put(&mut self, key: &Key<'_>, kind: ElementKind, new: i64, changed: impl FnOnce(i64) -> i64) {
        let table = self.due.get_or_insert_default();
        let (mut found, at) = match table.probe(key.hash, key.bytes, &mut ()) {
            Probe::Found(mut found) => {
                let present = found.get().expire().unwrap_or(i64::MAX);
                let at = changed(present);
                if at != present {
                    found.get_mut().set_expire(Some(at));
                }
                (found, at)
            }
            Probe::Vacant(vacant) => (vacant.insert(Entry::new_value(key.bytes, (), Some(new)), &mut ()), new),
        };
        let (old, mark) = (found.get().mark(), u8::from(kind == ElementKind::Member));
        if old != mark {
            found.get_mut().set_mark(mark);
            self.sets = self.sets + usize::from(mark) - usize::from(old);
        }
        found.set_flag(true);
        found.due(at.max(0) as u64);
    }

    #[inline]
    pub fn forget(&mut self, key: &Key<'_>) {
        if let Some(due) = &mut self.due {
            self.sets -= due.remove(key.hash, key.bytes, &mut ()).map_or(0, |entry| entry.mark().into());
            if due.is_empty() {
                self.due = None;
            }
        }
    }

    /// Gives away those of a table that leaves.
    pub fn split_off(&mut self, table: &KeyTable, map: ShardMap) -> TimedHashes {
        let mut gone = TimedHashes::default();
        if self.due.is_some() {
            for found in table {
                let at = first_due(found.payload());
                if at.is_some() {
                    let name = found.key();
                    let key = map.key(&name);
                    self.forget(&key);
                    gone.note(&key, at);
                }
            }
        }
        gone
    }

    /// Forgets the hashes of a database part that is deleted. The cost follows the smaller of the two.
    pub fn forget_all(&mut self, gone: &Tables, map: ShardMap) {
        let Some(due) = &self.due else { return };
        if gone.len() < due.len() {
            return gone.iter().for_each(|table| drop(self.split_off(table, map)));
        }
        let is_gone = |name: &[u8]| gone.find(&map.key(name)).is_some();
        let names: Vec<Box<[u8]>> =
            due.iter().filter(|found| is_gone(&found.key())).map(|found| found.key().into()).collect();
        names.iter().for_each(|name| self.forget(&map.key(name)));
    }

    /// Presents the table for defragmentation.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        if let Some(due) = &mut self.due {
            due.defrag(defrag, Entry::defrag);
        }
    }

    /// Takes others in.
    pub fn join(&mut self, others: TimedHashes, map: ShardMap) {
        for found in others.due.iter().flat_map(|due| due.iter()) {
            let kind = if found.mark() == 0 { ElementKind::Field } else { ElementKind::Member };
            self.note(&map.key(&found.key()), found.expire().map(|at| (at, kind)));
        }
    }
}

impl Shard {
    /// Whether a field of any hash here has a time.
    pub fn has_times(&self) -> bool {
        self.dbs.iter().any(|(_, db)| db.timed.len() > 0)
    }

    /// Collects hashes in which a field's time may have come, going on from `cursor` (0 at first), about `budget`
    /// buckets' worth of work. Answers the next cursor, 0 at the end. The caller calls [`Space::expire_fields`] for all
    /// that it got.
    pub fn due_hashes(
        &mut self,
        db: DbIndex,
        now: UnixMillis,
        cursor: u64,
        budget: usize,
        out: &mut Vec<Box<[u8]>>,
    ) -> u64 {
        let Some(due) = &mut self.dbs[db.index()].timed.due else { return 0 };
        due.next_flagged(cursor, now.0.max(0) as u64, budget, |entry| match entry.expire() {
            Some(at) if now.is_past(at) && !self.kept.has(self.map, &entry.key()) => {
                out.push(entry.key().into());
                u64::MAX
            }
            Some(at) => at.max(0) as u64,
            None => u64::MAX,
        })
    }
}

impl Space<'_> {
    /// Fields of hashes whose time came before this moment are not there for this operation.
    #[inline]
    pub fn moment(&self) -> i64 {
        if self.on_expired == OnExpired::Obey { i64::MIN } else { self.now.0 }
    }

    /// Records that a field or member under a key has been given a TTL.
    pub fn timed(&mut self, key: &Key<'_>, kind: ElementKind, at: UnixMillis) {
        let db = self.db;
        let shard = self.shard(key);
        shard.dbs.note(db);
        shard.dbs[db.index()].timed.lower(key, kind, at.0);
    }

    /// Says that under a key no field has a time any more.
    pub fn untimed(&mut self, key: &Key<'_>) {
        let db = self.db;
        let shard = self.shard(key);
        shard.dbs.note(db);
        shard.dbs[db.index()].timed.forget(key);
    }

    /// Looks anew when the first field under a key is due.
    pub(crate) fn retime(&mut self, key: &Key<'_>) {
        let db = self.db;
        let shard = self.shard(key);
        let (table, _) = shard.parts(db, key.hash);
        let at = table.find(key.hash, key.bytes).and_then(|found| first_due(found.payload()));
        shard.dbs[db.index()].timed.note(key, at);
    }

    /// In place of [`Space::expire_fields`]: lists such fields, but no members, and leaves them due. See [`value::Hash::due_fields`].
    pub fn due_fields(&mut self, key: &Key<'_>, draw: u64, most: usize) -> Vec<(Vec<u8>, i64)> {
        let now = self.now.0;
        let (table, mut observers) = self.change(key);
        let Some(found) = table.find_mut(key.hash, key.bytes, &mut observers) else { return Vec::new() };
        let PayloadMut::Value(Value::Hash(hash)) = found.into_payload_mut() else { return Vec::new() };
        let due = hash.due_fields(now, draw, most);
        self.retime(key);
        due.into_iter().collect()
    }

    /// Keeps the expiry cycle from a hash that has due fields until this time.
    pub fn postpone_fields(&mut self, key: &Key<'_>, until: UnixMillis) {
        let db = self.db;
        self.shard(key).dbs[db.index()].timed.note(key, Some((until.0, ElementKind::Field)));
    }

    /// Removes fields of a hash whose time has come, up to about `most`, and the key with the last field.
    pub fn expire_fields(&mut self, key: &Key<'_>, most: usize) -> ExpiredFields {
        let now = self.now.0;
        let mut gone = ExpiredFields::default();
        let (table, mut observers) = self.change(key);
        let Some(found) = table.find_mut(key.hash, key.bytes, &mut observers) else { return gone };
        let PayloadMut::Value(value) = found.into_payload_mut() else { return gone };
        (gone.kind, gone.names) = (value.element_kind().unwrap_or_default(), value.remove_expired(now, most));
        let empty = value.is_empty();
        self.retime(key);
        if gone.names.is_empty() {
            return gone;
        }
        self.stats.expired_fields += gone.names.len() as u64;
        gone.key_gone = empty && self.remove(key, Deletion::Sync);
        self.touch(key);
        gone
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use smallvec::SmallVec;
    use value::{Hash, Limits};

    use super::*;
    use crate::{Expiry, ShardId};

    const KEYS: [&[u8]; 3] = [b"a", b"b", b"c"];

    /// What the table has for a key, and what is true.
    fn noted_and_true(shard: &Shard, map: ShardMap, db: DbIndex, name: &[u8]) -> (bool, bool) {
        let key = map.key(name);
        let db = shard.db(db);
        let noted = db.timed.due.as_ref().is_some_and(|due| due.find(key.hash, key.bytes).is_some());
        let is = db.tables.find(&key).is_some_and(|found| match found.payload() {
            Payload::Value(Value::Hash(hash)) => hash.iter().any(|view| view.expire.is_some()),
            _ => false,
        });
        (noted, is)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

        #[test]
        fn the_table_has_the_hashes_that_have_times(
            by_slot: bool,
            steps in proptest::collection::vec((0u8..12, 0usize..3, 0usize..3, 0i64..40), 1..60),
        ) {
            let map = if by_slot { ShardMap::by_slot(1) } else { ShardMap::new(1) };
            let mut shard = Shard::new(2, map);
            let limits = Limits::default();
            let (mut now, zero, one) = (10, DbIndex(0), DbIndex(1));
            for (step, a, b, time) in steps {
                if step == 11 {
                    let slot = crate::key::slot_of_hash(map.key(KEYS[a]).hash);
                    if by_slot && let Some(taken) = shard.take_slot(zero, slot) {
                        prop_assert!(!noted_and_true(&shard, map, zero, KEYS[a]).0);
                        if b > 0 { shard.put_slot(zero, slot, taken) }
                    }
                }
                let mut space = Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), zero, UnixMillis(now));
                let (key, other) = (space.key(KEYS[a]), space.key(KEYS[b]));
                match step {
                    0..=2 => {
                        if let Ok(hash) = space.edit_or_create::<Hash>(&key) {
                            let name = [b'f', b as u8];
                            let (at, had) = ((step > 0).then_some(time), hash.expiring() > 0);
                            hash.set(&name, b"v", &limits);
                            hash.set_expire(&name, at);
                            let has = hash.expiring() > 0;
                            at.iter().for_each(|at| space.timed(&key, ElementKind::Field, UnixMillis(*at)));
                            if had && !has {
                                space.untimed(&key);
                            }
                        }
                    }
                    3 => space.set_string(&key, b"text", Expiry::None),
                    4 => { space.remove(&key, Deletion::Lazy); }
                    5 => if let Some(value) = space.take(&key) { space.put(&other, value) },
                    6 => if let Some(value) = space.duplicate(&key, other.bytes) { space.put(&other, value) },
                    7 => if let Some(value) = space.take(&key) {
                        space.select(one);
                        space.put(&other, value);
                    },
                    8 => { space.set_expire(&key, Some(UnixMillis(time))); }
                    9 => space.swap_dbs(zero, one),
                    10 => {
                        now += time / 4;
                        space.now = UnixMillis(now);
                        let (mut due, mut cursor) = (Vec::new(), 0);
                        loop {
                            cursor = space.shards[0].1.due_hashes(zero, UnixMillis(now), cursor, 4, &mut due);
                            if cursor == 0 { break }
                        }
                        for name in due {
                            let key = space.key(&name);
                            space.expire_fields(&key, 100);
                        }
                        for found in space.shards[0].1.db(zero).iter() {
                            if let Payload::Value(Value::Hash(hash)) = found.payload() {
                                prop_assert!(!hash.is_empty() && hash.iter().all(|view| !view.is_due(now)));
                            }
                        }
                    }
                    _ => {}
                }
                drop(space);
                for db in [zero, one] {
                    let mut count = 0;
                    for name in KEYS {
                        let (noted, is) = noted_and_true(&shard, map, db, name);
                        prop_assert_eq!(noted, is);
                        count += usize::from(is);
                    }
                    prop_assert_eq!(shard.db(db).timed.len(), count);
                    prop_assert_eq!(shard.counts().of(db).timed, count);
                }
            }
        }
    }
}
