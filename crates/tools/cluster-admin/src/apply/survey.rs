//! The nodes of a layout at one moment, and how its lines match the cluster's shards.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use discovery::Address;

use crate::planner::{self, Cluster, Member};
use crate::{Node, NodeId};

#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// The lines of the layout, and then the shards that it lacks. Unlisted nodes that answer are leaving members.
    pub(super) cluster: Cluster,
    /// The number of each line in the file.
    pub(super) numbers: Vec<usize>,
    /// The listed node whose view decides what belongs to the cluster, and to each shard.
    pub(super) anchor: Member,
    /// The nodes of each shard in its `CLUSTER SHARDS`. Only this shows the shard of a failed primary after its failover.
    pub(super) shards: Vec<BTreeSet<NodeId>>,
    /// The unlisted nodes that do not answer.
    pub absent: Vec<Node>,
    /// Those of them whose address belongs to another node now.
    pub overwritten: BTreeSet<NodeId>,
    /// Why the functions or key counts are missing that a change of slots needs.
    pub unread: Option<String>,
}

/// Where clients reach a node.
pub fn endpoint(node: &Node) -> Address {
    Address::tcp(if node.hostname.is_empty() { &node.host } else { &node.hostname }, node.port)
}

fn is_at(node: &Node, member: &Member) -> bool {
    node.host == member.ip && node.port == member.port || endpoint(node).to_string().eq_ignore_ascii_case(&member.name)
}

impl Survey {
    /// From the reports of the listed nodes. The anchor is in the cluster that has most of them.
    pub(super) fn new(cluster: Cluster, numbers: Vec<usize>) -> Survey {
        let ids = BTreeSet::from_iter(cluster.members().filter_map(Member::id));
        let peers = |it: &Member| it.report.nodes.iter().filter(|node| ids.contains(&node.id)).count();
        let largest = cluster.members().min_by_key(|it| Reverse((it.knows_slots(), peers(it))));
        // A node that has just joined may not know the roles yet, and one that has just returned may know former ones.
        let related = cluster.members().filter(|it| largest.zip(it.id()).is_some_and(|(by, id)| by.view(id).is_some()));
        let epoch = |it: &Member| it.report.nodes.iter().map(|node| node.config_epoch).max();
        let rank = |it: &&Member| Reverse((it.slots() > 0, it.primary().is_some(), it.knows_slots(), epoch(it)));
        let anchor = related.min_by_key(rank).cloned().unwrap_or_default();
        Survey { cluster, numbers, anchor, ..Survey::default() }
    }

    /// The planner's input. It treats failed, unlisted nodes as gone, which only [`Survey::refusal`] questions.
    pub fn cluster(&self) -> Cluster {
        self.cluster.clone()
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.cluster.members()
    }

