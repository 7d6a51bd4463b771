//! Which keys a node is asked about, and which it has answered for.

use std::collections::BTreeSet;
use std::sync::Arc;

use authority::Reason;
use cluster::{Hold, Slot, SlotSet, View};
use keyspace::{ShardId, ShardMap, Space};
use node::control::Control;
use resp::Error;
use structures::frames;

use crate::fanout::error::MALFORMED;

/// What a coordinator asks of one node.
#[derive(Clone, Default)]
pub struct Scope {
    pub(crate) slots: SlotSet,
    /// Those of them whose source has answered, so that a node that imports them may answer too.
    pub(crate) handed_over: SlotSet,
    /// The keys that such sources have answered for.
    pub(crate) excluded: Arc<BTreeSet<Vec<u8>>>,
}

/// What a node answers for.
#[derive(Clone)]
pub struct Coverage {
    pub(crate) slots: SlotSet,
    /// Those of them of which another node may have keys.
    pub(crate) handovers: Vec<Handover>,
    excluded: Arc<BTreeSet<Vec<u8>>>,
}

/// A slot that moves key by key, as its source sees it.
#[derive(Clone)]
pub(crate) struct Handover {
    pub slot: Slot,
    /// The ID of the target.
    pub target: Vec<u8>,
    /// The keys that the source still has.
    pub keys: Vec<Vec<u8>>,
}

fn slot_set(bytes: &[u8]) -> Option<SlotSet> {
    bytes.try_into().ok().map(SlotSet::from_bytes)
}

fn names<C: FromIterator<Vec<u8>>>(bytes: &[u8]) -> Option<C> {
    Some(frames::split(bytes)?.into_iter().map(Vec::from).collect())
}

impl Scope {
    pub(crate) fn encode(&self) -> Vec<u8> {
        frames::join([&self.slots.as_bytes()[..], self.handed_over.as_bytes(), &frames::join(&*self.excluded)])
    }

    /// Reads the first argument of a request for a part.
    pub fn decode(bytes: &[u8]) -> Result<Scope, Error> {
        let scope = frames::fields(bytes).and_then(|[slots, handed_over, excluded]| {
            Some(Scope {
                slots: slot_set(slots)?,
                handed_over: slot_set(handed_over)?,
                excluded: Arc::new(names(excluded)?),
            })
        });
        scope.ok_or(MALFORMED)
    }

    /// The keyspace shards that [`Scope::cover`] needs.
    pub fn shards(&self, control: &Control, map: ShardMap) -> Vec<ShardId> {
        let open = control.cluster.iter().flat_map(|view| view.open_slots());
        open.filter(|(slot, leaves, _)| *leaves && self.slots.contains(*slot))
            .map(|(slot, ..)| map.of_slot(slot.number()))
            .collect()
    }

    /// What this node can answer for. The caller reads its data in the same atomic operation, and only keys that are `relevant`.
    pub fn cover(
        &self,
        control: &Control,
        space: &Space<'_>,
        relevant: impl Fn(&[u8]) -> bool,
    ) -> Result<Coverage, Error> {
        let view = control.cluster.as_deref().ok_or(resp::error::cluster::DISABLED)?;
        let is_down = control.authority.applies(Reason::ClusterDown) && !control.config.cluster.allow_reads_when_down;
        if is_down || control.authority.applies(Reason::ClusterRecovering) {
            return Err(resp::error::cluster::DOWN);
        }
        let slots: SlotSet = self.slots.iter().filter(|slot| self.is_served(view, *slot)).collect();
        let leaving = view.open_slots().filter(|(slot, leaves, _)| *leaves && slots.contains(*slot));
        let handovers = leaving.map(|(slot, _, target)| {
            let shard = space.shard_ref(space.map().of_slot(slot.number())).expect("the caller holds Scope::shards");
            let keys = shard.db(space.db).slot_views(slot.number()).map(|view| view.key());
            Handover {
                slot,
                target: target.to_string().into_bytes(),
                keys: keys.filter(|key| relevant(key)).map(|key| key.to_vec()).collect(),
            }
        });
        Ok(Coverage { handovers: handovers.collect(), slots, excluded: self.excluded.clone() })
    }

    fn is_served(&self, view: &View, slot: Slot) -> bool {
        match view.is_mine(slot) {
            true => matches!(view.hold(slot), None | Some(Hold::Throttled | Hold::Writes)),
            false => view.me().is_primary && self.handed_over.contains(slot) && view.importing_from(slot).is_some(),
        }
    }
}

impl Coverage {
    /// Whether the part has keys of this slot.
    pub fn has_slot(&self, slot: u16) -> bool {
        Slot::new(slot).is_some_and(|slot| self.slots.contains(slot))
    }

    /// Whether a key of this slot belongs in the part.
    pub fn includes(&self, slot: u16, key: &[u8]) -> bool {
        self.has_slot(slot) && !self.excluded.contains(key)
    }

    /// The reply to a request for a part.
    pub fn encode(&self, part: &[u8]) -> Vec<u8> {
        let handovers = self
            .handovers
            .iter()
            .map(|it| frames::join([&it.slot.number().to_le_bytes()[..], &it.target, &frames::join(&it.keys)]));
        frames::join([&self.slots.as_bytes()[..], &frames::join(handovers), part])
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<(Coverage, &[u8])> {
        let [slots, handovers, part] = frames::fields(bytes)?;
        let handovers = frames::split(handovers)?.into_iter().map(|bytes| {
            let [slot, target, keys] = frames::fields(bytes)?;
            Some(Handover {
                slot: Slot::new(u16::from_le_bytes(slot.try_into().ok()?))?,
                target: target.into(),
                keys: names(keys)?,
            })
        });
        Some((
            Coverage {
                slots: slot_set(slots)?,
                handovers: handovers.collect::<Option<_>>()?,
                excluded: Arc::default(),
            },
            part,
        ))
    }
}
