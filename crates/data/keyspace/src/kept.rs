//! Keys of a shard that an operation under way keeps, while others may have the shard.
//!
//! An operation that runs for long lets go of its shards now and then. Its keys must stay as they are, and what it has written is nobody's to
//! see: so it notes their hashes here, under the lock, with who it is. Whoever has taken the shard looks here before it touches a
//! key. A hash stands for the key in all databases, and for the rare other one that has the same.

use newtypes::{Slot, SlotSet};
use structures::hash::Map;

use crate::ShardMap;
use crate::key::slot_of_hash;

/// See the head of this file.
#[derive(Default, Debug)]
pub struct Kept {
    keys: Map<u64, u64>,
    /// Slots that a migration is importing or has paused.
    pub(crate) slots: Option<SlotSet>,
}

impl Kept {
    /// Whether every key may be touched.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Who keeps a key, if anybody does.
    pub fn keeper(&self, hash: u64) -> Option<u64> {
        self.keys.get(&hash).copied()
    }

    /// Whether expiry and eviction must leave a key alone, because a script keeps it or a migration its slot.
    pub fn has(&self, map: ShardMap, name: &[u8]) -> bool {
        !self.is_empty() && self.keys.contains_key(&map.hash(name))
            || self.slots.as_ref().is_some_and(|slots| slots.contains(Slot::of(name)))
    }

    /// Whether a key of this cluster slot is kept.
    pub fn has_slot(&self, slot: u16) -> bool {
        self.keys.keys().any(|hash| slot_of_hash(*hash) == slot)
    }

    /// Anyone but `me` who keeps some.
    pub fn another(&self, me: u64) -> Option<u64> {
        self.keys.values().copied().find(|keeper| *keeper != me)
    }

    /// A key is kept from now on.
    pub fn keep(&mut self, hash: u64, keeper: u64) {
        self.keys.insert(hash, keeper);
    }

    /// An operation is over, and keeps nothing any more.
    pub fn release(&mut self, keeper: u64) {
        self.keys.retain(|_, of| *of != keeper);
        self.keys.shrink_to(0);
    }
}