    pub fn listed(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|member| !member.is_leaving)
    }

    /// The nodes that the listed ones know, and that are not listed.
    pub(super) fn unlisted(&self) -> Vec<Node> {
        let related = self.listed().filter(|it| !planner::is_foreign(it, &self.anchor));
        let mut nodes = BTreeMap::new();
        for node in [&self.anchor].into_iter().chain(related).flat_map(|it| &it.report.nodes) {
            nodes.entry(&node.id).or_insert(node);
        }
        let is_listed =
            |node: &Node| self.listed().any(|it| it.id().map_or_else(|| is_at(node, it), |id| *id == node.id));
        nodes.into_values().filter(|node| !node.has_flag("handshake") && !is_listed(node)).cloned().collect()
    }

    /// A node's shard, named by one of its nodes.
    pub fn shard_of<'a>(&'a self, id: &'a NodeId) -> &'a NodeId {
        let primary = self.anchor.view(id).and_then(|node| self.anchor.view(node.primary.as_ref()?));
        let root = primary.map_or(id, |primary| &primary.id);
        self.shards.iter().find(|shard| shard.contains(root)).and_then(BTreeSet::first).unwrap_or(root)
    }

    /// Whether any member of a node's shard answers.
    pub(super) fn has_copy(&self, id: &NodeId) -> bool {
        let shard = self.shard_of(id);
        self.members().flat_map(|it| [it.id(), it.primary()]).flatten().any(|copy| self.shard_of(copy) == shard)
    }

    /// The node that has the slots of a node's shard.
    pub(super) fn owner_for(&self, id: &NodeId) -> Option<&Node> {
        let shard = self.shard_of(id);
        self.anchor.report.nodes.iter().find(|node| !node.slots.is_empty() && self.shard_of(&node.id) == shard)
    }

    /// The index of the first line that has a member of a node's shard.
    pub(super) fn line_of(&self, id: &NodeId) -> Option<usize> {
        let shard = self.shard_of(id);
        let is_in_shard = |member: &Member| self.id_of(member).is_some_and(|id| self.shard_of(id) == shard);
        self.cluster.lines.iter().position(|line| line.iter().any(is_in_shard))
    }

    /// A member's ID, or if it does not answer, that of the node at its address.
    pub(super) fn id_of<'a>(&'a self, member: &'a Member) -> Option<&'a NodeId> {
        member.id().or_else(|| Some(&self.anchor.report.nodes.iter().find(|node| is_at(node, member))?.id))
    }

    /// Adds the unlisted nodes, each with what has answered at its address.
    pub(super) fn add_unlisted(&mut self, nodes: impl Iterator<Item = (Node, Member)>) {
        for (node, member) in nodes {
            if member.id() != Some(&node.id) {
                let is_taken = self.listed().any(|it| it.answers() && is_at(&node, it));
                if is_taken || self.cluster.known().any(|it| it.id == node.id && it.has_flag("noaddr")) {
                    self.overwritten.insert(node.id.clone());
                }
                self.absent.push(node);
            } else if let Some(line) = self.line_of(&node.id) {
                self.cluster.lines[line].push(Member { is_leaving: true, ..member });
            } else {
                self.cluster.lines.push(vec![Member { is_leaving: true, ..member }]);
            }
        }
        self.cluster.gone = self.absent.iter().filter(|node| self.is_gone(node)).map(|it| it.id.clone()).collect();
    }

    /// Whether the cluster can do without an absent node.
    fn is_gone(&self, node: &Node) -> bool {
        let cluster = &self.cluster;
        let is_expendable = match self.owner_for(&node.id) {
            _ if self.overwritten.contains(&node.id) => true,
            // Without witnesses, only a majority's verdict shows that it does not serve beyond a partition.
            Some(owner) if owner.id == node.id => self.anchor.is_durable() || owner.has_flag("fail"),
            // It may have the last complete copy.
            Some(owner) if cluster.holder(&owner.id).is_none() => false,
            // Once forgotten it would not count as a copy, so its shard could neither take writes nor be drained.
            Some(owner) if self.lacks_copies(owner) => false,
            _ => self.needs_vote(node).is_none(),
        };
        // While a listed node is down, only repairs are made.
        is_expendable && cluster.has_failed(&node.id) && (cluster.all_answer() || self.is_replaced(node))
    }

    /// Whether a durable primary's line has too few members to commit.
    fn lacks_copies(&self, primary: &Node) -> bool {
        let Some((member, line)) = self.cluster.holder(&primary.id).zip(self.line_of(&primary.id)) else {
            return false;
        };
        let copies = self.cluster.lines[line].len() as u64;
        member.is_durable() && copies < member.report.info.number("durability_min_copies")
    }

    /// A member whose shard has slots, and could regain its majority of witnesses if an absent node returned.
    pub(super) fn needs_vote(&self, node: &Node) -> Option<&Member> {
        let seating = self.members().filter(|it| it.report.witnesses.contains(&node.id));
        let is_orphan = |it: &Member| {
            it.primary().is_some_and(|id| self.cluster.holder(id).is_none() && self.cluster.has_slots(id))
        };
        seating.filter(|it| it.slots() > 0 || is_orphan(it)).find(|it| self.cluster.lacks_witnesses(it))
    }

    /// Whether the cluster does not shrink by forgetting an absent node: it was wiped, or its line has a new node for each absent one.
    pub(super) fn is_replaced(&self, node: &Node) -> bool {
        let home = |node: &Node| self.owner_for(&node.id).and_then(|_| self.line_of(&node.id));
        let line = home(node);
        // Nodes that had no data can be replaced on any line.
        let absent = self.absent.iter().filter(|other| line.is_none() || home(other) == line).count();
        let lines = self.cluster.lines.iter().enumerate().filter(|(at, _)| line.is_none_or(|line| line == *at));
        let is_new = |it: &&Member| !it.is_leaving && it.id().is_some_and(|id| self.owner_for(id).is_none());
        let is_being_forgotten = self.anchor.view(&node.id).is_none();
        self.overwritten.contains(&node.id)
            || is_being_forgotten
            || lines.flat_map(|(_, line)| line).filter(is_new).count() >= absent
    }
}
