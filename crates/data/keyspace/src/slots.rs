//! What a slot migration does to a shard: it hides the slots that it imports, and deletes whole slots without visiting their keys.

use newtypes::{Slot, SlotSet};

use crate::key::slot_of_hash;
use crate::watched::After;
use crate::{Db, DbIndex, Shard, ShardId, Watched};

impl Shard {
    /// Hides the keys of `importing` from counts, scans and random draws, and keeps expiry and eviction away from them and from
    /// the keys of `paused`. `id` is this shard's number.
    pub fn set_migrating(&mut self, id: ShardId, importing: &SlotSet, paused: &SlotSet) {
        let mut protected = importing.clone();
        protected.unite(paused);
        self.kept.slots = (!protected.is_empty()).then_some(protected);

        let mut places = vec![0_u64; self.map.places().div_ceil(64)];
        for place in 0..self.map.places() {
            let slot = Slot::at(place << self.map.bits() | id.index());
            places[place / 64] |= u64::from(slot.is_some_and(|slot| importing.contains(slot))) << (place % 64);
        }
        let hidden = places.iter().any(|bits| *bits != 0).then(|| places.into());
        if hidden != self.dbs.hidden {
            self.dbs.hidden = hidden;
            let all = Vec::from_iter(self.dbs.iter().map(|(db, _)| db));
            all.into_iter().for_each(|db| self.dbs.note(db));
            self.publish_counts();
        }
    }

    /// Deletes the keys that these slots, which are in this shard, have in one database. `inspect` sees them first, if there are
    /// any. They are returned to be freed elsewhere, unless a snapshot still needs them and has taken them.
    pub fn discard_slots(&mut self, db: DbIndex, slots: &[u16], inspect: impl FnOnce(&mut Watched, &Db)) -> Option<Db> {
        if slots.iter().all(|slot| self.db(db).slot_len(*slot) == 0) {
            return None;
        }
        self.begin_noted();
        // As in `take_db`.
        for (hash, key) in self.walked_keys(self.db(db).at_cut) {
            if slots.contains(&slot_of_hash(hash)) {
                self.before_change(db, hash, &key);
            }
        }
        let (map, part) = (self.map, &mut self.dbs[db.index()]);
        let mut old = Db::new(map);
        old.at_cut = part.at_cut;
        for slot in slots {
            if let Some(table) = part.tables.take_slot(*slot) {
                old.tables.put_slot(*slot, table);
            }
        }
        part.timed.forget_all(&old.tables, map);
        self.watched.touch_all(|of, name| {
            let key = map.key(name);
            let is_gone = of == db && old.tables.slot(slot_of_hash(key.hash)).is_some();
            is_gone.then(|| (old.tables.find(&key).is_some(), After::Gone))
        });
        self.dbs.note(db);
        self.publish_counts();
        slots.iter().for_each(|slot| self.publish_slot(db, *slot, Some(&old)));
        inspect(&mut self.watched, &old);
        self.offer_to_snapshots(old)
    }
}
