//! Which deployment a view describes. Addresses are used again, so the address of its source does not say.

use std::collections::{BTreeMap, BTreeSet};

use discovery::Address;

/// How a view relates to an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Same,
    /// It lists only some of the known nodes, which may have been reset and reused.
    Doubtful,
    Foreign,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Identity {
    /// A standalone server, or a cluster in which no slot is assigned.
    #[default]
    None,
    /// The IDs of all nodes, and of those with slots.
    Cluster { nodes: BTreeSet<String>, owners: BTreeSet<String> },
    /// The run IDs of Sentinels and servers. A restart changes a server's, so the servers' addresses count too.
    Group { run_ids: BTreeSet<String>, servers: Vec<Address>, primary: Address },
}

impl Identity {
    pub fn relation(&self, later: &Identity) -> Relation {
        match (self, later) {
            (Identity::None, _) => Relation::Same,
            (Identity::Cluster { nodes, owners }, Identity::Cluster { nodes: listed, owners: serving }) => {
                let lists_most = |known: &BTreeSet<String>| known.intersection(listed).count() * 2 > known.len();
                // A reset node keeps its ID, so more evidence is needed if only new nodes have slots.
                let known_node_serves = !nodes.is_disjoint(serving);
                match (known_node_serves, lists_most(owners), lists_most(nodes)) {
                    (true, true, _) | (true, _, true) | (_, true, true) => Relation::Same,
                    (false, _, false) if owners.is_disjoint(listed) => Relation::Foreign,
                    _ => Relation::Doubtful,
                }
            }
            (Identity::Group { run_ids, servers, .. }, Identity::Group { run_ids: listed, primary, .. })
                if !run_ids.is_disjoint(listed) || servers.contains(primary) =>
            {
                Relation::Same
            }
            _ => Relation::Foreign,
        }
    }
}

/// What the seeds have said at the start, before a deployment is chosen.
#[derive(Default)]
pub struct Votes(BTreeMap<Address, Identity>);

impl Votes {
    /// A seed that cannot be asked abstains with [`Identity::None`].
    pub fn record(&mut self, seed: &Address, identity: Identity) {
        self.0.insert(seed.clone(), identity);
    }

    /// Whether most seeds describe this deployment. Once all have been asked a plurality is enough, and then their order.
    pub fn elects(&self, identity: &Identity, seeds: &[Address]) -> bool {
        let cast = || seeds.iter().filter_map(|seed| self.0.get(seed)).filter(|vote| **vote != Identity::None);
        let support = |identity: &Identity| cast().filter(|vote| vote.relation(identity) == Relation::Same).count();
        let leader = cast().rev().max_by_key(|vote| support(vote));
        support(identity) * 2 > seeds.len()
            || (seeds.iter().all(|seed| self.0.contains_key(seed))
                && leader.is_none_or(|leader| leader.relation(identity) == Relation::Same))
    }
}
