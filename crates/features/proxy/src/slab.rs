//! A table whose keys are never valid for a later entry in the same place.

pub type Key = slotmap::DefaultKey;
pub type Slab<T> = slotmap::SlotMap<Key, T>;
