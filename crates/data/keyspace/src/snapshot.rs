//! What the keyspace owes a snapshot under way.
//!
//! A snapshot is the state at one cut. A walk hands entries over bucket by bucket; whatever is about to change before the
//! walk has reached it is handed over first, in its old state. Every bucket of every table carries one *handed over* bit
//! per snapshot; the bit is the truth, the walk only finds work.
//!
//! ```text
//!   small entry:     encoded at once, under the lock
//!   big collection:  noted ─► begun (its elements now carry the same bits, one level down) ─► walked in steps ─► ended
//!                                        └─ deleted or overwritten meanwhile: the value itself moves to the snapshot
//! ```
//!
//! `docs/internals/snapshot.md` has the whole story.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use structures::entry::{Entry, Payload, PayloadMut};
use structures::table::Watch;
use value::{Element, Value};

use crate::{Db, DbIndex, Shard};

/// Collections of more elements than this are walked in steps.
const BIG: usize = 1024;

/// So are values of more bytes than this.
pub(crate) const LARGE: usize = 512 << 10;

/// A write that comes before the walk encodes values up to this size at once. A record can be spilled to disk while the
/// snapshot waits for its receiver, and an overwritten value cannot.
const LARGE_FOR_WRITERS: usize = 8 << 20;

/// A large value that was taken out of a flushed database.
pub struct LargeEntry {
    db: DbIndex,
    key: Box<[u8]>,
    head: BigHead,
    value: Value,
    cursor: Option<u64>,
}

impl LargeEntry {
    pub(crate) fn new(db: DbIndex, key: Box<[u8]>, head: BigHead, mut value: Value) -> Self {
        let value = if value.begin_snapshot(0) { value } else { value.share() };
        LargeEntry { db, key, head, value, cursor: None }
    }

    /// Gives about `budget` of it to `sink`. True at its end.
    pub fn walk(&mut self, budget: usize, sink: &mut dyn BigSink) -> bool {
        if self.cursor.is_none() {
            sink.begin(self.db, &self.key, &self.head, &self.value);
        }
        self.cursor = self.value.walk_snapshot(0, self.cursor.unwrap_or(0), budget, |element| sink.element(element));
        if self.cursor.is_none() {
            sink.end();
        }
        self.cursor.is_none()
    }
}

/// One of the two snapshots that can be under way at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotId(pub u8);

impl SnapshotId {
    /// The one that slot exports and comparisons share.
    pub const SECOND: SnapshotId = SnapshotId(1);
}

/// Where a shard's entries go while a snapshot is under way. Lives in the shard, under its lock.
pub trait HandOver: Send {
    /// Takes the state of one entry. `db` is the number that the database had at the cut, `access` the entry's access word
    /// (see [`AccessClock`](crate::AccessClock)).
    fn hand_over(&mut self, db: DbIndex, entry: &Entry<Value>, access: u32);

    /// The same, because the entry is about to change before the walk has reached it.
    fn hand_over_early(&mut self, db: DbIndex, entry: &Entry<Value>, access: u32) {
        self.hand_over(db, entry, access);
    }

    /// Takes a whole database that was emptied (FLUSHALL, a full sync) before the walk had finished with it.
    fn take(&mut self, db: DbIndex, table: Db);

    /// So many bytes of a value are kept for the snapshot only: the keyspace has done with it.
    fn keeps(&mut self, _bytes: usize) {}

    /// They are not needed any more.
    fn lets_go(&mut self, _bytes: usize) {}

    /// Closes the sink if its snapshot matters less than a slot export, or than a flush that would have to wait for it.
    fn give_way(&mut self) {}

    /// Whether the snapshot's owner has gone without ending it.
    fn is_closed(&self) -> bool {
        false
    }
}

/// Where the elements of big collections go, one collection after the other.
pub trait BigSink {
    /// A collection begins; elements follow only if [`Value::is_table`].
    fn begin(&mut self, db: DbIndex, key: &[u8], head: &BigHead, value: &Value);

