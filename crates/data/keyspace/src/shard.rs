//! A shard: the group of keys behind one lock.

use std::collections::VecDeque;
use std::sync::Arc;

use structures::entry::Entry;
use structures::prefetch;
use structures::record::NameTable;
use structures::table::walk_cost;
use structures::templates::Packer;
use value::{RawString, Value};

use crate::compression::Compression;
use crate::counts::{Counter, Counts};
use crate::databases::Databases;
use crate::feed::Feed;
use crate::key::slot_of_hash;
use crate::offsets::KeyOffsets;
use crate::snapshot::{Big, Noted, Observers, Sinks, word};
use crate::tables::KeyTable;
use crate::watched::After;
use crate::{Db, DbIndex, HandOver, Kept, ShardMap, SnapshotId, UnixMillis, Waiting, Watched};

/// What one lock protects: the keys of one hash range in all databases, and who waits for or watches them.
///
/// With many shards each command finds its own outside the CPU cache, so the fields are in the order of their use:
///
/// | Cache lines | Fields | Requested |
/// |---|---|---|
/// | The lock's, and the next | Those of a commit and a lookup, up to the start of `dbs` | Before the lock is taken |
/// | Three from `sinks` on | Those that only a write needs | By [`Shard::prefetch_for_write`] |
#[repr(C)]
pub struct Shard {
    /// Journal offset at the end of the newest change here; replies that read this shard are held until it is durable.
    pub last_offset: u64,
    /// The latest time, in microseconds, that an operation could have seen when it committed with this shard. A script that has
    /// seen an earlier time cannot be ordered after that operation.
    pub last_time: i64,
    /// Present once the change feed has a subscriber.
    pub(crate) feed: Option<Box<Feed>>,
    pub(crate) key_offsets: Option<Box<KeyOffsets>>,
    pub(crate) map: ShardMap,
    /// Blocked clients by key.
    pub waiting: Waiting,
    pub(crate) dbs: Databases,
    pub(crate) sinks: Sinks,
    /// Watched keys.
    pub watched: Watched,
    pub(crate) counts: Counter,
    /// Keys that an operation under way keeps though it has let go of the lock.
    pub kept: Kept,
    /// The field names of small hashes. A shard that was given no table makes its own.
    pub(crate) names: Option<NameTable>,
    /// Packs new keys, with the templates that the shards of a server share.
    pub packer: Packer,
    /// The state of compression, which the shards of a server share.
    pub compression: Arc<Compression>,
    /// Big collections on their way into a snapshot, the one in progress first.
    pub(crate) bigs: VecDeque<Big>,
    /// Big collections that are to be begun before the next change.
    pub(crate) noted: Vec<Noted>,
}

impl Shard {
    /// An empty shard of `databases` databases, one of those of `map`.
    pub fn new(databases: usize, map: ShardMap) -> Self {
        Shard {
            map,
            dbs: Databases::new(databases, map),
            waiting: Waiting::default(),
            watched: Watched::default(),
            kept: Kept::default(),
            last_offset: 0,
            key_offsets: None,
            last_time: 0,
            counts: Counter::default(),
            names: None,
            packer: Packer::default(),
            compression: Arc::default(),
            sinks: [None, None],
            bigs: VecDeque::new(),
            noted: Vec::new(),
            feed: None,
        }
    }

    /// Requests what a lookup reads of a database before its table's directory.
    #[inline]
    pub fn prefetch(&self, db: DbIndex) {
        self.dbs.near(db).into_iter().for_each(prefetch::for_read);
    }

    /// Requests what a write reads besides.
    #[inline]
    pub fn prefetch_for_write(&self, db: DbIndex) {
        self.dbs.near(db).into_iter().for_each(|db| prefetch::span(db, 2));
        prefetch::span(&self.sinks, 3);
    }

    /// One database.
    #[inline]
    pub fn db(&self, db: DbIndex) -> &Db {
        &self.dbs[db.index()]
    }

    /// How many databases there are.
    pub fn databases(&self) -> usize {
        self.dbs.count()
    }

    /// The databases that may hold something, by number. Hidden ones are among them.
    pub fn present(&self) -> impl Iterator<Item = (DbIndex, &Db)> {
        self.dbs.iter()
    }

    /// The databases that had keys after the last operation, without the hidden ones.
    #[inline]
    pub fn occupied(&self) -> impl Iterator<Item = (DbIndex, &Db)> {
        self.dbs.among(self.counts.occupied)
    }

    /// The numbers of keys by database, readable without the lock.
    pub fn counts(&self) -> Arc<Counts> {
        self.counts.share()
    }

    /// Makes the memory of this shard, which is still empty, count.
    pub fn declare_in(&mut self, ledger: &Arc<crate::Ledger>) {
        self.counts.ledger = Some(ledger.clone());
        self.watched.tracked.ledger = Some(ledger.clone());
    }

