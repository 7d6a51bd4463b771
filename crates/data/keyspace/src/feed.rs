//! The change feed: how derived data, such as an index, follow the keys of a shard.
//!
//! ```text
//!   mutation API ─ notes the key ─► commit ─► Changed(its present state) | Removed
//!   flush, SWAPDB, load, slot changes ──────► Replaced(a database or a slot), at once
//! ```
//!
//! The feed reports states, not edits, so it does not matter what wrote the key: a command, expiry, eviction, a primary or another
//! site. A key may be reported although it is as it was, after a failed command or a rollback. A subscriber lives in its shard,
//! and is called under the shard's lock.
//!
//! An [`Observer`] is shared by all shards instead. It gets all changes of an atomic operation to database 0 in one
//! call, each with its [`ChangeKind`], so that a new TTL need not cost what a new value does.
//!
//! Costs: without a subscriber, one branch per change and per commit. With one, a copy of the key's name and one more lookup.

use std::any::Any;
use std::sync::Arc;

use crate::{Db, DbIndex, Key, Shard, Space, View};

/// What a subscriber receives.
pub enum Change<'a> {
    /// The key exists, with this value and TTL.
    Changed(DbIndex, &'a View<'a>),
    /// The key does not exist.
    Removed(DbIndex, &'a [u8]),
    /// Any key of the database, or of one slot in it, may have changed. `content` is this shard's part of the database now.
    Replaced { db: DbIndex, slot: Option<u16>, content: &'a Db },
}

/// Derived data of one shard.
pub trait Subscriber: Any + Send + Sync {
    /// Follows one change.
    fn apply(&mut self, change: &Change<'_>);
}

/// How much of a key may have changed. Each kind includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ChangeKind {
    /// The TTL of the key.
    KeyTtl,
    /// The TTLs of hash fields or set members.
    FieldTtls,
    /// Anything.
    Value,
}

/// What an observer receives.
pub struct KeyChange<'a> {
    /// The name.
    pub key: &'a [u8],
    /// The entry, if the key exists.
    pub view: Option<View<'a>>,
    /// What may differ from the last report.
    pub kind: ChangeKind,
}

/// Derived data of database 0 that span the shards. It is called under the locks of the keys concerned.
pub trait Observer: Send + Sync {
    /// The keys that one atomic operation has changed. A key may occur twice; then its greatest kind counts.
    fn committed(&self, changes: &[KeyChange<'_>]);
    /// Any key may have changed. It is called for each shard, under the global lock.
    fn replaced(&self);
    /// The keys that a slot has in `content` have been added or removed all at once.
    fn slot_moved(&self, slot: u16, content: &Db);
}

/// The subscribers of a shard, and the keys that have changed since the last commit.
#[derive(Default)]
pub(crate) struct Feed {
    subscribers: Vec<Box<dyn Subscriber>>,
    observer: Option<Arc<dyn Observer>>,
    /// The database, the hash, the end of the name in `names`, and the kind.
    keys: Vec<(DbIndex, u64, usize, ChangeKind)>,
    names: Vec<u8>,
}

/// The capacity that the lists keep between commits.
const KEPT: usize = 1024;

impl Feed {
    #[inline(never)]
    pub(crate) fn note(&mut self, db: DbIndex, key: &Key<'_>, kind: ChangeKind) {
        let start = self.keys.len().checked_sub(2).map_or(0, |before| self.keys[before].2);
        match self.keys.last_mut() {
            Some(last) if last.0 == db && self.names[start..] == *key.bytes => last.3 = last.3.max(kind),
            _ => {
                self.names.extend_from_slice(key.bytes);
                self.keys.push((db, key.hash, self.names.len(), kind));
            }
        }
    }
}

impl Space<'_> {
    /// Sets or removes the observer. The operation holds the global lock.
    pub fn set_observer(&mut self, observer: Option<&Arc<dyn Observer>>) {
        for (_, shard) in &mut self.shards {
            shard.feed.get_or_insert_default().observer = observer.cloned();
            shard.feed.take_if(|feed| feed.observer.is_none() && feed.subscribers.is_empty());
        }
    }

    /// Reports the keys that have changed. An operation calls it when it commits, or earlier under the global lock; a load calls it
    /// after each piece of its file. Keys that a long script holds wait for its end.
    #[inline(never)]
    pub fn publish_changes(&mut self) {
        if let Some(observer) = self.shards.first().and_then(|(_, shard)| shard.feed.as_ref()?.observer.as_ref()) {
            let mut changes = smallvec::SmallVec::<_, 4>::new();
            for (_, shard) in &self.shards {
                let (Some(feed), mut start) = (&shard.feed, 0) else { continue };
                for &(db, hash, end, kind) in &feed.keys {
                    let key = Key { bytes: &feed.names[std::mem::replace(&mut start, end)..end], hash };
                    if db.0 == 0 && (shard.kept.is_empty() || shard.kept.keeper(hash).is_none()) {
                        changes.push(KeyChange { key: key.bytes, view: shard.db(db).get(&key), kind });
                    }
                }
            }
            observer.committed(&changes);
        }
        self.shards.iter_mut().for_each(|(_, shard)| shard.publish_keys());
    }
}

impl Shard {
    /// Adds a subscriber, which first gets `Replaced` for each database that has keys.
    pub fn subscribe(&mut self, mut subscriber: impl Subscriber) {
        for (db, content) in self.present().filter(|(db, content)| db.index() < self.databases() && !content.is_empty())
        {
            subscriber.apply(&Change::Replaced { db, slot: None, content });
        }
        self.feed.get_or_insert_default().subscribers.push(Box::new(subscriber));
    }

