//! How many keys there are, for those who do not hold the shards: DBSIZE, INFO, the choice of a shard at random.
//!
//! Each shard keeps, per database, a few numbers that anybody may read. They are brought up to date when an operation lets go of
//! its view of the shard, before its reply can leave; so whoever has seen the reply to a write sees it counted. A sum over
//! shards read while other operations run is not one moment's number, as no such sum could be without stopping them.
//!
//! The memory of each changed database is declared in the [`Ledger`] at the same moment.
//!
//! Of databases beyond the near ones only those have numbers that hold a key; they stand behind a small lock.

use std::collections::BTreeMap;
use std::iter::Sum;
use std::ops::AddAssign;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use smallvec::SmallVec;

use crate::databases::{Databases, NEAR};
use crate::{Account, DbIndex, Ledger};

/// What a database holds, in one shard or in all.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Tally {
    /// Keys, those included whose time has come but that are still there. Keys of slots that are being imported do not count.
    pub keys: usize,
    /// Keys that have an expiry.
    pub expires: usize,
    /// Hashes that have fields with a time.
    pub timed: usize,
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.expires += other.expires;
        self.timed += other.timed;
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |mut sum, one| {
            sum += one;
            sum
        })
    }
}

/// The numbers of one database in one shard.
#[derive(Default, Debug)]
struct Count {
    keys: AtomicUsize,
    expires: AtomicUsize,
    timed: AtomicUsize,
}

/// The numbers of one shard.
#[derive(Default, Debug)]
#[repr(C)]
pub struct Counts {
    /// No database from this number on has ever had a key here. The expiry cycle asks every shard ten times a second.
    unused_from: AtomicUsize,
    near: [Count; NEAR],
    far: Mutex<BTreeMap<u16, Tally>>,
}

impl Counts {
    /// What a database holds here.
    pub fn of(&self, db: DbIndex) -> Tally {
        match self.near.get(db.index()) {
            Some(count) => Tally {
                keys: count.keys.load(Ordering::Acquire),
                expires: count.expires.load(Ordering::Acquire),
                timed: count.timed.load(Ordering::Acquire),
            },
            None => self.far.lock().get(&db.0).copied().unwrap_or_default(),
        }
    }

    /// Whether a database has keys with an expiry here.
    #[inline]
    pub fn has_expires(&self, db: DbIndex) -> bool {
        // The counts of unused databases stay out of the cache.
        db.index() < self.unused_from.load(Ordering::Acquire) && self.of(db).expires > 0
    }

    /// How many keys a database has here.
    #[inline]
    pub fn keys(&self, db: DbIndex) -> usize {
        match self.near.get(db.index()) {
            Some(count) => count.keys.load(Ordering::Acquire),
            None => self.of(db).keys,
        }
    }

    /// The databases that have keys, by number.
    pub fn all(&self) -> SmallVec<(DbIndex, Tally), 2> {
        let (mut all, used) = (SmallVec::new(), self.unused_from.load(Ordering::Acquire));
        for (db, count) in (0..).map(DbIndex).zip(&self.near).take(used) {
            if count.keys.load(Ordering::Relaxed) > 0 {
                all.extend(Some((db, self.of(db))).filter(|(_, tally)| tally.keys > 0));
            }
        }
        if used > NEAR {
            self.far.lock().iter().for_each(|(db, tally)| all.push((DbIndex(*db), *tally)));
        }
        all
    }

    #[inline(always)]
    fn publish(&self, at: DbIndex, tally: Tally) {
        if self.unused_from.load(Ordering::Relaxed) <= at.index() && tally.keys > 0 {
            self.unused_from.store(at.index() + 1, Ordering::Release);
        }
        match self.near.get(at.index()) {
            Some(count) => {
                // Most writes change none of them: then other cores keep their copies of the line.
                for (told, is) in
                    [(&count.keys, tally.keys), (&count.expires, tally.expires), (&count.timed, tally.timed)]
                {
                    if told.load(Ordering::Relaxed) != is {
                        told.store(is, Ordering::Release);
                    }
                }
            }
            None if tally.keys == 0 => drop(self.far.lock().remove(&at.0)),
            None => drop(self.far.lock().insert(at.0, tally)),
        }
    }
}

/// The numbers of one shard as it has last published them. The fields that every write reads come first.
#[derive(Default)]
#[repr(C)]
pub(crate) struct Counter {
    shared: Arc<Counts>,
    /// `None` for a shard that clients do not see, such as one of a staging keyspace.
    pub(crate) ledger: Option<Arc<Ledger>>,
    /// One bit for each near database that had keys.
    pub(crate) occupied: u32,
    /// The memory that was declared for each database.
    near_bytes: [usize; NEAR],
    far_bytes: BTreeMap<u16, usize>,
}

impl Counter {
    pub(crate) fn share(&self) -> Arc<Counts> {
        self.shared.clone()
    }

    /// Publishes the numbers of the databases that have changed.
    #[inline(never)]
    pub(crate) fn publish(&mut self, dbs: &mut Databases) {
        while let Some(at) = dbs.next_changed_near() {
            let (tally, bytes) = dbs.settle(at);
            self.shared.publish(at, tally);
            self.occupied = self.occupied & !(1 << at.0) | u32::from(bytes > 0) << at.0;
            self.declare(at, bytes);
        }
        if dbs.has_changed() {
            self.publish_far(dbs);
        }
    }

    #[inline(never)]
    fn publish_far(&mut self, dbs: &mut Databases) {
        for at in dbs.take_changed_far() {
            let (tally, bytes) = dbs.settle(at);
            self.declare(at, bytes);
            // A hidden database has no key counts, and stays when it is empty.
            if at.index() < dbs.count() {
                self.shared.publish(at, tally);
                dbs.tidy(at);
            }
        }
    }

    #[inline(always)]
    fn declare(&mut self, at: DbIndex, bytes: usize) {
        let Some(ledger) = &self.ledger else { return };
        let before = match self.near_bytes.get_mut(at.index()) {
            Some(declared) => std::mem::replace(declared, bytes),
            None if bytes == 0 => self.far_bytes.remove(&at.0).unwrap_or(0),
            None => self.far_bytes.insert(at.0, bytes).unwrap_or(0),
        };
        if before != bytes {
            ledger.resize(Account::Keyspace, before, bytes);
        }
    }
}
