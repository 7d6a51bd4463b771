//! The mutation API: every change to a key goes through these methods of [`Space`].
//!
//! Before a key's value or TTL changes, they pass its old state to any running snapshot, and to the *undo log*, with
//! which a script can be rolled back. A collection is not copied for the undo log: it records its own changes.
//!
//! They also maintain the count of keys with a TTL. When a command reports a change ([`Space::touch`]), they invalidate
//! `WATCH` and client-side caches. What to propagate, and which notifications to send, is decided by the command in its
//! effects.

use std::ops::Range;

use bytes::Bytes;
use resp::error::{self, Error};
use structures::entry::{Content, Entry, Payload, PayloadMut};
use structures::number;
use structures::record::NameTable;
use structures::table::{FoundMut, Probe};
use value::{RawString, StringRef, Value};

use crate::access::Access;
use crate::compression::note_edit;
use crate::feed::ChangeKind;
use crate::packing::id_of;
use crate::rdb_features::RdbFeatures;
use crate::shadow;
use crate::snapshot::Observers;
use crate::tables::KeyTable;
use crate::timed::first_due;
use crate::undo::Extent;
use crate::watched::After;
use crate::{Among, Changed, DbIndex, Expiry, Key, Note, OnExpired, Shard, Space, Typed, UnixMillis};

/// Strings up to this many bytes are embedded in their entry's allocation.
pub(crate) const EMBED_MAX: usize = 512;

/// How many keys `RANDOMKEY` samples before it returns an expired one, if it may not delete them.
const RANDOM_ATTEMPTS: u32 = 100;

/// A value is freed in the background only if its free effort exceeds this, like Redis's `LAZYFREE_THRESHOLD`.
const LAZY_FREE_EFFORT: usize = 64;

/// How a removed value is freed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Deletion {
    /// Immediately, on this thread.
    Sync,
    /// In the background if the value is large (lazy free).
    #[default]
    Lazy,
}

/// A value and its expiry time, detached from the keyspace, as for `RENAME`, `MOVE` or `COPY`.
pub struct Removed {
    entry: Entry<Value>,
    /// Whether the value records its own changes for a rollback. If so, the undo log needs the value's new key.
    notes: bool,
}

impl Removed {
    /// Wraps an entry that was never in the keyspace.
    pub(crate) fn new(entry: Entry<Value>) -> Self {
        Removed { entry, notes: false }
    }

    /// The expiry time that the key had.
    pub fn expire(&self) -> Option<UnixMillis> {
        self.entry.expire().map(UnixMillis)
    }

    /// Drops the value's references to other keys, such as a time series' compaction rules. `COPY` and `MOVE` do not
    /// preserve those.
    pub fn unlink(&mut self) {
        if let PayloadMut::Value(Value::Extension(value)) = self.entry.payload_mut() {
            value.unlink();
        }
    }
}

