//! Computes the digest of each slot, in small steps.

use crate::crdt::{Stamp, Writer};
use keyspace::{DbIndex, View};
use newtypes::Slot;
use structures::entry::Payload;
use value::Item;
use value::digest::Digest;

use super::Digests;
use crate::changes::Change;
use crate::walk::{Among, Walk};
use crate::{BySlot, Keyspace, Site};

pub(crate) struct Scan {
    /// The node that has asked, and its check.
    pub request: (Writer, (Stamp, Stamp)),
    stable: BySlot<bool>,
    walk: Walk,
    /// By slot: the sum of the keys' digests, and whether one has changed.
    slots: Vec<(u64, bool)>,
}

impl Scan {
    pub fn new(site: &Site, request: (Writer, (Stamp, Stamp))) -> Self {
        let stable = site.ledger.lock().stable();
        let (walk, slots) = (Walk::new(site.map, stable.clone(), Among::Keys), vec![(0, false); Slot::COUNT]);
        Scan { request, stable, walk, slots }
    }

    /// Must see each change that leaves a list during the scan.
    pub fn note(&mut self, change: &Change) {
        self.slots[usize::from(change.slot().number())].1 |= change.stamp >= self.request.1.1;
    }

    /// Reads some keys. Returns the result at the end.
    pub fn step(&mut self, site: &Site, keyspace: &mut dyn Keyspace) -> Option<Digests> {
        let Some(id) = self.walk.shard() else { return Some(self.finish(site)) };
        keyspace.read(id, &mut |space| {
            for (db, name) in space.shard_ref(id).map(|shard| self.walk.step(shard)).unwrap_or_default() {
                space.select(db);
                let (sum, _) = &mut self.slots[usize::from(Slot::of(&name).number())];
                *sum = sum.wrapping_add(space.stored(&space.key(&name)).map_or(0, |view| digest(db, &view)));
            }
        });
        None
    }

    fn finish(&mut self, site: &Site) -> Digests {
        site.lists.iter().for_each(|list| list.lock().after(self.request.1.1).for_each(|change| self.note(change)));
        let stable = self.stable.zip(&site.ledger.lock().stable(), |before, after| before && after);
        let slots = Slot::all().zip(&self.slots).filter(|(slot, _)| stable.get(*slot));
        BySlot::of_ranges(slots.map(|(slot, digest)| (slot, slot, Some(*digest))), None)
    }
}

fn digest(db: DbIndex, view: &View<'_>) -> u64 {
    let mut digest = Digest([0; 20]);
    digest.database(db.0.into());
    digest.mix(&view.key());
    match view.payload() {
        Payload::Int(number) => digest.string(Item::Int(number)),
        Payload::Bytes { bytes, .. } => digest.string(Item::Bytes(bytes)),
        Payload::Id(id) => digest.string(id.item()),
        Payload::Value(value) => digest.value(value, 0),
    }
    digest.mix(&view.expire().map_or(-1, |at| at.0).to_le_bytes());
    digest.0.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}
