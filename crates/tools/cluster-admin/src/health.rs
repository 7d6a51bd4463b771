//! Whether a deployment is healthy.

use crate::{Node, Slot, SlotSet};

/// Slots that are on their way from one node to another.
pub fn open_slots<'a>(nodes: impl Iterator<Item = &'a Node>) -> SlotSet {
    nodes.flat_map(|node| node.migrating.iter().chain(&node.importing)).map(|(slot, _)| *slot).collect()
}

/// Slots that none of these leads.
pub fn uncovered<'a>(nodes: impl Iterator<Item = &'a Node>) -> SlotSet {
    let mut covered = SlotSet::default();
    nodes.filter(|node| !node.is_replica()).for_each(|node| covered.unite(&node.slots));
    Slot::all().filter(|slot| !covered.contains(*slot)).collect()
}
