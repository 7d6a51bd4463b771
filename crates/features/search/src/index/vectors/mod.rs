//! The vectors of one field, searched exactly or through an HNSW graph.
//!
//! A write never touches the graph. A new vector joins a tail that queries scan, and a removed one is only marked. The owner works
//! off this backlog with [`Vectors::plan`] and [`Vectors::apply`].

mod graph;
mod nodes;
mod space;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

pub use self::graph::Hnsw;
use self::graph::{Edit, Graph};
use self::nodes::{Node, NodeId, Nodes, State};
pub use self::space::{Element, Metric, Space, Vector};
use crate::index::{Budget, Column, DocId, Sorted, Stopped};

/// Up to this many candidates are always compared exactly.
const ALWAYS_EXACT: usize = 1000;
/// The distances that a graph search computes per unit of `ef`, roughly.
const DISTANCES_PER_EF: usize = 24;
/// Vectors that are linked at the same time do not find each other, so the graph needs so many nodes for each of them.
const NODES_PER_PARALLEL_STEP: usize = 64;
/// The `ef` with which a range query starts.
const RANGE_EF: usize = 64;

/// A document with the distance of its nearest vector.
pub type Neighbour = (DocId, f64);

#[derive(Clone, Copy, Debug)]
pub enum Goal {
    Nearest {
        k: usize,
        ef: usize,
    },
    /// The graph is explored up to `radius * (1 + epsilon)`.
    Within {
        radius: f64,
        epsilon: f64,
    },
}

pub struct Probe<'a> {
    pub vector: &'a Vector,
    pub goal: Goal,
    pub is_exact: bool,
    /// Restricts the search to these documents, which are sorted.
    pub among: Option<&'a [DocId]>,
    pub accepts: &'a dyn Fn(DocId) -> bool,
}

#[derive(Clone)]
pub struct Vectors {
    nodes: Nodes,
    /// The first node of each document.
    heads: Column<Option<NodeId>>,
    graph: Option<Graph>,
    tail: Sorted<NodeId>,
    removed: Sorted<NodeId>,
    /// Counts the edits of the graph.
    revision: u64,
    /// One for each insertion that has overtaken a deletion.
    deletions_due: usize,
}

/// The linking or unlinking of one vector.
pub struct Plan {
    revision: u64,
    id: NodeId,
    node: Node,
    edit: Edit,
}

impl Vectors {
    pub fn new(space: Space, hnsw: Option<Hnsw>) -> Vectors {
        let (heads, tail, removed) = Default::default();
        Vectors {
            nodes: Nodes::new(space),
            heads,
            graph: hnsw.map(Graph::new),
            tail,
            removed,
            revision: 0,
            deletions_due: 0,
        }
    }

    /// Replaces the vectors of a document.
    pub fn set(&mut self, doc: DocId, vectors: Vec<Vector>) {
        if self.of(doc).map(|node| &node.vector).eq(&vectors) {
            return;
        }
        let mut next = *self.heads.get(doc);
        while let Some(id) = next {
            let node = self.nodes.rows.get_mut(id);
            next = node.next;
            if node.state == State::Linked {
                node.state = State::Removed;
                self.removed.insert(id);
            } else {
                self.tail.remove(&id);
                self.nodes.free(id);
            }
        }
        for vector in vectors.into_iter().rev() {
            let id = self.nodes.add(Node { vector, doc, next, state: State::Unlinked });
            if self.graph.is_some() {
                self.tail.insert(id);
            }
            next = Some(id);
        }
        self.heads.set(doc, next);
    }

    pub fn contains(&self, doc: DocId) -> bool {
        self.of(doc).next().is_some()
    }

    pub fn backlog(&self) -> usize {
        self.tail.len() + self.removed.len()
    }

    /// How many steps of the backlog can be planned side by side: one deletion, or several insertions. The two take turns.
    pub fn parallel_steps(&self) -> usize {
        let linked = self.nodes.ids.count() - self.tail.len();
        if self.deletes_next() { 1 } else { self.tail.len().min(1 + linked / NODES_PER_PARALLEL_STEP) }
    }

    fn deletes_next(&self) -> bool {
        !self.removed.is_empty() && (self.tail.is_empty() || self.deletions_due > 0)
    }

    /// Prepares the `nth` of those steps.
    pub fn plan(&self, nth: usize) -> Option<Plan> {
        let graph = self.graph.as_ref().filter(|_| nth < self.parallel_steps())?;
        let id = *if self.deletes_next() { &self.removed } else { &self.tail }.iter().nth(nth)?;
        let node = self.nodes.rows.get(id)?.clone();
        let edit = match node.state {
            State::Removed => graph.plan_deletion(&self.nodes, id, &node.vector),
            _ => graph.plan_insertion(&self.nodes, id, &node.vector),
        };
        Some(Plan { revision: self.revision, id, node, edit })
    }

