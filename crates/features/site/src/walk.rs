//! Lists the keys of some slots, shard by shard and in small steps. A key that exists throughout is listed at least once.

use std::ops::Range;

use keyspace::shadow::shadows_of;
use keyspace::{Db, DbIndex, Shard, ShardId, ShardMap};

use crate::BySlot;

/// Table positions that one step visits.
const STEP: usize = 64;

/// Which keys are listed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Among {
    /// Those that have a value.
    Keys,
    /// Those that have a shadow.
    Shadows,
}

#[derive(Clone)]
pub(crate) struct Walk {
    map: ShardMap,
    slots: BySlot<bool>,
    among: Among,
    shard: u16,
    /// The next database of the shard.
    next_db: u16,
    /// The table positions that are left in the database before it.
    positions: Vec<Range<u64>>,
}

impl Walk {
    pub fn new(map: ShardMap, slots: BySlot<bool>, among: Among) -> Self {
        Walk { map, slots, among, shard: 0, next_db: 0, positions: Vec::new() }
    }

    /// The shard of the next step; `None` at the end.
    pub fn shard(&self) -> Option<ShardId> {
        (usize::from(self.shard) < self.map.shards()).then_some(ShardId(self.shard))
    }

    /// Returns the next keys of that shard, perhaps none.
    pub fn step(&mut self, shard: &Shard) -> Vec<(DbIndex, Box<[u8]>)> {
        let among = self.among;
        let table = |db| shard.db(if among == Among::Shadows { shadows_of(DbIndex(db)) } else { DbIndex(db) });
        while self.positions.is_empty() {
            if usize::from(self.next_db) == shard.databases() {
                (self.shard, self.next_db) = (self.shard + 1, 0);
                return Vec::new();
            }
            self.positions = self.positions_in(table(self.next_db));
            self.next_db += 1;
        }
        let (db, mut keys) = (self.next_db - 1, Vec::new());
        for _ in 0..STEP {
            let Some(range) = self.positions.last_mut() else { break };
            range.start = table(db).scan(range.start, |view| {
                if self.slots.of_key(&view.key()) {
                    keys.push((DbIndex(db), view.key().into()));
                }
            });
            self.positions.pop_if(|range| range.start == 0 || range.is_empty());
        }
        keys
    }

    fn positions_in(&self, db: &Db) -> Vec<Range<u64>> {
        if !self.map.is_by_slot() {
            return Vec::from_iter((!db.is_empty()).then_some(0..u64::MAX));
        }
        let slots = db.slots(ShardId(self.shard)).filter_map(newtypes::Slot::new).filter(|slot| self.slots.get(*slot));
        let slots = slots.map(|slot| slot.number());
        slots.map(|slot| self.map.position_of_slot(slot)..self.map.position_behind_slot(slot)).collect()
    }
}