    /// Makes this shard, which is still empty, keep the field names of its hashes in the table of its keyspace.
    pub fn keep_names_in(&mut self, names: &NameTable) {
        self.names = Some(names.clone());
    }

    /// Brings the numbers of keys up to date.
    #[inline]
    pub fn publish_counts(&mut self) {
        if self.dbs.has_changed() {
            self.counts.publish(&mut self.dbs);
        }
    }

    /// Exchanges two databases, with all that is registered in the snapshots under way.
    pub fn swap_dbs(&mut self, a: DbIndex, b: DbIndex) {
        self.dbs.swap(a, b);
        self.dbs.note(a);
        self.dbs.note(b);
        self.publish_replaced(a);
        self.publish_replaced(b);
        self.publish_counts();
    }

    /// Empties a database and gives its former content away, to be freed elsewhere. What a snapshot still needs of it
    /// goes to the snapshot first.
    pub fn take_db(&mut self, db: DbIndex) -> Option<Db> {
        self.begin_noted();
        // The big collections of one snapshot are about to leave their entries, so the other must begin them too.
        for (hash, key) in self.walked_keys(self.db(db).at_cut) {
            self.before_change(db, hash, &key);
        }
        let old = std::mem::replace(&mut self.dbs[db.index()], Db::new(self.map));
        self.dbs.note(db);
        self.publish_replaced(db);
        self.publish_counts();
        self.offer_to_snapshots(old)
    }

    /// Gives tables that have left the keyspace to a snapshot that still needs them. They come back if none does.
    pub(crate) fn offer_to_snapshots(&mut self, mut old: Db) -> Option<Db> {
        self.orphan_all(&mut old, |_| Value::Raw(RawString::new()));
        let mut walking = old.tables.walking();
        if walking & 0b10 != 0 && self.give_way(SnapshotId::SECOND) {
            walking &= 0b01;
        }
        // If two snapshots need it, the second gets its one slot now, and the first gets the database.
        if walking == 0b11
            && let Some(sink) = &mut self.sinks[1]
        {
            walk_rest(&mut old, 1, sink.as_mut());
        }
        let Some(k) = (0..2).find(|k| walking >> k & 1 == 1) else { return Some(old) };
        let (Some(at_cut), Some(sink)) = (old.at_cut[k], &mut self.sinks[k]) else { return Some(old) };
        sink.take(at_cut, old);
        None
    }

    /// Takes the keys of one slot of a database out, to be freed or kept elsewhere. What a snapshot still needs of them goes
    /// to the snapshot first, and who watches one of them is told. `None` when there is no key.
    pub fn take_slot(&mut self, db: DbIndex, slot: u16) -> Option<Db> {
        self.begin_noted();
        let part = &mut self.dbs[db.index()];
        let table = part.tables.take_slot(slot)?;
        let map = self.map;
        self.watched.touch_all(|of, key| {
            let hash = map.hash(key);
            let here = of == db && slot_of_hash(hash) == slot;
            here.then(|| (table.find(hash, key).is_some(), After::Gone))
        });
        let mut old = Db::new(self.map);
        old.at_cut = part.at_cut;
        old.timed = part.timed.split_off(&table, map);
        old.features = part.features;
        old.tables.put_slot(slot, table);
        self.publish_slot(db, slot, Some(&old));
        self.dbs.note(db);
        self.publish_counts();
        // The keys may be put back: they keep a copy of what a snapshot goes on with.
        self.orphan_all(&mut old, Value::clone);
        if old.tables.walking() & 0b10 != 0 {
            self.give_way(SnapshotId::SECOND);
        }
        for (k, sink) in self.sinks.iter_mut().enumerate() {
            if let Some(sink) = sink {
                walk_rest(&mut old, k as u8, sink.as_mut());
            }
        }
        old.at_cut = [None; 2];
        Some(old)
    }

    /// Puts the keys of a slot that [`Shard::take_slot`] has taken out back, where there are none meanwhile.
    pub fn put_slot(&mut self, db: DbIndex, slot: u16, mut content: Db) {
        let part = &mut self.dbs[db.index()];
        debug_assert!(part.slot_len(slot) == 0, "nothing is lost");
        if let Some(table) = content.tables.take_slot(slot) {
            part.tables.put_slot(slot, table);
            part.timed.join(content.timed, self.map);
            part.features |= content.features;
            self.publish_slot(db, slot, None);
            self.dbs.note(db);
            self.publish_counts();
        }
    }

    /// Gives an empty database other content, which is in no snapshot.
    pub fn put_db(&mut self, db: DbIndex, content: Db) {
        debug_assert!(self.dbs[db.index()].is_empty(), "nothing is lost");
        self.dbs[db.index()] = content;
        self.publish_replaced(db);
        self.dbs.note(db);
        self.publish_counts();
    }

