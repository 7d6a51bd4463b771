//! A hierarchical navigable small world graph (Malkov and Yashunin, 2016), with deletion in place.
//!
//! A change is computed on an immutable version, as an [`Edit`], and then applied in microseconds. That is why this is not the graph
//! of vector sets, which changes while it searches and must be identical on replicas.
//!
//! Links are directed. A deletion finds the links to its node by a search around it and replaces them, as in IP-DiskANN (Xu and
//! others, 2025). A link that it misses is skipped while its target is free, and becomes an ordinary link when the number is reused:
//! a node's level depends only on its number.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

use structures::footprint::arc_size;
use structures::murmur;
use structures::vector::prefetch;

use super::nodes::{Candidate, Node, NodeId, Nodes};
use super::space::Vector;
use crate::index::{Budget, Pages, Stopped};

/// The links that replace each link to or from a deleted node.
const REPLACEMENTS: usize = 2;
/// How much of a vector is prefetched when its node is found, and how much shortly before its turn. The hardware does the rest.
const EARLY_PREFETCH_BYTES: usize = 128;
const LATE_PREFETCH_BYTES: usize = 512;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Hnsw {
    pub m: usize,
    pub ef_construction: usize,
    pub ef_runtime: usize,
}

#[derive(Clone)]
pub struct Graph {
    m: usize,
    ef_construction: usize,
    entry: Option<NodeId>,
    /// Level 0: a count and room for `2 * m` links.
    base: Pages<u32>,
    /// For each higher level of a node: a count and room for `m` links.
    upper: Pages<Option<Arc<[u32]>>>,
    upper_bytes: usize,
}

pub struct Edit {
    entry: Option<NodeId>,
    /// The new links, by node and level.
    lists: BTreeMap<(NodeId, usize), Vec<NodeId>>,
}

impl Graph {
    pub fn new(hnsw: Hnsw) -> Graph {
        let m = hnsw.m.max(2);
        let (base, upper) = (Pages::with_width(2 * m + 1), Pages::default());
        Graph { m, ef_construction: hnsw.ef_construction.max(m), entry: None, base, upper, upper_bytes: 0 }
    }

    pub fn memory(&self) -> usize {
        self.base.memory() + self.upper.memory() + self.upper_bytes
    }

    /// About the `ef` nearest nodes that are accepted, nearest first.
    pub fn search(
        &self,
        nodes: &Nodes,
        query: &Vector,
        ef: usize,
        accepts: impl Fn(&Node) -> bool,
        budget: &Budget<'_>,
    ) -> Result<Vec<Candidate>, Stopped> {
        let walk = Walk { graph: self, nodes, query, budget };
        walk.explore(walk.descend(0).as_slice(), 0, ef, accepts)
    }

    pub fn plan_insertion(&self, nodes: &Nodes, id: NodeId, vector: &Vector) -> Edit {
        let mut planner = Planner { graph: self, nodes, id, vector, lists: BTreeMap::new() };
        let top = self.entry.map(|entry| self.level(entry));
        let walk = Walk { graph: self, nodes, query: vector, budget: &Budget::unlimited() };
        let mut nearest = Vec::from_iter(walk.descend(self.level(id)));
        for level in (0..=self.level(id).min(top.unwrap_or(0))).rev() {
            nearest.truncate(1);
            nearest = walk.explore(&nearest, level, self.ef_construction, |_| true).unwrap_or_default();
            let neighbours = planner.diverse(&nearest, self.m);
            for &neighbour in &neighbours {
                planner.extend(neighbour, level, &[id]);
            }
            planner.lists.insert((id, level), neighbours);
        }
        Edit { entry: if Some(self.level(id)) > top { Some(id) } else { self.entry }, lists: planner.lists }
    }

    pub fn plan_deletion(&self, nodes: &Nodes, id: NodeId, vector: &Vector) -> Edit {
        let mut planner = Planner { graph: self, nodes, id, vector, lists: BTreeMap::new() };
        let walk = Walk { graph: self, nodes, query: vector, budget: &Budget::unlimited() };
        let is_other = |other: &NodeId| *other != id && nodes.in_graph(*other).is_some();
        for level in 0..=self.level(id) {
            let around = walk.explore(nodes.candidate(vector, id).as_slice(), level, 4 * self.m, |_| true);
            let targets: Vec<NodeId> = self.links(id, level).iter().copied().filter(is_other).collect();
            let mut around: Vec<NodeId> = around.iter().flatten().map(|it| it.id()).filter(is_other).collect();
            around.extend(&targets);
            around.sort_unstable();
            around.dedup();
            let sources = Vec::from_iter(around.iter().copied().filter(|it| self.links(*it, level).contains(&id)));
            for &source in &sources {
                planner.extend(source, level, &planner.nearest(source, &targets));
            }
            for &target in &targets {
                for source in planner.nearest(target, &around) {
                    planner.extend(source, level, &[target]);
                }
            }
        }
        let highest = || (0..nodes.ids.end()).filter(is_other).max_by_key(|other| self.level(*other));
        Edit { entry: self.entry.filter(is_other).or_else(highest), lists: planner.lists }
    }

