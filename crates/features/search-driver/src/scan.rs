//! One pass over the keys, which all indexes share that needed one at the same time.

use keyspace::feed::{ChangeKind, KeyChange};
use keyspace::{Db, ShardId, ShardMap};
use parking_lot::Mutex;

/// A step of a build ends after about so many documents, or so many buckets.
pub const STEP_DOCUMENTS: usize = 8;
const STEP_BUCKETS: usize = 64;

pub struct Scan {
    shards: usize,
    place: Mutex<Place>,
}

#[derive(Clone, Copy, Default)]
struct Place {
    shard: u16,
    cursor: u64,
    nanos: u64,
}

impl Scan {
    pub fn new(map: ShardMap) -> Scan {
        Scan { shards: map.shards(), place: Mutex::default() }
    }

    /// The shard of the next step, unless it has ended.
    pub fn next_shard(&self) -> Option<ShardId> {
        Some(ShardId(self.place.lock().shard)).filter(|id| id.index() < self.shards)
    }

    /// From 0 to 1.
    pub fn progress(&self) -> f64 {
        f64::from(self.place.lock().shard) / self.shards as f64
    }

    /// The time that its steps have taken.
    pub fn nanos(&self) -> u64 {
        self.place.lock().nanos
    }

    /// Passes the next few wanted keys of the next shard, which is locked, to `apply`. That returns the time that the step has taken.
    /// Returns how many keys it has seen.
    pub fn step(
        &self,
        db: &Db,
        is_wanted: impl Fn(&[u8]) -> bool,
        apply: impl FnOnce(&[KeyChange<'_>]) -> u64,
    ) -> usize {
        let (mut place, mut keys, mut found, mut seen) = (*self.place.lock(), Vec::new(), Vec::new(), 0);
        for _ in 0..STEP_BUCKETS {
            place.cursor = db.scan_all(place.cursor, |view| {
                seen += 1;
                let key = view.key();
                if is_wanted(&key) {
                    keys.push(key);
                    found.push(view);
                }
            });
            if place.cursor == 0 || found.len() >= STEP_DOCUMENTS {
                break;
            }
        }
        let changes =
            keys.iter().zip(found).map(|(key, view)| KeyChange { key, view: Some(view), kind: ChangeKind::Value });
        place.nanos += apply(&Vec::from_iter(changes));
        place.shard += u16::from(place.cursor == 0);
        *self.place.lock() = place;
        seen
    }
}
