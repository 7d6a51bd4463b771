//! The stored vectors of a field, and the order in which searches rank them.

use super::space::{Space, Vector};
use crate::index::{DocId, Ids, Pages};

pub type NodeId = u32;

/// ```text
///   Free ─► Unlinked ─► Linked ─► Removed ─► Free
///              └─► Free
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum State {
    #[default]
    Free,
    /// In the tail, or in a flat index.
    Unlinked,
    Linked,
    /// Its document is gone. Searches pass through it until it is unlinked.
    Removed,
}

#[derive(Clone, Default)]
pub struct Node {
    pub vector: Vector,
    pub doc: DocId,
    /// The next vector of the same document.
    pub next: Option<NodeId>,
    pub state: State,
}

#[derive(Clone)]
pub struct Nodes {
    pub space: Space,
    pub ids: Ids,
    pub rows: Pages<Node>,
    vector_bytes: usize,
}

impl Nodes {
    pub fn new(space: Space) -> Nodes {
        Nodes { space, ids: Ids::default(), rows: Pages::default(), vector_bytes: 0 }
    }

    pub fn add(&mut self, node: Node) -> NodeId {
        let id = self.ids.allocate();
        self.vector_bytes += node.vector.memory();
        *self.rows.insert(id) = node;
        id
    }

    pub fn free(&mut self, id: NodeId) {
        self.vector_bytes -= self.rows.remove(id).vector.memory();
        self.ids.release(id);
    }

    /// The target of a link, unless the link is stale.
    #[inline]
    pub fn in_graph(&self, id: NodeId) -> Option<&Node> {
        self.rows.get(id).filter(|node| matches!(node.state, State::Linked | State::Removed))
    }

    pub fn candidate(&self, from: &Vector, id: NodeId) -> Option<Candidate> {
        Some(Candidate::new(self.space.distance(from, &self.in_graph(id)?.vector), id))
    }

    /// The work of one distance, in the units of a budget.
    pub fn cost(&self) -> usize {
        2 + self.space.vector_bytes() / 128
    }

    pub fn memory(&self) -> usize {
        self.ids.memory() + self.rows.memory() + self.vector_bytes
    }
}

/// A node and its distance in one integer, which sorts by distance.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidate(u64);

impl Candidate {
    #[inline]
    pub fn new(distance: f64, id: NodeId) -> Candidate {
        let bits = (distance as f32).to_bits();
        Candidate(u64::from(bits ^ ((bits as i32 >> 31) as u32 | 1 << 31)) << 32 | u64::from(id))
    }

    pub fn id(self) -> NodeId {
        self.0 as NodeId
    }

    /// Compares as the distance does.
    pub fn rank(self) -> u32 {
        (self.0 >> 32) as u32
    }
}
