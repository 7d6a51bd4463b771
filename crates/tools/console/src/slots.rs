//! Who serves which slot, put together from what all nodes say of themselves.
//!
//! A node that answers speaks for itself; for one that does not, the others do. Where two claim a slot, the higher epoch wins, as
//! among the nodes. So moves and failovers show in the moment in which they happen, not when gossip has spread.

use std::collections::{BTreeMap, BTreeSet};

use cluster_admin::{NodeId, Slot};

use crate::node::Node;

const NOBODY: u16 = u16::MAX;

/// How long a slot that nobody claims is left with its last owner.
const GRACE: u64 = 5000;

/// The owners of all slots at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slots {
    /// A name for the cluster, which lasts while one of its nodes does, and the IDs of those nodes.
    pub cluster: String,
    members: BTreeSet<NodeId>,
    /// Places of those that have slots.
    pub names: Vec<String>,
    /// Indexes into `names`; empty where there is no cluster.
    owners: Vec<u16>,
    /// Slots that are on their way, and between whom.
    pub moving: Vec<(u16, String, String)>,
    /// Slots that nobody claims, and since when.
    missing: BTreeMap<usize, u64>,
}

/// Slots that have changed hands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moved {
    /// Empty for slots that nobody served.
    pub from: String,
    pub to: String,
    pub count: usize,
}

impl Slots {
    /// The slots of one cluster: that of the `given` node, or else the same as in `old`. A node of another one may have taken over an
    /// address. `place` finds the node with an address.
    pub fn read(
        nodes: &BTreeMap<String, Node>,
        given: &str,
        old: &Slots,
        place: impl Fn(&cluster_admin::Node) -> String,
    ) -> Slots {
        let knows_slots = |node: &&Node| node.is_up() && node.server.nodes.iter().any(|it| !it.slots.is_empty());
        let anchor = nodes.values().filter(knows_slots).min_by_key(|node| (node.place != given, !old.has_node(node)));
        let members = BTreeSet::from_iter(anchor.iter().flat_map(|node| &node.server.nodes).map(|it| it.id.clone()));
        let new_name = members.first().filter(|_| members.is_disjoint(&old.members));
        let cluster = new_name.map_or(old.cluster.clone(), NodeId::to_string);
        let is_member = |node: &Node| node.server.myself().is_some_and(|own| members.contains(&own.id));
        let mut claims: Vec<(u64, String, &cluster_admin::Node)> = Vec::new();
        let mut ids = BTreeMap::new();
        let speakers = || nodes.values().filter(|node| node.is_up() && is_member(node));
        for node in speakers() {
            for other in &node.server.nodes {
                let own = if other.has_flag("myself") { node.place.clone() } else { place(other) };
                let speaks_itself = nodes.get(&own).is_some_and(|own| own.is_up() && is_member(own));
                if other.has_flag("myself") || !speaks_itself {
                    ids.insert(other.id.as_str(), own.clone());
                    if !other.slots.is_empty() {
                        claims.push((other.config_epoch, own, other));
                    }
                }
            }
        }
        if claims.is_empty() {
            return Slots::default();
        }
        claims.sort_by(|one, other| (one.0, &one.1).cmp(&(other.0, &other.1)));
        let mut slots = Slots { owners: vec![NOBODY; Slot::COUNT], ..Slots::default() };
        for (_, own, claim) in &claims {
            let index = slots.index(own);
            for (first, last) in claim.slots.ranges() {
                slots.owners[first.index()..=last.index()].fill(index);
            }
        }
        // Replicas tell of their primary's moves as if they were their own.
        for node in speakers().filter(|node| node.is_primary()) {
            let Some(own) = node.server.myself() else { continue };
            let target = |id: &NodeId| ids.get(id.as_str()).cloned().unwrap_or_default();
            let moving = |(slot, to): &(Slot, _)| (slot.index() as u16, node.place.clone(), target(to));
            slots.moving.extend(own.migrating.iter().map(moving));
        }
        Slots { cluster, members, ..slots }
    }

    pub fn has_node(&self, node: &Node) -> bool {
        node.server.myself().is_some_and(|own| self.members.contains(&own.id))
    }

    /// Nodes are asked one after the other, so between two answers a slot that moves may seem to be nowhere. It stays where it was
    /// until that has lasted.
    pub fn bridge(&mut self, old: &Slots, now: u64) {
        for slot in 0..self.owners.len() {
            if self.owners[slot] != NOBODY {
                continue;
            }
            let since = *self.missing.entry(slot).or_insert(old.missing.get(&slot).copied().unwrap_or(now));
            let owner = Slot::at(slot).and_then(|slot| old.owner(slot)).filter(|_| now.saturating_sub(since) < GRACE);
            if let Some(owner) = owner {
                self.owners[slot] = self.index(owner);
            }
        }
    }

