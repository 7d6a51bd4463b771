//! WATCH: who wants to know that a key has changed.
//!
//! EXEC fails when a watched key has been touched since WATCH. A client's [`WatchFlag`] is registered with every key it
//! watches, in the key's shard; whatever changes the key raises the flag under the shard's lock, and EXEC reads it
//! while it holds all watched shards, so that two transactions that watch each other's keys cannot both commit. Clients
//! that keep copies of keys want to know it, too: see `tracked.rs`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use smallvec::SmallVec;

use crate::by_key::ByKey;
use crate::{DbIndex, Key, Tracked};

/// Raised when any key that its client watches has been touched.
#[derive(Debug, Default)]
pub struct WatchFlag(AtomicBool);

impl WatchFlag {
    /// Says that a watched key was touched.
    pub fn raise(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Whether a watched key was touched.
    pub fn raised(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// A client's watch of one key.
struct Watch {
    flag: Arc<WatchFlag>,
    /// The key's time had come already when WATCH was called: that it is deleted now changes nothing for the client.
    stale: bool,
}

/// Sorted by the addresses of their flags.
type Watches = SmallVec<Watch, 1>;

fn search(watches: &[Watch], flag: &Arc<WatchFlag>) -> Result<usize, usize> {
    watches.binary_search_by_key(&Arc::as_ptr(flag), |watch| Arc::as_ptr(&watch.flag))
}

/// What stands under a watched key after a database was emptied or exchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum After {
    /// No key.
    Gone,
    /// A key whose time has come.
    Stale,
    /// A key.
    Live,
}

/// The watched keys of one shard.
#[derive(Default)]
pub struct Watched {
    keys: ByKey<Watches>,
    /// How many keys there are, readable without the lock.
    count: Arc<AtomicUsize>,
    /// Keys of which clients keep copies. It stands here because every write asks for both.
    pub tracked: Tracked,
}

impl Watched {
    /// The memory of one client's watch of a key.
    pub fn bytes_of(key: &[u8]) -> usize {
        structures::packed::size_class(key.len()) + ByKey::<Watches>::ENTRY_BYTES
    }

    /// Whether nobody watches anything here.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// How many keys are watched, readable without the shard's lock.
    pub fn count(&self) -> Arc<AtomicUsize> {
        self.count.clone()
    }

    /// Registers `flag` with a key. A client that watches a key twice is registered once: false the second time.
    /// `stale`: the key is there, but its time has come.
    pub fn watch(&mut self, db: DbIndex, key: &Key<'_>, flag: &Arc<WatchFlag>, stale: bool) -> bool {
        let watches = self.keys.get_or_default(db, key);
        let is_new =
            search(watches, flag).map_err(|at| watches.insert(at, Watch { flag: flag.clone(), stale })).is_err();
        self.count.store(self.keys.len(), Ordering::Relaxed);
        is_new
    }

    /// Whether the key's time had come already when this client began to watch it, or what stands there now.
    pub fn is_stale(&self, db: DbIndex, key: &Key<'_>, flag: &Arc<WatchFlag>) -> bool {
        self.keys.get(db, key).is_some_and(|watches| search(watches, flag).is_ok_and(|at| watches[at].stale))
    }

    /// Forgets a registration.
    pub fn unwatch(&mut self, db: DbIndex, key: &Key<'_>, flag: &Arc<WatchFlag>) {
        self.keys.retain_one(db, key, |watches| {
            if let Ok(at) = search(watches, flag) {
                watches.remove(at);
            }
            !watches.is_empty()
        });
        self.count.store(self.keys.len(), Ordering::Relaxed);
    }

    /// Raises the flags of everybody who watches this key, which `exists` or not after the change.
    pub fn touch(&mut self, db: DbIndex, key: &Key<'_>, exists: bool) {
        let Some(watches) = self.keys.get_mut(db, key) else { return };
        for watch in watches {
            if watch.stale && !exists {
                watch.stale = false;
            } else {
                watch.flag.raise();
            }
        }
    }

    /// Raises the flags of watched keys after FLUSHDB or SWAPDB. `what` tells of a key whether it was there, and what
    /// is there now; `None` when its database was not concerned.
    pub fn touch_all(&mut self, mut what: impl FnMut(DbIndex, &[u8]) -> Option<(bool, After)>) {
        for (db, key, watches) in self.keys.iter_mut() {
            let Some((was, after)) = what(db, key) else { continue };
            if !was && after == After::Gone {
                continue;
            }
            for watch in watches {
                match after {
                    After::Gone if watch.stale => watch.stale = false,
                    After::Stale if watch.stale => {}
                    After::Stale if !was => watch.stale = true,
                    _ => watch.flag.raise(),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_many_watchers_is_found() {
        let (mut watched, key, db) = (Watched::default(), crate::ShardMap::new(1).key(b"k"), DbIndex(0));
        let flags = Vec::from_fn(50, |_| Arc::new(WatchFlag::default()));
        let shuffled = || (0..50usize).map(|n| n * 7 % 50).map(|n| (n, &flags[n]));
        assert!(shuffled().all(|(n, flag)| watched.watch(db, &key, flag, n < 10)));
        assert!(
            shuffled()
                .all(|(n, flag)| !watched.watch(db, &key, flag, false) && watched.is_stale(db, &key, flag) == (n < 10))
        );
        flags[25..].iter().for_each(|flag| watched.unwatch(db, &key, flag));
        watched.touch(db, &key, true);
        assert!(shuffled().all(|(n, flag)| flag.raised() == (n < 25)));
    }

    #[test]
    fn a_touch_raises_only_the_flags_of_its_key() {
        let (mut watched, key) = (Watched::default(), crate::ShardMap::new(1).key(b"k"));
        let (a, b) = (Arc::new(WatchFlag::default()), Arc::new(WatchFlag::default()));
        watched.watch(DbIndex(0), &key, &a, false);
        watched.watch(DbIndex(0), &key, &a, false);
        watched.watch(DbIndex(1), &key, &b, false);
        watched.touch(DbIndex(0), &key, true);
        assert!(a.raised() && !b.raised());
        watched.unwatch(DbIndex(0), &key, &a);
        watched.unwatch(DbIndex(1), &key, &b);
        assert!(watched.is_empty());
        watched.touch(DbIndex(1), &key, true);
        assert!(!b.raised());
    }
}
