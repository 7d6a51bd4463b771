//! The slots that this node does not serve until another shard has [said](super::inquiry) how their migration ended.

use super::SlotRanges;
use super::job::Side;
use crate::cluster::Cluster;
use crate::id::NodeId;

/// One such migration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotWait {
    pub slots: SlotRanges,
    /// This node is the target. Otherwise it is the source.
    pub is_import: bool,
    /// The primary of the other shard, as far as this node knows.
    pub node: NodeId,
}

impl Cluster {
    pub fn slot_waits(&self) -> Vec<SlotWait> {
        let waits = self.migrations.running.iter().filter_map(|job| {
            let peer = match &job.side {
                Side::Export(export) => export.is_in_doubt().then_some(export.target),
                Side::Import(import) => import.source.filter(|_| import.is_in_doubt()),
            };
            let node = self.nodes[self.current_primary(peer?)?].id;
            Some(SlotWait { slots: job.ranges.clone(), is_import: job.is_import(), node })
        });
        waits.collect()
    }
}
