//! Estimates for `INFO`: the average TTL of each database, and the share of keys that have expired but are not deleted yet.
//!
//! The average is kept as a point in time, so that it falls between samples too.

use std::collections::BTreeMap;
use std::ops::Range;

use keyspace::DbIndex;
use parking_lot::Mutex;

/// Databases that have their turn in one tick.
const DATABASES: u16 = 64;

/// How much the newest look counts against those before.
const WEIGHT: f64 = 0.05;

/// Moving averages over the samples.
#[derive(Default, Debug)]
pub struct Lifetimes(Mutex<Known>);

#[derive(Default, Debug)]
struct Known {
    /// When a key of each database expires on average, in milliseconds since the Unix epoch.
    ends: BTreeMap<u16, f64>,
    /// The part of the keys with an expiry that have outlived it.
    stale: f64,
    /// The database whose turn is next.
    next: u16,
}

/// A sample of keys that have a TTL.
#[derive(Default)]
pub struct Sample {
    /// How many keys.
    pub keys: usize,
    /// How many of them have expired.
    pub stale: usize,
    /// The sum of their expiry times.
    pub ends: f64,
}

impl Lifetimes {
    /// How long the keys of a database have to live on average, in milliseconds; 0 when that is not known.
    pub fn average(&self, db: DbIndex, now: i64) -> i64 {
        self.0.lock().ends.get(&db.0).map_or(0, |end| (*end as i64 - now).max(0))
    }

    /// The percentage of keys with an expiry that have outlived it.
    pub fn stale_percentage(&self) -> f64 {
        self.0.lock().stale * 100.0
    }

    /// The databases to sample next, modulo `databases`.
    pub fn due(&self, databases: u16) -> Range<u32> {
        let first = u32::from(self.0.lock().next);
        first..first + u32::from(databases.min(DATABASES))
    }

    /// A database has no key with a TTL.
    pub fn forget(&self, db: DbIndex) {
        self.0.lock().ends.remove(&db.0);
    }

    /// Ends a round of samples, in which `stale` of `keys` had expired. The next one starts at database `next`.
    pub fn end_round(&self, next: DbIndex, keys: usize, stale: usize) {
        let mut known = self.0.lock();
        known.next = next.0;
        let part = if keys == 0 { 0.0 } else { stale as f64 / keys as f64 };
        known.stale += (part - known.stale) * WEIGHT;
    }

    /// Adds the sample of a database.
    pub fn note(&self, db: DbIndex, seen: &Sample) {
        if seen.keys > 0 {
            let mean = seen.ends / seen.keys as f64;
            self.0.lock().ends.entry(db.0).and_modify(|end| *end += (mean - *end) * WEIGHT).or_insert(mean);
        }
    }
}