    /// The same after some have gone to others.
    pub fn with(&self, owners: &[(Slot, String)]) -> Slots {
        let mut slots = Slots { names: self.names.clone(), owners: self.owners.clone(), ..Slots::default() };
        for (slot, owner) in owners {
            let index = slots.index(owner);
            if let Some(own) = slots.owners.get_mut(slot.index()) {
                *own = index;
            }
        }
        slots
    }

    /// The number of a name, which may be new.
    fn index(&mut self, name: &str) -> u16 {
        let index = self.names.iter().position(|own| own == name).unwrap_or_else(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        });
        index as u16
    }

    pub fn is_cluster(&self) -> bool {
        !self.owners.is_empty()
    }

    pub fn owner(&self, slot: Slot) -> Option<&str> {
        let index = *self.owners.get(slot.index())?;
        self.names.get(usize::from(index)).map(String::as_str)
    }

    pub fn count(&self, place: &str) -> usize {
        let index = self.names.iter().position(|name| name == place);
        index.map_or(0, |index| self.owners.iter().filter(|owner| usize::from(**owner) == index).count())
    }

    /// First slot, last slot and owner of each stretch, in ascending order.
    pub fn stretches(&self) -> Vec<(usize, usize, Option<&str>)> {
        let mut found: Vec<(usize, usize, u16)> = Vec::new();
        for (slot, owner) in self.owners.iter().enumerate() {
            match found.last_mut() {
                Some((_, last, own)) if own == owner => *last = slot,
                _ => found.push((slot, slot, *owner)),
            }
        }
        let name = |owner: u16| self.names.get(usize::from(owner)).map(String::as_str);
        found.into_iter().map(|(first, last, owner)| (first, last, name(owner))).collect()
    }

    /// What has changed hands since `old`.
    pub fn moved_since(&self, old: &Slots) -> Vec<Moved> {
        if !self.is_cluster() || !old.is_cluster() {
            return Vec::new();
        }
        let mut counts = BTreeMap::new();
        for slot in Slot::all() {
            let (from, to) = (old.owner(slot).unwrap_or_default(), self.owner(slot).unwrap_or_default());
            if from != to {
                *counts.entry((from, to)).or_insert(0) += 1;
            }
        }
        let moved = |((from, to), count): ((&str, &str), usize)| Moved { from: from.into(), to: to.into(), count };
        counts.into_iter().map(moved).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::{Role, State};
    use client::Address;

    fn node(port: u16, lines: &[&str]) -> (String, Node) {
        let mut node = Node::new(Address::tcp("h", port), 0);
        (node.state, node.role) = (State::Up, Role::Primary);
        node.server.nodes = lines.iter().filter_map(|line| cluster_admin::Node::parse(line)).collect();
        (node.place.clone(), node)
    }

    fn read(nodes: &BTreeMap<String, Node>) -> Slots {
        Slots::read(nodes, "", &Slots::default(), cluster_admin::Node::address)
    }

    #[test]
    fn who_answers_speaks_for_itself_and_others_for_the_dead() {
        let mut nodes = BTreeMap::from([
            node(
                1,
                &["a :0@0 myself,master - 0 0 1 connected 0-99 [99->-b]", "b h:2@0 master - 0 0 2 connected 100-16383"],
            ),
            node(2, &["b h:2@0 myself,master - 0 0 3 connected 50-16383", "a h:1@0 master - 0 0 1 connected 0-99"]),
        ]);
        let before = read(&nodes);
        assert_eq!(before.stretches(), vec![(0, 49, Some("h:1")), (50, 16383, Some("h:2"))]);
        assert_eq!((before.moving.clone(), before.count("h:1")), (vec![(99, "h:1".to_owned(), "h:2".to_owned())], 50));
        nodes.get_mut("h:2").unwrap().state = State::New;
        let after = read(&nodes);
        assert_eq!(after.count("h:1"), 100);
        assert_eq!(after.moved_since(&before), vec![Moved { from: "h:2".into(), to: "h:1".into(), count: 50 }]);
        assert_eq!(after.moved_since(&Slots::default()), vec![]);
        let moved = after.with(&[(Slot::at(99).unwrap(), "h:3".to_owned())]);
        assert_eq!((moved.count("h:1"), moved.count("h:3"), after.count("h:3")), (99, 1, 0));
        let unassigned = |slots: &Slots| Slot::all().filter(|slot| slots.owner(*slot).is_none()).count();
        assert_eq!((unassigned(&after), read(&BTreeMap::new()).is_cluster()), (0, false));
        // A slot on its way is between two answers nobody's, which is no event until it lasts.
        nodes.remove("h:2");
        nodes.get_mut("h:1").unwrap().server.nodes.truncate(1);
        let mut old = after;
        for (now, uncovered) in [(0, 0), (GRACE - 1, 0), (GRACE, 16284)] {
            let mut slots = read(&nodes);
            slots.bridge(&old, now);
            assert_eq!(unassigned(&slots), uncovered, "{now}");
            old = slots;
        }
    }
}