    /// Collects keys whose time has come, going on from `cursor` (0 at first), about `budget` buckets' worth of work.
    /// Answers the next cursor, 0 at the end. The caller deletes all that it got.
    /// Keys that a long script has locked are left out, and stay due.
    pub fn due(&mut self, db: DbIndex, now: UnixMillis, cursor: u64, budget: usize, out: &mut Vec<Box<[u8]>>) -> u64 {
        self.due_if(db, (now, |_: &Entry<Value>, at| now.is_past(at)), cursor, budget, out)
    }

    /// [`Shard::due`] with a time for each key, which `time_of` returns. None is after `latest`.
    pub fn due_by(
        &mut self,
        db: DbIndex,
        (latest, time_of): (UnixMillis, impl Fn(&[u8]) -> UnixMillis),
        cursor: u64,
        budget: usize,
        out: &mut Vec<Box<[u8]>>,
    ) -> u64 {
        self.due_if(db, (latest, |entry: &Entry<Value>, at| time_of(&entry.key()).is_past(at)), cursor, budget, out)
    }

    fn due_if(
        &mut self,
        db: DbIndex,
        (latest, is_due): (UnixMillis, impl Fn(&Entry<Value>, i64) -> bool),
        cursor: u64,
        budget: usize,
        out: &mut Vec<Box<[u8]>>,
    ) -> u64 {
        let tables = &mut self.dbs[db.index()].tables;
        tables.next_flagged(cursor, latest.0.max(0) as u64, budget, |entry| match entry.expire() {
            Some(at)
                if is_due(entry, at)
                    && let key = entry.key()
                    && !self.kept.has(self.map, &key) =>
            {
                out.push(key.into());
                u64::MAX
            }
            Some(at) => at.max(0) as u64,
            None => u64::MAX,
        })
    }

    /// Begins a snapshot: from now on every entry present is owed to `sink` in its present state.
    /// `O(tables)`, no entry is looked at.
    pub fn begin_snapshot(&mut self, id: SnapshotId, sink: Box<dyn HandOver>) {
        debug_assert!(self.sinks[usize::from(id.0)].is_none(), "a snapshot's place is free when another takes it");
        for (number, db) in self.dbs.iter_mut() {
            if db.is_empty() {
                continue;
            }
            db.tables.iter_mut().filter(|table| !table.is_empty()).for_each(|table| table.begin_snapshot(id.0));
            db.at_cut[usize::from(id.0)] = Some(number);
        }
        self.sinks[usize::from(id.0)] = Some(sink);
    }

    /// Begins a snapshot of one cluster slot of this shard. `O(databases)`.
    pub fn begin_slot_snapshot(&mut self, id: SnapshotId, slot: u16, sink: Box<dyn HandOver>) {
        debug_assert!(self.sinks[usize::from(id.0)].is_none(), "a snapshot's place is free when another takes it");
        for (number, db) in self.dbs.iter_mut() {
            if let Some((_, table)) = db.tables.slot_mut(slot).filter(|(_, table)| !table.is_empty()) {
                table.begin_snapshot(id.0);
                db.at_cut[usize::from(id.0)] = Some(number);
            }
        }
        self.sinks[usize::from(id.0)] = Some(sink);
    }

    /// Asks the snapshot with this id to [give way](HandOver::give_way). Returns whether its sink is closed now.
    pub fn give_way(&mut self, id: SnapshotId) -> bool {
        self.sinks[usize::from(id.0)].as_mut().is_some_and(|sink| {
            sink.give_way();
            sink.is_closed()
        })
    }

    /// Whether a snapshot with this id can begin. One whose sink has closed is ended first.
    pub fn free_snapshot_id(&mut self, id: SnapshotId) -> bool {
        if self.sinks[usize::from(id.0)].as_ref().is_some_and(|sink| sink.is_closed()) {
            self.end_snapshot(id);
        }
        self.sinks[usize::from(id.0)].is_none()
    }

