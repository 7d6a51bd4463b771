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
//! Costs: without a subscriber, one branch per change and per commit. With one, a copy of the key's name and one more lookup.

use std::any::Any;

use crate::{Db, DbIndex, Key, Shard, View};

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

/// The subscribers of a shard, and the keys that have changed since the last commit.
#[derive(Default)]
pub(crate) struct Feed {
    subscribers: Vec<Box<dyn Subscriber>>,
    /// The database, the hash, and the end of the name in `names`.
    keys: Vec<(DbIndex, u64, usize)>,
    names: Vec<u8>,
}

/// The capacity that the lists keep between commits.
const KEPT: usize = 1024;

impl Feed {
    #[inline(never)]
    pub(crate) fn note(&mut self, db: DbIndex, key: &Key<'_>) {
        let start = self.keys.len().checked_sub(2).map_or(0, |before| self.keys[before].2);
        if self.keys.last().is_none_or(|last| last.0 != db || self.names[start..] != *key.bytes) {
            self.names.extend_from_slice(key.bytes);
            self.keys.push((db, key.hash, self.names.len()));
        }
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

    /// The subscriber of this type, brought up to date with the operation in progress, and the content of a database.
    pub fn subscriber<S: Subscriber>(&mut self, db: DbIndex) -> Option<(&mut S, &Db)> {
        self.publish_keys(true);
        let mut subscribers = self.feed.as_mut()?.subscribers.iter_mut();
        let found = subscribers.find_map(|subscriber| (&mut **subscriber as &mut dyn Any).downcast_mut())?;
        Some((found, &self.dbs[db.index()]))
    }

    /// Reports the keys that have changed. An operation calls it when it commits, and a load after each piece of its file. Keys
    /// that a long script holds wait for its end.
    #[inline]
    pub fn publish_changes(&mut self) {
        if self.feed.is_some() {
            self.publish_keys(false);
        }
    }

    #[inline(never)]
    fn publish_keys(&mut self, all: bool) {
        let Some(feed) = self.feed.as_mut().filter(|feed| !feed.keys.is_empty()) else { return };
        let (mut start, mut held) = (0, Feed::default());
        for (db, hash, end) in feed.keys.drain(..) {
            let key = Key { bytes: &feed.names[std::mem::replace(&mut start, end)..end], hash };
            if !all && !self.kept.is_empty() && self.kept.keeper(hash).is_some() {
                held.note(db, &key);
            } else if db.index() < self.dbs.count() {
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

    pub(crate) fn publish_replaced(&mut self, db: DbIndex, slot: Option<u16>) {
        if let Some(feed) = self.feed.as_mut().filter(|_| db.index() < self.dbs.count()) {
            let change = Change::Replaced { db, slot, content: &self.dbs[db.index()] };
            feed.subscribers.iter_mut().for_each(|subscriber| subscriber.apply(&change));
        }
    }
}
