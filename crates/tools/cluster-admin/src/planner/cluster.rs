//! The planner's input, and the questions that several rules ask of it.

use std::collections::BTreeSet;

use super::report::Report;
use super::step::{Command, command};
use crate::{Node, NodeId, health};

#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The members of each shard. A line whose members are all leaving gives up its slots.
    pub lines: Vec<Vec<Member>>,
    /// Nodes that will never return.
    pub gone: BTreeSet<NodeId>,
    pub is_balance_manual: bool,
    /// A person has started this run. A migration that ran out of memory is then retried soon, and slots without an owner go to
    /// any shard if none is empty.
    pub is_attended: bool,
}

/// A server, whether it answers or not.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Member {
    /// Identifies it in commands and messages.
    pub name: String,
    /// Where other nodes meet it.
    pub ip: String,
    pub port: u16,
    pub is_leaving: bool,
    pub report: Report,
}

impl Member {
    /// Its own line of `CLUSTER NODES`; `None` if it does not answer.
    pub fn node(&self) -> Option<&Node> {
        self.report.node()
    }

    pub fn id(&self) -> Option<&NodeId> {
        self.node().map(|node| &node.id)
    }

    pub fn answers(&self) -> bool {
        self.node().is_some()
    }

    pub fn slots(&self) -> usize {
        self.node().map_or(0, |node| node.slots.len())
    }

    pub fn is_primary(&self) -> bool {
        self.node().is_some_and(|node| !node.is_replica())
    }

    /// The node that it replicates.
    pub fn primary(&self) -> Option<&NodeId> {
        self.node()?.primary.as_ref()
    }

    /// What it reports of a node.
    pub fn view(&self, id: &NodeId) -> Option<&Node> {
        self.report.nodes.iter().find(|node| node.id == *id)
    }

    pub fn named_view(&self) -> health::View<'_> {
        (&self.name, &self.report.nodes)
    }

    /// Whether it knows an owner of any slot.
    pub fn knows_slots(&self) -> bool {
        self.report.nodes.iter().any(|node| !node.slots.is_empty())
    }

    /// Whether slots are migrating to it.
    pub fn is_importing(&self) -> bool {
        self.is_primary() && self.report.running_migrations().any(|job| job.is("operation", "IMPORT"))
    }

    pub(crate) fn is_durable(&self) -> bool {
        health::is_durable(&self.report.info)
    }

    /// Whether a primary would answer a command on data, rather than hold the reply or refuse it.
    pub(crate) fn can_commit(&self) -> bool {
        let info = &self.report.info;
        let linked = 1 + info.numbered("durability_replica").filter(|(_, it)| it.is("member", "1")).count() as u64;
        !self.is_durable() || info.is_leading() && linked >= info.number("durability_min_copies")
    }

    /// Whether a primary has a connected replica in its roster.
    pub(crate) fn counts(&self, replica: &Member) -> bool {
        health::has_member(&self.report.info, &replica.report.info)
    }

    pub(crate) fn send(&self, words: &[impl AsRef<[u8]>]) -> (String, Command) {
        (self.name.clone(), command(words))
    }
}

pub fn is_leaving(line: &[Member]) -> bool {
    line.iter().all(|member| member.is_leaving)
}

impl Cluster {
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.lines.iter().flatten()
    }

    /// The members that claim slots.
    pub fn owners(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|member| member.slots() > 0)
    }

    pub fn holder(&self, id: &NodeId) -> Option<&Member> {
        self.members().find(|member| member.id() == Some(id))
    }

    /// Every line of every `CLUSTER NODES`.
    pub(crate) fn known(&self) -> impl Iterator<Item = &Node> {
        self.members().flat_map(|member| &member.report.nodes)
    }

    pub(crate) fn all_answer(&self) -> bool {
        self.members().all(Member::answers)
    }

    /// Whether any member attributes slots to a node.
    pub(crate) fn has_slots(&self, id: &NodeId) -> bool {
        self.known().any(|node| node.id == *id && !node.slots.is_empty())
    }

    /// Whether a node has slots that no member has taken over.
    pub(crate) fn is_unclaimed(&self, node: &Node) -> bool {
        let is_free = |slot| self.members().filter_map(Member::node).all(|own| !own.slots.contains(slot));
        node.slots.iter().next().is_some_and(is_free)
    }

    /// Whether no member reaches a node. Without a majority of the voters, `fail?` never becomes `fail`.
    pub(crate) fn has_failed(&self, id: &NodeId) -> bool {
        let mut views = self.known().filter(|node| node.id == *id);
        views.all(|node| ["fail", "fail?", "noaddr"].iter().any(|flag| node.has_flag(flag)))
    }

    /// Whether no majority of the witnesses of a member's shard is left.
    pub(crate) fn lacks_witnesses(&self, member: &Member) -> bool {
        let seats = &member.report.witnesses;
        !seats.is_empty() && seats.iter().filter(|id| self.has_failed(id)).count() * 2 >= seats.len()
    }

    /// Whether a line is known to have no slots.
    pub(crate) fn is_vacant(&self, line: &[Member]) -> bool {
        line.iter().all(|it| it.answers() && it.slots() == 0 && !it.primary().is_some_and(|id| self.has_slots(id)))
    }

    /// Each line with the member that the others should replicate: `None` while a node that has its slots may be down. In a new
    /// line that is the first of those whose zone and host have the fewest primaries.
    pub fn leaders(&self) -> Vec<(&[Member], Option<&Member>)> {
        let mut primaries = Vec::from_iter(self.owners());
        let mut leaders = Vec::new();
        for line in &self.lines {
            let leader = match Vec::from_iter(line.iter().filter(|member| member.slots() > 0))[..] {
                [owner] => Some(owner),
                [] if self.is_vacant(line) => {
                    let is_followed = |it: &Member| line.iter().any(|other| other.primary() == it.id());
                    let candidates = line.iter().filter(|member| member.is_primary());
                    let best = candidates.min_by_key(|it| (!is_followed(it), it.is_leaving, crowding(it, &primaries)));
                    primaries.extend(best);
                    best
                }
                _ => None,
            };
            leaders.push((line.as_slice(), leader));
        }
        leaders
    }
}

/// How many of these primaries are in a member's zone, and on its host.
pub fn crowding(member: &Member, primaries: &[&Member]) -> (usize, usize) {
    let zone = member.report.info.zone();
    let in_zone = primaries.iter().filter(|it| !zone.is_empty() && it.report.info.zone() == zone).count();
    (in_zone, primaries.iter().filter(|it| it.ip == member.ip).count())
}