    /// The subscriber of this type, and the content of a database.
    pub fn subscriber<S: Subscriber>(&mut self, db: DbIndex) -> Option<(&mut S, &Db)> {
        let mut subscribers = self.feed.as_mut()?.subscribers.iter_mut();
        let found = subscribers.find_map(|subscriber| (&mut **subscriber as &mut dyn Any).downcast_mut())?;
        Some((found, &self.dbs[db.index()]))
    }

    /// Whether [`Space::publish_changes`] has anything to report.
    #[inline]
    pub fn has_unpublished_changes(&self) -> bool {
        self.feed.as_ref().is_some_and(|feed| !feed.keys.is_empty())
    }

    fn publish_keys(&mut self) {
        let Some(feed) = self.feed.as_mut().filter(|feed| !feed.keys.is_empty()) else { return };
        let (mut start, mut held) = (0, Feed::default());
        for (db, hash, end, kind) in feed.keys.drain(..) {
            let key = Key { bytes: &feed.names[std::mem::replace(&mut start, end)..end], hash };
            if !self.kept.is_empty() && self.kept.keeper(hash).is_some() {
                held.note(db, &key, kind);
            } else if db.index() < self.dbs.count() && !feed.subscribers.is_empty() {
                let view = self.dbs[db.index()].tables.find(&key).map(View);
                let change = view.as_ref().map_or(Change::Removed(db, key.bytes), |view| Change::Changed(db, view));
                feed.subscribers.iter_mut().for_each(|subscriber| subscriber.apply(&change));
            }
        }
        feed.names.clear();
        feed.names.shrink_to(KEPT);
        feed.keys.shrink_to(KEPT);
        feed.names.append(&mut held.names);
        feed.keys.append(&mut held.keys);
    }

    fn observer(&self, db: DbIndex) -> Option<&dyn Observer> {
        self.feed.as_ref().filter(|_| db.0 == 0)?.observer.as_deref()
    }

    /// The keys of a slot have been moved to `removed`, or else have been added.
    pub(crate) fn publish_slot(&mut self, db: DbIndex, slot: u16, removed: Option<&Db>) {
        if let Some(observer) = self.observer(db) {
            observer.slot_moved(slot, removed.unwrap_or(self.db(db)));
        }
        self.publish_content(db, Some(slot));
    }

    pub(crate) fn publish_replaced(&mut self, db: DbIndex) {
        if let Some(observer) = self.observer(db) {
            observer.replaced();
        }
        self.publish_content(db, None);
    }

    fn publish_content(&mut self, db: DbIndex, slot: Option<u16>) {
        self.index_terms(self.db(db).features);
        if let Some(feed) = self.feed.as_mut().filter(|_| db.index() < self.dbs.count()) {
            let change = Change::Replaced { db, slot, content: &self.dbs[db.index()] };
            feed.subscribers.iter_mut().for_each(|subscriber| subscriber.apply(&change));
        }
    }
}
