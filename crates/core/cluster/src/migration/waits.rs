//! The slots that this node does not serve until another shard has answered.

use super::SlotRanges;
use super::job::Side;
use crate::cluster::Cluster;
use crate::id::NodeId;

/// Some slots, and what they wait for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotWait {
    pub slots: SlotRanges,
    pub kind: WaitKind,
    /// The primary of the other shard, as far as this node knows.
    pub node: NodeId,
}

/// Why slots wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WaitKind {
    /// This node is the source of an atomic migration, and [asks](super::inquiry) the target how that ended.
    Export,
    /// This node has a complete import, and the source has not said whether it keeps the slots.
    Import,
    /// The other shard of a move has yet to commit its next [entry](crate::ownership).
    Move,
    /// The slots' entries name a forgotten shard, and another shard has yet to confirm that.
    Record,
}

impl WaitKind {
    /// As `INFO` shows it.
    pub fn name(self) -> &'static str {
        match self {
            WaitKind::Export => "export",
            WaitKind::Import => "import",
            WaitKind::Move => "move",
            WaitKind::Record => "record",
        }
    }
}

impl Cluster {
    pub fn slot_waits(&self) -> Vec<SlotWait> {
        let waits = self.migrations.running.iter().filter_map(|job| {
            let (kind, peer) = match &job.side {
                Side::Export(export) => (WaitKind::Export, export.is_in_doubt().then_some(export.target)),
                Side::Import(import) => (WaitKind::Import, import.source.filter(|_| import.is_in_doubt(job.state))),
            };
            let node = self.nodes[self.current_primary(peer?)?].id;
            Some(SlotWait { slots: job.ranges.clone(), kind, node })
        });
        waits.chain(self.entry_waits()).collect()
    }
}