    /// One of its elements.
    fn element(&mut self, element: Element<'_>);

    /// All of them have come.
    fn end(&mut self);
}

/// What a record tells of a big collection before its elements: all of it as it was at the cut.
#[derive(Clone, Copy, Debug)]
pub struct BigHead {
    /// When the key expires.
    pub expire: Option<i64>,
    /// The key's access word.
    pub access: u32,
    /// How many elements follow.
    pub len: usize,
    /// No field or member expires before this time, if any does at all.
    pub fields_expire_from: Option<i64>,
}

impl BigHead {
    pub(crate) fn of(value: &Value, expire: Option<i64>, access: u32) -> Self {
        BigHead { expire, access, len: value.len(), fields_expire_from: value.earliest_expire() }
    }
}

/// The sinks of the snapshots under way in one shard.
pub(crate) type Sinks = [Option<Box<dyn HandOver>>; 2];

/// A big collection on its way into a snapshot.
pub(crate) struct Big {
    snapshot: u8,
    db: DbIndex,
    key: Box<[u8]>,
    hash: u64,
    head: BigHead,
    begun: bool,
    cursor: u64,
    /// The value, when it is no longer in its table. Of a list or a stream, a copy that shares its nodes.
    orphan: Option<Orphan>,
    /// How many bytes nobody else needs.
    kept: usize,
}

/// A value that has left its table. Both snapshots may be walking it, and the undo log of a script may need it back. Used under the
/// shard's lock only.
#[derive(Clone)]
pub(crate) struct Orphan(Arc<Mutex<Option<Value>>>);

impl Orphan {
    fn new(value: Value) -> Self {
        Orphan(Arc::new(Mutex::new(Some(value))))
    }

    /// The value, to be freed, if this was its last user.
    pub(crate) fn release(self) -> Option<Value> {
        Arc::into_inner(self.0)?.into_inner()
    }
}

impl Big {
    /// Whether it is the value under this key, in the database that had these numbers.
    fn is_under(&self, at_cut: [Option<DbIndex>; 2], key: &[u8]) -> bool {
        self.orphan.is_none() && self.is_of(at_cut, key)
    }

    fn is_of(&self, at_cut: [Option<DbIndex>; 2], key: &[u8]) -> bool {
        *self.key == *key && at_cut[usize::from(self.snapshot)] == Some(self.db)
    }

    fn value_in<'d>(&self, part: &'d mut Db) -> Option<&'d mut Value> {
        match part.tables.of_mut(self.hash).find_mut(self.hash, &self.key, &mut ())?.into_payload_mut() {
            PayloadMut::Value(value) => Some(value),
            _ => None,
        }
    }

    /// The keyspace has done with the value.
    fn keep(&mut self, value: &Value, sinks: &mut Sinks) {
        self.kept = value.memory();
        if let Some(sink) = &mut sinks[usize::from(self.snapshot)] {
            sink.keeps(self.kept);
        }
    }
}

/// A big collection that was met and is to be begun before anything in its shard changes.
pub(crate) struct Noted {
    snapshot: u8,
    db: DbIndex,
    key: Box<[u8]>,
}

/// What a table's changes show to the snapshots: the sinks of its shard and the numbers it had at their cuts.
pub(crate) struct Observers<'a> {
    pub(crate) sinks: &'a mut Sinks,
    pub(crate) noted: &'a mut Vec<Noted>,
    pub(crate) at_cut: [Option<DbIndex>; 2],
    pub(crate) walking: u8,
}

impl Watch<Entry<Value>> for Observers<'_> {
    const ACTIVE_POSSIBLE: bool = true;

    fn active(&self) -> u8 {
        self.walking
    }

    fn hand_over(&mut self, snapshot: u8, entry: &Entry<Value>, access: u16) {
        self.give(snapshot, entry, access, true);
    }
}