    /// Corrects an insertion for those that were planned on the same version and applied since. `written` are their lists.
    pub fn rebase(
        &self,
        nodes: &Nodes,
        id: NodeId,
        vector: &Vector,
        edit: Edit,
        written: &mut BTreeSet<(NodeId, usize)>,
    ) -> Edit {
        let conflicts =
            Vec::from_iter(edit.lists.keys().copied().filter(|list| !written.insert(*list) && list.0 != id));
        let mut planner = Planner { graph: self, nodes, id, vector, lists: edit.lists };
        for (from, level) in conflicts {
            planner.lists.remove(&(from, level));
            planner.extend(from, level, &[id]);
        }
        let is_highest = Some(self.level(id)) > self.entry.map(|entry| self.level(entry));
        Edit { entry: if is_highest { Some(id) } else { self.entry }, lists: planner.lists }
    }

    /// Makes room for the links of a new node.
    pub fn allocate(&mut self, id: NodeId) {
        self.base.insert(id);
        let len = self.level(id) * (self.m + 1);
        if len > 0 {
            self.upper_bytes += arc_size(len * size_of::<u32>());
            *self.upper.insert(id) = Some(vec![0; len].into());
        }
    }

    pub fn apply(&mut self, edit: Edit) {
        self.entry = edit.entry;
        for ((id, level), links) in edit.lists {
            let row = if level == 0 {
                self.base.row_mut(id)
            } else {
                let rows = self.upper.get_mut(id).as_mut().expect("the node has this level");
                &mut Arc::make_mut(rows)[(level - 1) * (self.m + 1)..]
            };
            row[0] = links.len() as u32;
            row[1..=links.len()].copy_from_slice(&links);
        }
    }

    /// Frees the links of a deleted node.
    pub fn free(&mut self, id: NodeId) {
        self.base.remove(id);
        if self.level(id) > 0
            && let Some(rows) = self.upper.remove(id)
        {
            self.upper_bytes -= arc_size(size_of_val(&*rows));
        }
    }

    /// One of `m` nodes reaches each next level.
    fn level(&self, id: NodeId) -> usize {
        (u64::MAX / murmur::hash64(&id.to_le_bytes(), 1).max(1)).ilog(self.m as u64) as usize
    }

    #[inline]
    fn links(&self, id: NodeId, level: usize) -> &[NodeId] {
        let row = match level {
            0 => self.base.row(id),
            _ => self.upper.get(id).and_then(|rows| rows.as_deref()?.get((level - 1) * (self.m + 1)..)),
        };
        row.and_then(<[u32]>::split_first).map_or(&[], |(count, links)| &links[..*count as usize])
    }
}

struct Walk<'a> {
    graph: &'a Graph,
    nodes: &'a Nodes,
    query: &'a Vector,
    budget: &'a Budget<'a>,
}