    /// Hands over up to about `budget` entries that are still owed. True when nothing is owed any more.
    pub fn walk_snapshot(&mut self, id: SnapshotId, cursor: &mut WalkCursor, budget: usize) -> bool {
        let k = usize::from(id.0);
        let mut left = budget;
        loop {
            // SWAPDB may have moved tables since the last step, so each step looks for one that still walks.
            let (at, slot) = (cursor.table, cursor.slot);
            let walked = self.dbs.iter_mut().find_map(|(_, db)| {
                let number = db.at_cut[k]?;
                let from = at.filter(|(table, _)| *table == number).map_or(0, |(_, place)| place);
                let at_cut = db.at_cut;
                let table = match slot {
                    Some(slot) => db.tables.slot_mut(slot).filter(|(_, table)| table.walking() >> k & 1 == 1),
                    None => db.tables.walked_by(id.0, from),
                };
                table.map(|(place, table)| (at_cut, number, place, table))
            });
            let Some((at_cut, number, place, table)) = walked else { return true };
            if at != Some((number, place)) {
                *cursor = WalkCursor { table: Some((number, place)), position: 0, slot };
            }
            let walking = table.walking();
            let mut observers = Observers { sinks: &mut self.sinks, noted: &mut self.noted, at_cut, walking };
            let mut taken = 0;
            let next = table.walk(id.0, cursor.position, left, |entry, access| {
                taken += walk_cost(entry);
                observers.give(id.0, entry, access, false);
            });
            match next {
                Some(position) => cursor.position = position,
                None => {
                    table.end_snapshot(id.0);
                    cursor.position = 0;
                    cursor.table = Some((number, place + 1));
                }
            }
            // A big collection among them is begun at once, and walked before the table's walk goes on.
            left = left.saturating_sub(taken.max(1));
            if left == 0 || !self.noted.is_empty() {
                self.begin_noted();
                return false;
            }
        }
    }

    /// Ends a snapshot, finished or cancelled, and gives its sink back.
    pub fn end_snapshot(&mut self, id: SnapshotId) -> Option<Box<dyn HandOver>> {
        self.abandon_bigs(id);
        for (_, db) in self.dbs.iter_mut() {
            for table in db.tables.iter_mut().filter(|table| table.walking() & (1 << id.0) != 0) {
                table.abandon_snapshot(id.0);
            }
        }
        self.finish_snapshot(id)
    }

    /// The same for a snapshot that is owed nothing any more. `O(databases)`.
    pub fn finish_snapshot(&mut self, id: SnapshotId) -> Option<Box<dyn HandOver>> {
        self.dbs.iter_mut().for_each(|(_, db)| db.at_cut[usize::from(id.0)] = None);
        self.dbs.tidy_all();
        self.sinks[usize::from(id.0)].take()
    }

    /// The table in which a key with this hash is or will be, to be changed, and those who must see it first.
    #[inline]
    pub(crate) fn parts(&mut self, db: DbIndex, hash: u64) -> (&mut KeyTable, Observers<'_>) {
        let (table, observers, _) = self.parts_to_insert(db, hash);
        (table, observers)
    }

    /// The same with the packer, for a key that may be new.
    #[inline(always)]
    pub(crate) fn parts_to_insert(&mut self, db: DbIndex, hash: u64) -> (&mut KeyTable, Observers<'_>, &mut Packer) {
        self.dbs.note(db);
        let db = &mut self.dbs[db.index()];
        let table = db.tables.of_mut(hash);
        let (at_cut, walking) = (db.at_cut, table.walking());
        let observers = Observers { sinks: &mut self.sinks, noted: &mut self.noted, at_cut, walking };
        (table, observers, &mut self.packer)
    }

    /// Whether a snapshot is under way here.
    pub(crate) fn in_snapshot(&self) -> bool {
        self.sinks.iter().any(Option::is_some)
    }

    /// Shows a key's bucket to the snapshots before the key changes, and begins the big collections in it.
    pub(crate) fn before_change(&mut self, db: DbIndex, hash: u64, key: &[u8]) {
        let (table, mut observers) = self.parts(db, hash);
        drop(table.find_mut(hash, key, &mut observers));
        self.begin_noted();
    }
}

/// Where a snapshot's walk of one shard is.
#[derive(Default, Debug)]
pub struct WalkCursor {
    /// The database's number at the cut, and the table's place in it.
    table: Option<(DbIndex, usize)>,
    position: u64,
    slot: Option<u16>,
}

impl WalkCursor {
    /// For a snapshot of one slot: the other tables are not looked at.
    pub fn of_slot(slot: u16) -> Self {
        WalkCursor { slot: Some(slot), ..WalkCursor::default() }
    }
}

fn walk_rest(db: &mut Db, snapshot: u8, sink: &mut dyn HandOver) {
    let Some(at_cut) = db.at_cut[usize::from(snapshot)] else { return };
    for table in db.tables.iter_mut().filter(|table| table.walking() >> snapshot & 1 == 1) {
        walk_table(table, snapshot, at_cut, sink);
    }
}

fn walk_table(table: &mut KeyTable, snapshot: u8, at_cut: DbIndex, sink: &mut dyn HandOver) {
    let mut position = 0;
    let mut give = |entry: &_, access| sink.hand_over(at_cut, entry, word(entry, access));
    while let Some(next) = table.walk(snapshot, position, usize::MAX, &mut give) {
        position = next;
    }
    table.end_snapshot(snapshot);
}