impl Observers<'_> {
    /// Gives an entry to a snapshot; `early` if a change makes it.
    pub(crate) fn give(&mut self, snapshot: u8, entry: &Entry<Value>, access: u16, early: bool) {
        let db = self.at_cut[usize::from(snapshot)].expect("a table that is walked was there at the cut");
        if is_big(entry, if early { LARGE_FOR_WRITERS } else { LARGE }) {
            self.noted.push(Noted { snapshot, db, key: entry.key().into() });
        } else if let Some(sink) = &mut self.sinks[usize::from(snapshot)] {
            match early {
                true => sink.hand_over_early(db, entry, word(entry, access)),
                false => sink.hand_over(db, entry, word(entry, access)),
            }
        }
    }
}

/// The access word of an entry, whose lower 16 bits are in its table's slot.
pub(crate) fn word(entry: &Entry<Value>, access: u16) -> u32 {
    u32::from(entry.mark()) << 16 | u32::from(access)
}

fn is_big(entry: &Entry<Value>, bytes: usize) -> bool {
    matches!(entry.payload(), Payload::Value(value) if value.memory() > bytes || value.write_effort() > BIG)
}

impl Shard {
    /// Begins the big collections that were noted. To be called before anything in the shard changes.
    pub(crate) fn begin_noted(&mut self) {
        for Noted { snapshot, db, key } in std::mem::take(&mut self.noted) {
            let hash = self.map.hash(&key);
            let Some(part) = self.db_in_snapshot(snapshot, db) else { continue };
            let Some(found) = part.tables.of_mut(hash).find_mut(hash, &key, &mut ()) else { continue };
            let (expire, access) = (found.get().expire(), word(found.get(), found.access()));
            let PayloadMut::Value(value) = found.into_payload_mut() else { continue };
            let head = BigHead::of(value, expire, access);
            // Sets, hashes and sorted sets are walked where they are; the other types share their memory with a copy.
            let orphan = if value.begin_snapshot(snapshot) { None } else { Some(Orphan::new(value.share())) };
            self.bigs.push_back(Big { snapshot, db, key, hash, head, begun: false, cursor: 0, orphan, kept: 0 });
        }
    }

    /// Gives a value that has left its table to the snapshots that are walking it. It comes back if there is none.
    pub(crate) fn orphan(&mut self, at_cut: [Option<DbIndex>; 2], key: &[u8], value: Value) -> Result<Orphan, Value> {
        // Of a list or a stream the snapshot has a copy, whose nodes are its own from now on.
        for big in self.bigs.iter_mut().filter(|big| big.kept == 0 && big.is_of(at_cut, key)) {
            big.keep(&value, &mut self.sinks);
        }
        if !self.is_walked(at_cut, key) {
            return Err(value);
        }
        let orphan = Orphan::new(value);
        self.bigs.iter_mut().filter(|big| big.is_under(at_cut, key)).for_each(|big| big.orphan = Some(orphan.clone()));
        Ok(orphan)
    }

    /// Takes an orphan back. The caller puts it under its key, where unfinished walks continue.
    pub(crate) fn reclaim(&mut self, orphan: Orphan) -> Option<Value> {
        for big in &mut self.bigs {
            if big.orphan.take_if(|other| Arc::ptr_eq(&other.0, &orphan.0)).is_some()
                && let Some(sink) = &mut self.sinks[usize::from(big.snapshot)]
            {
                sink.lets_go(std::mem::take(&mut big.kept));
            }
        }
        orphan.release()
    }

    /// Whether a snapshot has still to walk the value under this key.
    pub(crate) fn is_walked(&self, at_cut: [Option<DbIndex>; 2], key: &[u8]) -> bool {
        self.bigs.iter().any(|big| big.is_under(at_cut, key))
    }

    /// The hashes and names of all such keys.
    pub(crate) fn walked_keys(&self, at_cut: [Option<DbIndex>; 2]) -> Vec<(u64, Box<[u8]>)> {
        let walked = self.bigs.iter().filter(|big| big.is_under(at_cut, &big.key));
        walked.map(|big| (big.hash, big.key.clone())).collect()
    }