impl Space<'_> {
    /// Returns a collection for modification in place, or `None` if the key does not exist. Costs one hash table
    /// lookup.
    pub fn edit<T: Typed>(&mut self, key: &Key<'_>) -> Result<Option<&mut T>, Error> {
        self.edit_as(key, ChangeKind::Value)
    }

    /// Like [`Space::edit`], but creates an empty collection if the key does not exist. The command must leave it
    /// non-empty, or call [`Space::remove_if_empty`].
    pub fn edit_or_create<T: Typed + Default>(&mut self, key: &Key<'_>) -> Result<&mut T, Error> {
        let access = self.access(key);
        let found = match self.find_to_change(key, ChangeKind::Value) {
            Ok(mut found) => {
                access.note(&mut found);
                found
            }
            Err(space) => {
                // Record RDB features only for a new key: a WRONGTYPE error must not raise the RDB version of snapshots.
                space.note_features(key, RdbFeatures::of_new::<T>());
                space.create(key, T::default().wrap(), access)
            }
        };
        match found.into_payload_mut() {
            PayloadMut::Value(v) => T::of_mut(v).ok_or(error::common::WRONGTYPE),
            _ => Err(error::common::WRONGTYPE),
        }
    }

    /// Stores an empty collection under a key that [`Space::find_to_change`] has not found.
    #[inline(never)]
    fn create(&mut self, key: &Key<'_>, value: Value, access: Access) -> FoundMut<'_, Entry<Value>> {
        if self.on_expired == OnExpired::Hide
            && let Some(expired) = self.take_entry(key)
        {
            self.discard(key, expired, self.overwriting);
        }
        if self.wanted.new {
            self.note(Note::New, key);
        }
        let (db, arrival) = (self.db, self.arrival());
        let (table, mut observers, packer) =
            self.prepare(key, ChangeKind::Value, Extent::Part).parts_to_insert(db, key.hash);
        let entry = Entry::packed(key.bytes, Content::Value(value), None, packer, arrival);
        let mut found = table.insert(key.hash, entry, &mut observers);
        access.begin(&mut found);
        found
    }

    /// Prepares a key for a change of some part, and returns its entry if it is live. Deletes an expired key if
    /// `on_expired` says so.
    #[inline(always)]
    fn find_to_change(&mut self, key: &Key<'_>, kind: ChangeKind) -> Result<FoundMut<'_, Entry<Value>>, &mut Self> {
        let found = FoundMut::within(
            self,
            #[inline(always)]
            |space| {
                let moment = space.moment();
                let (table, mut observers) = space.change_as(key, kind, Extent::Part);
                let found = table.find_mut(key.hash, key.bytes, &mut observers).ok_or(false)?;
                if has_expired(&found, moment) { Err(true) } else { Ok(found) }
            },
        );
        found.map_err(|(space, has_expired)| space.after_miss(key, has_expired))
    }

    /// Records the *RDB features*, such as newer value types, that the key's database now uses. A replica must support
    /// them to load its snapshot.
    pub fn note_features(&mut self, key: &Key<'_>, features: RdbFeatures) {
        let db = self.db;
        if features != RdbFeatures::NONE
            && features.without(self.shard(key).dbs[db.index()].features) != RdbFeatures::NONE
        {
            self.shard(key).index_terms(features);
            self.shard(key).dbs[db.index()].features |= features;
        }
    }

    pub(crate) fn edit_as<T: Typed>(&mut self, key: &Key<'_>, kind: ChangeKind) -> Result<Option<&mut T>, Error> {
        let access = self.access(key);
        let Ok(mut found) = self.find_to_change(key, kind) else { return Ok(None) };
        access.note(&mut found);
        match found.into_payload_mut() {
            PayloadMut::Value(v) => T::of_mut(v).map(Some).ok_or(error::common::WRONGTYPE),
            _ => Err(error::common::WRONGTYPE),
        }
    }

    /// Stores a string, overwriting any value. A canonical integer is stored as an integer, a short string is embedded
    /// in the entry, and a long one gets its own allocation.
    pub fn set_string(&mut self, key: &Key<'_>, bytes: &[u8], expiry: Expiry) {
        let id = id_of(bytes);
        let new = match number::parse_i64(bytes) {
            Some(n) => Content::Int(n),
            None if bytes.len() > EMBED_MAX => return self.set_long(key, bytes, expiry),
            None if let Some(id) = &id
                && !self.keeps_strings_plain() =>
            {
                Content::Id(id.into())
            }
            None => Content::Bytes(bytes, false),
        };
        self.replace(key, new, expiry);
    }

    #[inline(never)]
    fn set_long(&mut self, key: &Key<'_>, bytes: &[u8], expiry: Expiry) {
        let string = self.replicated_sparse(bytes).unwrap_or_else(|| RawString::from_bytes(bytes));
        self.replace(key, Content::Value(Value::Raw(string)), expiry);
    }

    /// Like [`Space::set_string`] for a string from a file or a payload, which is stored sparse if that is worthwhile.
    pub fn load_string(&mut self, key: &Key<'_>, bytes: &[u8], expiry: Expiry) {
        match RawString::sparse_from(bytes) {
            Some(string) => self.set_raw(key, string, expiry),
            None => self.set_string(key, bytes, expiry),
        }
    }

    /// The sparse form of a string from a primary, another site or the AOF, where it may have been sparse. A client's string stays
    /// as it came, and so do shadows, whose bytes are borrowed.
    fn replicated_sparse(&self, bytes: &[u8]) -> Option<RawString> {
        let is_replicated = self.on_expired == OnExpired::Obey;
        let applies = is_replicated && !self.keeps_strings_plain();
        applies.then(|| RawString::sparse_from(bytes))?
    }

    /// Stores a long string without copying it. Other references to `bytes` stay valid and unchanged.
    pub fn set_shared(&mut self, key: &Key<'_>, bytes: Bytes, expiry: Expiry) {
        let string = self.replicated_sparse(&bytes).unwrap_or_else(|| RawString::from_shared(bytes));
        self.replace(key, Content::Value(Value::Raw(string)), expiry);
    }

    /// Stores a modified string, whose encoding is reported as `raw` (`APPEND`, `SETRANGE`, `SETBIT`).
    pub fn set_raw(&mut self, key: &Key<'_>, raw: RawString, expiry: Expiry) {
        if raw.len() <= EMBED_MAX {
            self.replace(key, Content::Bytes(&raw.bytes(), true), expiry);
        } else {
            self.replace(key, Content::Value(Value::Raw(raw)), expiry);
        }
    }

    /// Stores a string with the `int` encoding.
    pub fn set_int(&mut self, key: &Key<'_>, n: i64, expiry: Expiry) {
        self.replace(key, Content::Int(n), expiry);
    }

    /// Stores a value of any type, overwriting any existing one.
    pub fn insert_value(&mut self, key: &Key<'_>, mut value: Value, expiry: Expiry) {
        self.share_names_of(key, &mut value);
        self.replace(key, Content::Value(value), expiry);
    }

    /// Modifies a string, and creates the key if it does not exist. `f` gets the current bytes as a growable buffer,
    /// and the result is stored as `raw`. Takes `O(length)` for an embedded or compressed string, and otherwise
    /// `O(change)`.
    ///
    /// `parts` must cover every existing byte that the closure overwrites: the undo log saves those.
    pub fn edit_string<R>(
        &mut self,
        key: &Key<'_>,
        parts: impl IntoIterator<Item = Range<usize>>,
        f: impl FnOnce(&mut RawString) -> R,
    ) -> Result<R, Error> {
        'absent: {
            let access = self.access(key);
            let Some(mut found) = self.find_to_change(key, ChangeKind::Value).ok() else { break 'absent };
            access.note(&mut found);
            let mut grown = match found.get().payload() {
                Payload::Int(n) => RawString::from_bytes(&number::int(n)),
                Payload::Bytes { bytes, .. } => RawString::from_bytes(bytes),
                Payload::Id(id) => id.item().with_bytes(RawString::from_bytes),
                Payload::Value(_) => {
                    note_edit(&mut found);
                    let PayloadMut::Value(Value::Raw(raw)) = found.into_payload_mut() else {
                        return Err(error::common::WRONGTYPE);
                    };
                    let was_compressed = raw.is_compressed();
                    raw.save(parts);
                    let result = f(raw);
                    if was_compressed {
                        raw.try_sparse();
                        self.note_expanded(key);
                    }
                    return Ok(result);
                }
            };
            let result = f(&mut grown);
            if grown.len() <= EMBED_MAX {
                found.set(Content::Bytes(&grown.bytes(), true));
            } else {
                found.set(Content::Value(Value::Raw(grown)));
            }
            return Ok(result);
        }
        let mut grown = RawString::new();
        let result = f(&mut grown);
        self.set_raw(key, grown, Expiry::None);
        Ok(result)
    }

    /// Modifies a non-embedded string in place, with one hash table lookup. Returns `None`, and leaves the value as it
    /// is, if the key has no such string or `fits` rejects it.
    ///
    /// `parts` must cover every existing byte that `f` overwrites: the undo log saves those.
    pub fn edit_long<R>(
        &mut self,
        key: &Key<'_>,
        parts: impl IntoIterator<Item = Range<usize>>,
        fits: impl FnOnce(&[u8]) -> bool,
        f: impl FnOnce(&mut RawString) -> R,
    ) -> Option<R> {
        let access = self.access(key);
        let mut found = self.find_to_change(key, ChangeKind::Value).ok()?;
        let Payload::Value(Value::Raw(raw)) = found.get().payload() else { return None };
        if !matches!(raw.string(), StringRef::Bytes(bytes) if fits(bytes)) {
            return None;
        }
        access.note(&mut found);
        note_edit(&mut found);
        match found.into_payload_mut() {
            PayloadMut::Value(Value::Raw(raw)) => {
                raw.save(parts);
                Some(f(raw))
            }
            _ => None,
        }
    }

    /// Modifies an integer in place, with one hash table lookup. Returns `None` if the key does not exist, has expired,
    /// or is not encoded as `int`.
    pub fn edit_int(&mut self, key: &Key<'_>, f: impl FnOnce(i64) -> Result<i64, Error>) -> Option<Result<i64, Error>> {
        let access = self.access(key);
        let mut found = self.find_to_change(key, ChangeKind::Value).ok()?;
        let Payload::Int(n) = found.get().payload() else { return None };
        let result = f(n);
        if let Ok(new) = result {
            access.note(&mut found);
            found.set(Content::Int(new));
        }
        Some(result)
    }

    /// Sets or clears a key's expiry time. Returns false if the key does not exist.
    pub fn set_expire(&mut self, key: &Key<'_>, expire: Option<UnixMillis>) -> bool {
        let (db, moment, arrival) = (self.db, self.moment(), self.arrival());
        let (table, mut observers, packer) =
            self.prepare(key, ChangeKind::KeyTtl, Extent::Part).parts_to_insert(db, key.hash);
        let Some(mut found) = table.find_mut(key.hash, key.bytes, &mut observers) else { return false };
        if has_expired(&found, moment) {
            drop(found);
            self.after_miss(key, true);
            return false;
        }
        let grows = expire.is_some() && !found.flag();
        found.set_expire(expire.map(|at| at.0));
        // Packing may save a size class only now. An AOF and a slot migration send each TTL after its value.
        if grows {
            found.get_mut().pack_key(packer, arrival);
        }
        true
    }

    /// Sets a key's LRU or LFU data, in the format of [`AccessClock`](crate::AccessClock). Returns false if the key
    /// does not exist.
    pub fn set_access(&mut self, key: &Key<'_>, word: u32) -> bool {
        let db = self.db;
        let (table, mut observers) = self.shard(key).parts(db, key.hash);
        let Some(mut found) = table.find_mut(key.hash, key.bytes, &mut observers) else { return false };
        found.set_access(word as u16);
        found.get_mut().set_mark((word >> 16) as u8);
        true
    }

    /// Removes a key. Returns false if it does not exist or has expired. [`OnExpired`] decides whether an expired key
    /// is deleted.
    pub fn remove(&mut self, key: &Key<'_>, deletion: Deletion) -> bool {
        if self.drop_expired(key).is_none() {
            return false;
        }
        match self.take_entry(key) {
            Some(entry) => {
                self.discard(key, entry, deletion);
                true
            }
            None => false,
        }
    }

    /// Removes a key and returns its value, to be stored under another name or in another database.
    pub fn take(&mut self, key: &Key<'_>) -> Option<Removed> {
        self.drop_expired(key)?;
        if self.undo.is_some() {
            self.remember(key, Extent::Part);
        }
        let mut entry = self.lift(key)?;
        let notes = match entry.payload_mut() {
            PayloadMut::Value(value) if self.undo.is_some() => value.is_recording(),
            _ => false,
        };
        if notes {
            self.note_taken(key);
        }
        Some(Removed { entry, notes })
    }

    /// Removes an entry so that it can be stored under another key. If a snapshot is serializing the value, the
    /// returned entry has a copy.
    pub(crate) fn lift(&mut self, key: &Key<'_>) -> Option<Entry<Value>> {
        let mut entry = self.take_entry(key)?;
        let db = self.db;
        let shard = self.shard(key);
        if matches!(entry.payload(), Payload::Value(value) if value.element_kind().is_some()) {
            shard.dbs[db.index()].timed.forget(key);
        }
        let at_cut = shard.db(db).at_cut;
        if shard.is_walked(at_cut, key.bytes)
            && let Payload::Value(value) = entry.payload()
        {
            // A snapshot is still serializing this value, so it keeps the original, and the new key gets a copy.
            let copy = value.clone();
            if let Some(mut value) = entry.set_value(copy) {
                if let PayloadMut::Value(copy) = entry.payload_mut() {
                    value.hand_changes_to(copy);
                }
                drop(shard.orphan(at_cut, key.bytes, value));
            }
        }
        Some(entry)
    }

    /// Copies a value and its expiry time, to be stored under the name `to` in any database.
    pub fn duplicate(&mut self, key: &Key<'_>, to: &[u8]) -> Option<Removed> {
        let view = self.peek(key)?;
        let expire = view.expire().map(|at| at.0);
        let entry = match view.payload() {
            Payload::Int(n) => Entry::new_int(to, n, expire),
            Payload::Bytes { bytes, raw } => Entry::new_bytes(to, bytes, raw, expire),
            Payload::Id(id) => Entry::new(to, Content::Id(id), expire),
            Payload::Value(value) => Entry::new_value(to, value.clone(), expire),
        };
        Some(Removed { entry, notes: false })
    }

    /// Stores a removed or copied value with its expiry time, as a new key. Overwrites any existing value.
    pub fn put(&mut self, key: &Key<'_>, removed: Removed) {
        let Removed { mut entry, notes } = removed;
        let expire = entry.expire();
        if let Some(old) = self.take_entry(key) {
            self.discard(key, old, self.overwriting);
        }
        if entry.key() != key.bytes {
            entry.rename(key.bytes);
        }
        self.pack_key(key, &mut entry);
        let timed = first_due(entry.payload()).is_some();
        if let Payload::Value(value) = entry.payload() {
            self.note_features(key, RdbFeatures::to_remember(value));
        }
        let access = self.access(key);
        let (table, mut observers) = self.change(key);
        let mut found = table.insert(key.hash, entry, &mut observers);
        access.begin(&mut found);
        found.set_expire(expire);
        drop(found);
        if notes {
            self.note_come(key);
        }
        if timed {
            self.retime(key);
        }
        if self.wanted.new {
            self.note(Note::New, key);
        }
    }

    /// Removes the key if its collection is empty. Returns whether it did.
    pub fn remove_if_empty<T: Typed>(&mut self, key: &Key<'_>) -> bool {
        let empty = match self.peek(key).map(|view| view.payload()) {
            Some(Payload::Value(v)) => T::of(v).is_some() && v.is_empty(),
            _ => false,
        };
        empty && self.remove(key, Deletion::Sync)
    }

    /// Reports that a key was modified, like Redis's `signalModifiedKey`: invalidates `WATCH` and client-side caches.
    #[inline]
    pub fn touch(&mut self, key: &Key<'_>) {
        self.date_change(key);
        self.has_changed(key, false);
    }

    /// Whether [`Space::touch`] may have anything to do for a key, or a client may be blocked on it.
    #[inline(always)]
    pub fn is_observed(&mut self, key: &Key<'_>) -> bool {
        let Shard { watched, waiting, .. } = self.shard(key);
        !(watched.is_empty() && watched.tracked.is_empty() && waiting.is_empty()) || self.tells_all || self.clock.lrm
    }

    /// Records the time of a modification, if the eviction policy is LRM (least recently modified).
    #[inline]
    pub fn date_change(&mut self, key: &Key<'_>) {
        if self.clock.lrm {
            self.set_access(key, self.clock.fresh());
        }
    }

    /// Invalidates `WATCH` and client-side caches for a key. `by_itself` means that no client made the change, as with
    /// expiration.
    #[inline]
    fn has_changed(&mut self, key: &Key<'_>, by_itself: bool) {
        let watched = &self.shard(key).watched;
        if !watched.is_empty() || !watched.tracked.is_empty() || self.tells_all {
            self.tell_or_defer(key, by_itself);
        }
    }

    /// Invalidates now, or later if the change can still be rolled back.
    #[inline(never)]
    fn tell_or_defer(&mut self, key: &Key<'_>, by_itself: bool) {
        let db = self.db;
        let exists = self.shard(key).dbs[db.index()].tables.of(key.hash).find(key.hash, key.bytes).is_some();
        if !self.defers_touch(key, exists, by_itself) {
            self.tell_changed(key, exists, by_itself);
        }
    }

    /// Marks the clients that watch a key as dirty, and queues invalidations for those that track it.
    pub(crate) fn tell_changed(&mut self, key: &Key<'_>, exists: bool, by_itself: bool) {
        let (db, tells_all) = (self.db, self.tells_all);
        let shard = self.shard(key);
        if !shard.watched.is_empty() {
            shard.watched.touch(db, key, exists);
        }
        if tells_all || !shard.watched.tracked.is_empty() {
            let readers = shard.watched.tracked.take(key.bytes);
            if tells_all || !readers.is_empty() {
                self.changes.get_or_insert_default().keys.push(Changed { name: key.bytes.into(), readers, by_itself });
            }
        }
    }

    /// Invalidates all client-side caches. The operation must hold every shard.
    pub fn all_changed(&mut self) {
        self.shards.iter_mut().for_each(|(_, shard)| shard.watched.tracked.clear());
        self.changes.get_or_insert_default().all = true;
    }

    /// Whether a client is blocked on this key.
    #[inline]
    pub fn awaited(&mut self, key: &Key<'_>) -> bool {
        let db = self.db;
        let shard = self.shard(key);
        !shard.waiting.is_empty() && shard.waiting.has(db, key)
    }

    /// Deletes an expired key, and records the deletion for propagation.
    #[inline(never)]
    pub(crate) fn expire_now(&mut self, key: &Key<'_>) {
        if let Some(entry) = self.take_entry(key) {
            self.discard(key, entry, Deletion::Lazy);
            self.has_changed(key, true);
            self.stats.expired += 1;
            self.expired.push((self.db, key.bytes.into()));
        }
    }

    fn take_entry(&mut self, key: &Key<'_>) -> Option<Entry<Value>> {
        let (table, mut observers) = self.change_as(key, ChangeKind::Value, Extent::Whole);
        table.remove(key.hash, key.bytes, &mut observers)
    }

    /// Overwrites or creates an entry, with one hash table lookup. An expired key is treated as missing, so its TTL is
    /// not kept. Under [`OnExpired::Delete`], its deletion is propagated first.
    fn replace(&mut self, key: &Key<'_>, new: Content<'_, Value>, expiry: Expiry) {
        let (db, moment, access) = (self.db, self.moment(), self.access(key));
        let timed = matches!(&new, Content::Value(value) if value.earliest_expire().is_some());
        if let Content::Value(value) = &new {
            self.note_features(key, RdbFeatures::to_remember(value));
        }
        let arrival = self.arrival();
        let (table, mut observers, packer) =
            self.prepare(key, ChangeKind::Value, Extent::Whole).parts_to_insert(db, key.hash);
        let (old, over, made) = match table.probe(key.hash, key.bytes, &mut observers) {
            Probe::Found(mut found) => {
                let over = has_expired(&found, moment);
                let expire = after(expiry, || found.get().expire().filter(|_| !over));
                access.note(&mut found);
                let old = found.set(new);
                found.set_expire(expire);
                (old, over, false)
            }
            Probe::Vacant(vacant) => {
                let expire = after(expiry, || None);
                let entry = Entry::packed(key.bytes, new, expire, packer, arrival);
                let mut found = vacant.insert(entry, &mut observers);
                access.begin(&mut found);
                found.set_expire(expire);
                (None, false, true)
            }
        };
        if let Some(old) = old {
            self.discard_value(key, old, self.overwriting);
        }
        if timed {
            self.retime(key);
        }
        if over && self.on_expired == OnExpired::Delete {
            self.stats.expired += 1;
            self.expired.push((db, key.bytes.into()));
        }
        if (made || over) && self.wanted.new {
            self.note(Note::New, key);
        }
    }

    /// Prepares a key for modification, and returns its hash table. First notifies running snapshots, the undo log, and
    /// the shard's `feed`, which reports changed keys to search indexes.
    #[inline(always)]
    pub(crate) fn change(&mut self, key: &Key<'_>) -> (&mut KeyTable, Observers<'_>) {
        self.change_as(key, ChangeKind::Value, Extent::Part)
    }

    #[inline(always)]
    fn change_as(&mut self, key: &Key<'_>, kind: ChangeKind, extent: Extent) -> (&mut KeyTable, Observers<'_>) {
        let db = self.db;
        self.prepare(key, kind, extent).parts(db, key.hash)
    }

    /// Whether [`Space::prepare`] has anything to do, and so needs more of a key than its hash.
    #[inline(always)]
    pub(crate) fn must_prepare(&mut self, key: &Key<'_>) -> bool {
        let (has_undo, shard) = (self.undo.is_some(), self.shard(key));
        has_undo || shard.feed.is_some() || shard.in_snapshot()
    }

    #[inline(always)]
    fn prepare(&mut self, key: &Key<'_>, kind: ChangeKind, extent: Extent) -> &mut Shard {
        if self.undo.is_some() {
            self.remember(key, extent);
        }
        let db = self.db;
        let shard = self.shard(key);
        if let Some(feed) = &mut shard.feed {
            feed.note(db, key, kind);
        }
        if shard.in_snapshot() {
            shard.before_change(db, key.hash, key.bytes);
        }
        shard
    }

    fn discard(&mut self, key: &Key<'_>, entry: Entry<Value>, deletion: Deletion) {
        if let Some(value) = entry.into_value() {
            self.discard_value(key, value, deletion);
        }
    }

    fn discard_value(&mut self, key: &Key<'_>, mut value: Value, deletion: Deletion) {
        let db = self.db;
        let is_owed = self.undo.is_some() && self.is_owed(&mut value);
        let shard = self.shard(key);
        if value.element_kind().is_some() {
            shard.dbs[db.index()].timed.forget(key);
        }
        let at_cut = shard.db(db).at_cut;
        match shard.orphan(at_cut, key.bytes, value) {
            Ok(orphan) if is_owed => self.keep_loan(key, orphan),
            Ok(_) => {}
            Err(value) if is_owed => self.keep_back(key, value),
            Err(value) => self.free(value, deletion),
        }
    }

    pub(crate) fn free(&mut self, value: Value, deletion: Deletion) {
        if deletion == Deletion::Lazy && value.free_effort() > LAZY_FREE_EFFORT {
            self.garbage.push(value);
        }
    }

    /// Empties a database, invalidates `WATCH` for its keys, and returns their number. Its tables are detached, to be
    /// freed later. The operation must hold every shard.
    pub fn flush(&mut self, db: DbIndex) -> usize {
        self.all_changed();
        let mut removed = 0;
        for (_, shard) in &mut self.shards {
            for hidden in shadow::hidden_of(db, shard.databases()) {
                if !shard.db(hidden).is_empty() {
                    self.detached.extend(shard.take_db(hidden));
                }
            }
            let part = &shard.dbs[db.index()];
            removed += part.len();
            if part.is_empty() {
                continue;
            }
            let (map, tables) = (self.map, &part.tables);
            shard.watched.touch_all(|d, key| (d == db).then(|| (tables.find(&map.key(key)).is_some(), After::Gone)));
            self.detached.extend(shard.take_db(db));
        }
        if removed > 0 && self.shards.iter().all(|(_, shard)| shard.present().all(|(_, db)| db.is_empty())) {
            self.replace_names(&NameTable::default());
        }
        removed
    }

    /// Swaps two databases, and invalidates `WATCH` for the keys that exist in either. The operation must hold every
    /// shard.
    pub fn swap_dbs(&mut self, a: DbIndex, b: DbIndex) {
        self.all_changed();
        let (map, now) = (self.map, self.now);
        for (_, shard) in &mut self.shards {
            if !shard.watched.is_empty() {
                let dbs = &shard.dbs;
                let state = |db: DbIndex, key: &[u8]| match dbs[db.index()].tables.find(&map.key(key)) {
                    None => After::Gone,
                    Some(found) if found.expire().is_some_and(|at| at < now.0) => After::Stale,
                    Some(_) => After::Live,
                };
                shard.watched.touch_all(|db, key| match db {
                    _ if db == a => Some((state(a, key) != After::Gone, state(b, key))),
                    _ if db == b => Some((state(b, key) != After::Gone, state(a, key))),
                    _ => None,
                });
            }
            shard.swap_dbs(a, b);
        }
    }

    /// The keys of a database that clients are blocked on. `SWAPDB` and `FLUSHALL` may create or delete them.
    pub fn awaited_keys(&self, db: DbIndex) -> Vec<Box<[u8]>> {
        let of = |(at, key): (DbIndex, &[u8])| (at == db).then(|| key.into());
        self.shards.iter().flat_map(|(_, shard)| shard.waiting.keys().filter_map(of)).collect()
    }

    /// Picks a key of the selected database uniformly at random, and deletes the expired keys that it samples. If it
    /// may not delete them and finds no live key, it returns an expired one. The operation must hold every shard.
    pub fn random_key(&mut self, coin: &mut impl FnMut() -> u64) -> Option<Box<[u8]>> {
        let (db, now) = (self.db, self.now);
        for attempt in 1.. {
            let total: usize = self.shards.iter().map(|(_, shard)| shard.dbs[db.index()].count(Among::All)).sum();
            if total == 0 {
                return None;
            }
            let mut place = ((u128::from(coin()) * total as u128) >> 64) as usize;
            let (_, shard) = self.shards.iter().find(|(_, shard)| {
                let len = shard.dbs[db.index()].count(Among::All);
                let here = place < len;
                place = place.saturating_sub(len);
                here
            })?;
            let view = shard.dbs[db.index()].random(coin)?;
            let name: Box<[u8]> = view.key().into();
            let answer = match self.on_expired {
                OnExpired::Delete => !view.is_expired(now),
                OnExpired::Hide => !view.is_expired(now) || attempt >= RANDOM_ATTEMPTS,
                OnExpired::Obey => true,
            };
            if answer {
                return Some(name);
            }
            self.exists(&self.key(&name));
        }
        None
    }
}

/// Whether an entry has expired at a [`Space::moment`].
#[inline(always)]
fn has_expired(found: &FoundMut<'_, Entry<Value>>, moment: i64) -> bool {
    found.flag() && found.get().expire().is_some_and(|at| UnixMillis(moment).is_past(at))
}

/// A key's expiry time after a write, given its `present` one.
fn after(expiry: Expiry, present: impl FnOnce() -> Option<i64>) -> Option<i64> {
    match expiry {
        Expiry::None => None,
        Expiry::Keep => present(),
        Expiry::At(at) => Some(at.0),
    }
}