impl Walk<'_> {
    /// Follows the nearest link on each level above `level`.
    fn descend(&self, level: usize) -> Option<Candidate> {
        let candidate = |id: &NodeId| self.nodes.candidate(self.query, *id);
        let mut best = candidate(&self.graph.entry?)?;
        for level in (level + 1..=self.graph.level(best.id())).rev() {
            while let Some(next) = self.graph.links(best.id(), level).iter().filter_map(candidate).min()
                && next < best
            {
                best = next;
            }
        }
        Some(best)
    }

    fn explore(
        &self,
        starts: &[Candidate],
        level: usize,
        ef: usize,
        accepts: impl Fn(&Node) -> bool,
    ) -> Result<Vec<Candidate>, Stopped> {
        let mut visited = vec![0u64; self.nodes.ids.end().div_ceil(64) as usize];
        let mut is_first_visit = |id: NodeId| {
            let bit = 1 << (id % 64);
            visited.get_mut(id as usize / 64).is_some_and(|word| std::mem::replace(word, *word | bit) & bit == 0)
        };
        let room = ef.min(self.nodes.ids.count());
        let (mut frontier, mut best) = (BinaryHeap::with_capacity(2 * room), BinaryHeap::with_capacity(room));
        for &start in starts {
            is_first_visit(start.id());
            frontier.push(Reverse(start));
            best.extend(self.nodes.in_graph(start.id()).is_some_and(&accepts).then_some(start));
        }
        let (mut unseen, mut fresh) = (vec![0; 2 * self.graph.m], Vec::with_capacity(2 * self.graph.m));
        while let Some(Reverse(current)) = frontier.pop() {
            if best.len() >= ef && best.peek().is_some_and(|worst| current > *worst) {
                break;
            }
            // Separate passes, so that the cache misses of one pass overlap, and the first has no unpredictable branch.
            let mut count = 0;
            for &id in self.graph.links(current.id(), level) {
                unseen[count] = id;
                count += usize::from(is_first_visit(id));
            }
            for &id in &unseen[..count] {
                prefetch(self.nodes.rows.get(id).map_or(&[][..], |node| std::slice::from_ref(&node.state)));
            }
            fresh.clear();
            for &id in &unseen[..count] {
                if let Some(node) = self.nodes.in_graph(id) {
                    node.vector.prefetch(if fresh.len() < 2 { LATE_PREFETCH_BYTES } else { EARLY_PREFETCH_BYTES });
                    fresh.push((id, node));
                }
            }
            self.budget.spend(4 + count * self.nodes.cost())?;
            for (at, &(id, node)) in fresh.iter().enumerate() {
                if let Some((_, later)) = fresh.get(at + 2) {
                    later.vector.prefetch(LATE_PREFETCH_BYTES);
                }
                let candidate = Candidate::new(self.nodes.space.distance(self.query, &node.vector), id);
                if best.len() < ef {
                    best.extend(accepts(node).then_some(candidate));
                } else {
                    let Some(mut worst) = best.peek_mut().filter(|it| candidate.rank() < it.rank()) else { continue };
                    if accepts(node) {
                        *worst = candidate;
                    }
                }
                prefetch(self.graph.base.row(id).unwrap_or_default());
                frontier.push(Reverse(candidate));
            }
        }
        let mut best = best.into_vec();
        best.sort_unstable();
        Ok(best)
    }
}

/// Collects the changed links for the insertion or deletion of the node `id`.
struct Planner<'a> {
    graph: &'a Graph,
    nodes: &'a Nodes,
    id: NodeId,
    vector: &'a Vector,
    lists: BTreeMap<(NodeId, usize), Vec<NodeId>>,
}

impl Planner<'_> {
    fn vector(&self, id: NodeId) -> &Vector {
        self.nodes.in_graph(id).map_or(self.vector, |node| &node.vector)
    }

    fn by_distance(&self, from: NodeId, others: &[NodeId]) -> Vec<Candidate> {
        let origin = self.vector(from);
        let candidate = |id: &NodeId| Candidate::new(self.nodes.space.distance(origin, self.vector(*id)), *id);
        let mut candidates: Vec<Candidate> = others.iter().filter(|id| **id != from).map(candidate).collect();
        candidates.sort_unstable();
        candidates
    }

    fn nearest(&self, from: NodeId, others: &[NodeId]) -> Vec<NodeId> {
        self.by_distance(from, others).iter().take(REPLACEMENTS).map(|it| it.id()).collect()
    }

    /// Picks from sorted candidates those that are no nearer to an earlier pick than to the origin. Copies of one vector get at most
    /// half of the links: otherwise they would link only to each other, and trap searches.
    fn diverse(&self, candidates: &[Candidate], room: usize) -> Vec<NodeId> {
        let mut picks: Vec<(Candidate, &Vector)> = Vec::with_capacity(room);
        for &candidate in candidates {
            if picks.len() == room {
                break;
            }
            let vector = self.vector(candidate.id());
            let copies = picks.iter().filter(|pick| pick.0.rank() == candidate.rank() && pick.1 == vector).count();
            let covers = |pick| Candidate::new(self.nodes.space.distance(vector, pick), 0).rank() < candidate.rank();
            if copies < room / 2 && (candidates.len() <= room || !picks.iter().any(|pick| covers(pick.1))) {
                picks.push((candidate, vector));
            }
        }
        picks.iter().map(|pick| pick.0.id()).collect()
    }

    /// Adds links to a node, after dropping its stale links and any link to `id`.
    fn extend(&mut self, from: NodeId, level: usize, targets: &[NodeId]) {
        let mut links = self.lists.remove(&(from, level)).unwrap_or_else(|| self.graph.links(from, level).to_vec());
        links.retain(|link| *link != self.id && !targets.contains(link) && self.nodes.in_graph(*link).is_some());
        links.extend(targets);
        let room = if level == 0 { 2 * self.graph.m } else { self.graph.m };
        if links.len() > room {
            links = self.diverse(&self.by_distance(from, &links), room);
        }
        self.lists.insert((from, level), links);
    }
}
