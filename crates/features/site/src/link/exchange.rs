//! The sending half of a full exchange: all cells of the slots that are [`Phase::Walking`].

use std::sync::Arc;

use keyspace::{DbIndex, ShardId, ShardMap, Space};

use super::flow::Phase;
use super::outlet::{Body, Outlet, STEP_WEIGHT, Source, is_uncommitted};
use crate::upkeep::Progress;
use crate::walk::{Among, Walk};
use crate::{BySlot, Keyspace, shadow};

/// Cells that are read in one hold of a shard, and holds before other work gets its turn.
const PER_HOLD: usize = 256;
const HOLDS: usize = 64;

/// The position of a walk. A copy is kept of each that is acknowledged.
#[derive(Clone)]
pub(super) struct Exchange {
    walk: Walk,
    /// Keys of the walk's shard that are still to be sent, the next one last.
    keys: Vec<(DbIndex, Box<[u8]>)>,
    /// The cells of the next key, and how many of them are sent.
    names: Option<Arc<[Box<[u8]>]>>,
    sent: usize,
    /// Whether it has found any key.
    pub has_sent: bool,
}

impl Exchange {
    pub fn new(map: ShardMap, slots: BySlot<bool>) -> Self {
        Exchange {
            walk: Walk::new(map, slots, Among::Shadows),
            keys: Vec::new(),
            names: None,
            sent: 0,
            has_sent: false,
        }
    }

    pub fn is_done(&self) -> bool {
        self.walk.shard().is_none()
    }

    /// Adds the next cells to a round.
    pub fn read(&mut self, body: &mut Body, outlet: &mut Outlet<'_>, keyspace: &mut dyn Keyspace) -> Progress {
        let mut progress = Progress::More;
        for _ in 0..HOLDS {
            let Some(shard) = self.walk.shard() else { return Progress::Done };
            if progress != Progress::More || body.weight >= STEP_WEIGHT {
                break;
            }
            keyspace.read(shard, &mut |space| progress = self.read_shard(body, outlet, space, shard));
        }
        progress
    }

    fn read_shard(&mut self, body: &mut Body, outlet: &mut Outlet<'_>, space: &mut Space<'_>, id: ShardId) -> Progress {
        if let Some(shard) = space.shard_ref(id).filter(|_| self.keys.is_empty()) {
            self.keys = self.walk.step(shard);
        }
        let mut cells = 0;
        while let Some((db, key)) = self.keys.last().filter(|_| cells < PER_HOLD && body.weight < STEP_WEIGHT) {
            if is_uncommitted(space, id, key) {
                return Progress::Blocked;
            }
            if outlet.flows.of_key(key).phase == Phase::Walking {
                self.has_sent = true;
                space.select(*db);
                let names = self.names.get_or_insert_with(|| shadow::names(space, &space.key(key)).into());
                // A JSON document takes its edits along.
                let has_document = names[self.sent..].iter().take(2).any(|name| **name == *crate::crdt::json::BASE);
                let end = if has_document || shadow::is_whole(names) {
                    names.len()
                } else {
                    names.len().min(self.sent + PER_HOLD)
                };
                let next = &names[self.sent..end];
                let count = outlet.add(body, space, (*db, key), next, Source::Other);
                (self.sent, cells) = (self.sent + count, cells + count + 1);
                if self.sent < names.len() {
                    continue;
                }
            }
            (self.names, self.sent) = (None, 0);
            self.keys.pop();
        }
        Progress::More
    }
}