    /// Takes plans from one version. Ignores one if the graph or its vector has changed since.
    pub fn apply(&mut self, plans: impl IntoIterator<Item = Plan>) {
        let (revision, mut written) = (self.revision, BTreeSet::new());
        for Plan { revision: planned, id, node, edit } in plans {
            let is_same = |own: &Node| own.vector.bytes.as_ptr() == node.vector.bytes.as_ptr();
            let is_current = planned == revision && self.nodes.rows.get(id).is_some_and(is_same);
            let Some(graph) = self.graph.as_mut().filter(|_| is_current) else { continue };
            self.revision += 1;
            if self.removed.remove(&id) {
                graph.apply(edit);
                self.nodes.free(id);
                graph.free(id);
                self.deletions_due = self.deletions_due.saturating_sub(1);
            } else {
                graph.allocate(id);
                graph.apply(graph.rebase(&self.nodes, id, &node.vector, edit, &mut written));
                self.tail.remove(&id);
                self.nodes.rows.get_mut(id).state = State::Linked;
                self.deletions_due = (self.deletions_due + 1).min(self.removed.len());
            }
        }
    }

    pub fn memory(&self) -> usize {
        let backlog = self.tail.memory() + self.removed.memory();
        // Removed vectors are about to be freed. If they counted, eviction would delete more keys than it needs to.
        let nodes = self.nodes.memory() - self.removed.len() * self.nodes.space.vector_bytes();
        nodes + self.heads.memory() + self.graph.as_ref().map_or(0, Graph::memory) + backlog
    }

    /// The documents that meet the goal, by number. A graph search is widened until it has enough of them, or a scan is cheaper.
    pub fn search(&self, probe: &Probe<'_>, budget: &Budget<'_>) -> Result<Vec<Neighbour>, Stopped> {
        let stored = self.nodes.ids.count();
        let candidates = probe.among.map_or(stored - self.removed.len(), <[DocId]>::len);
        let mut ef = match probe.goal {
            Goal::Nearest { k, ef } => k.max(ef).max(1),
            Goal::Within { .. } => RANGE_EF,
        };
        let accepts = |doc| probe.among.is_none_or(|among| among.binary_search(&doc).is_ok()) && (probe.accepts)(doc);
        while let Some(graph) = self.graph.as_ref().filter(|_| !probe.is_exact && candidates > ALWAYS_EXACT)
            && ef.saturating_mul(DISTANCES_PER_EF * stored / candidates) < candidates
        {
            let is_match = |node: &Node| node.state == State::Linked && accepts(node.doc);
            let near = graph.search(&self.nodes, probe.vector, ef, is_match, budget)?;
            if near.len() < ef {
                break;
            }
            let node = |id: NodeId| self.nodes.rows.get(id);
            let farthest = node(near[ef - 1].id()).map(|node| self.nodes.space.distance(probe.vector, &node.vector));
            let mut docs: Vec<DocId> = near.iter().filter_map(|it| Some(node(it.id())?.doc)).collect();
            docs.sort_unstable();
            docs.dedup();
            let is_enough = match probe.goal {
                Goal::Nearest { k, .. } => docs.len() >= k,
                Goal::Within { radius, epsilon } => farthest > Some(radius * (1.0 + epsilon)),
            };
            if is_enough {
                budget.spend(self.tail.len())?;
                docs.extend(self.tail.iter().filter_map(|id| Some(node(*id)?.doc)).filter(|doc| accepts(*doc)));
                docs.sort_unstable();
                docs.dedup();
                return self.scan(docs.into_iter(), probe, budget);
            }
            ef *= 4;
        }
        match probe.among {
            Some(among) => self.scan(among.iter().copied(), probe, budget),
            None => {
                let nodes = (0..self.nodes.ids.end()).filter_map(|id| self.nodes.rows.get(id));
                let is_last =
                    |node: &&Node| node.next.is_none() && matches!(node.state, State::Linked | State::Unlinked);
                self.scan(nodes.filter(is_last).map(|node| node.doc), probe, budget)
            }
        }
    }

    fn scan(
        &self,
        docs: impl Iterator<Item = DocId>,
        probe: &Probe<'_>,
        budget: &Budget<'_>,
    ) -> Result<Vec<Neighbour>, Stopped> {
        let (k, mut bound) = match probe.goal {
            Goal::Nearest { k, .. } => (k, f64::INFINITY),
            Goal::Within { radius, .. } => (usize::MAX, radius),
        };
        let keep_nearest = |found: &mut Vec<Neighbour>| {
            let (_, &mut (_, next), _) =
                found.select_nth_unstable_by(k, |a, b| a.1.total_cmp(&b.1).then(a.0.cmp(&b.0)));
            found.truncate(k);
            next
        };
        let mut found = Vec::new();
        for doc in docs {
            let mut distance = f64::NAN;
            for node in self.of(doc) {
                budget.spend(self.nodes.cost())?;
                distance = distance.min(self.nodes.space.distance(probe.vector, &node.vector));
            }
            if distance <= bound && (probe.accepts)(doc) {
                found.push((doc, distance));
                if found.len() / 2 > k {
                    bound = keep_nearest(&mut found);
                }
            }
        }
        if found.len() > k {
            keep_nearest(&mut found);
        }
        found.sort_unstable_by_key(|neighbour| neighbour.0);
        Ok(found)
    }

    fn of(&self, doc: DocId) -> impl Iterator<Item = &Node> {
        let node = |id: Option<NodeId>| self.nodes.rows.get(id?);
        std::iter::successors(node(*self.heads.get(doc)), move |previous| node(previous.next))
    }
}