    /// Whether big collections are left for snapshot `id`.
    pub fn has_bigs(&self, id: SnapshotId) -> bool {
        self.noted.iter().any(|noted| noted.snapshot == id.0) || self.bigs.iter().any(|big| big.snapshot == id.0)
    }

    /// Walks the big collections that snapshot `id` has still to get, about `budget` elements. True when none is left.
    /// Values that are done with and no longer in the keyspace are put into `spent`, to be freed without the lock.
    pub fn walk_bigs(&mut self, id: SnapshotId, budget: usize, sink: &mut dyn BigSink, spent: &mut Vec<Value>) -> bool {
        self.begin_noted();
        let Some(at) = self.bigs.iter().position(|big| big.snapshot == id.0) else { return true };
        let Some(mut big) = self.bigs.remove(at) else { return true };
        let (db, head, begun, cursor) = (big.db, big.head, big.begun, big.cursor);
        let next = self.with_value(&big, |value| {
            if !begun {
                sink.begin(db, &big.key, &head, value);
            }
            let next = value.walk_snapshot(id.0, cursor, budget, |element| sink.element(element));
            if next.is_none() {
                value.end_snapshot(id.0);
                sink.end();
            }
            next
        });
        match next.expect("a big collection under way is in its table or an orphan") {
            Some(cursor) => {
                (big.cursor, big.begun) = (cursor, true);
                // The record in progress stays first: the elements of two collections must not mix.
                self.bigs.push_front(big);
                false
            }
            None => {
                if let Some(sink) = &mut self.sinks[usize::from(id.0)] {
                    sink.lets_go(big.kept);
                }
                spent.extend(big.orphan.and_then(Orphan::release));
                !self.bigs.iter().any(|big| big.snapshot == id.0)
            }
        }
    }

    /// Calls `f` with a big collection, in its table or orphaned.
    fn with_value<R>(&mut self, big: &Big, f: impl FnOnce(&mut Value) -> R) -> Option<R> {
        match &big.orphan {
            Some(orphan) => orphan.0.lock().as_mut().map(f),
            None => big.value_in(self.db_in_snapshot(big.snapshot, big.db)?).map(f),
        }
    }

    /// Gives the big collections under way in a database that has left the keyspace to their snapshots. Their entries stay,
    /// because a table from which one is removed may shrink, and hold what `left` makes of the value.
    pub(crate) fn orphan_all(&mut self, part: &mut Db, left: fn(&Value) -> Value) {
        let at_cut = part.at_cut;
        for index in 0..self.bigs.len() {
            let big = &self.bigs[index];
            if big.is_under(at_cut, &big.key)
                && let Some(value) = big.value_in(part)
            {
                let (key, left) = (big.key.clone(), left(value));
                drop(self.orphan(at_cut, &key, std::mem::replace(value, left)));
            }
        }
    }

    /// Gives up the big collections of a snapshot that ends.
    pub(crate) fn abandon_bigs(&mut self, id: SnapshotId) {
        self.noted.retain(|noted| noted.snapshot != id.0);
        let (ended, others) = std::mem::take(&mut self.bigs).into_iter().partition(|big| big.snapshot == id.0);
        self.bigs = others;
        let ended: VecDeque<Big> = ended;
        // An orphan without another user is only freed.
        for big in ended.iter().filter(|big| big.orphan.as_ref().is_none_or(|orphan| Arc::strong_count(&orphan.0) > 1))
        {
            self.with_value(big, |value| value.abandon_snapshot(id.0));
        }
    }

    fn db_in_snapshot(&mut self, snapshot: u8, at_cut: DbIndex) -> Option<&mut Db> {
        self.dbs.iter_mut().map(|(_, db)| db).find(|db| db.at_cut[usize::from(snapshot)] == Some(at_cut))
    }
}
