//! The probes of all nodes, and the topology that results from a source's view and their findings.

use std::collections::BTreeMap;

use discovery::Address;

use super::compare::Subject;
use super::connections::{ConnId, Connections};
use super::probe::{Probe, Reading};
use crate::topology::{Endpoint, Topology};

/// Nodes are read at different times, so a difference is reported only after all have been read again.
const CONFIRM_MS: u64 = 2500;

#[derive(Default)]
pub struct Probes {
    /// In the order of the view's nodes.
    all: Vec<Probe>,
    /// The current difference, and when it was first seen.
    difference: Option<(String, u64)>,
    reported: Option<String>,
}

impl Probes {
    /// Probes the nodes of this view, and no others.
    pub fn follow(&mut self, view: &Topology, connections: &mut Connections) {
        let mut old: BTreeMap<Endpoint, Vec<Probe>> = BTreeMap::new();
        self.all.drain(..).for_each(|probe| old.entry(probe.node.endpoint).or_default().push(probe));
        for node in &view.nodes {
            let mut probe = old.get_mut(&node.endpoint).and_then(Vec::pop).unwrap_or_else(|| Probe::new(node.clone()));
            probe.node = node.clone();
            // Replicas get their functions from their primary.
            let applies = |subject: &Subject| {
                view.nodes.len() > 1 && (*subject != Subject::Functions || (view.is_cluster() && !node.is_replica))
            };
            probe.subjects = Subject::ALL.into_iter().filter(applies).collect();
            self.all.push(probe);
        }
        old.values().flatten().filter_map(Probe::connection).for_each(|id| connections.close(id));
    }

    pub fn deadline(&self) -> u64 {
        self.all.iter().map(|probe| probe.due_at).min().unwrap_or(u64::MAX)
    }

    /// Returns whether a finding may have changed.
    pub fn tick(&mut self, connections: &mut Connections, now: u64) -> bool {
        let due = self.all.iter_mut().filter(|probe| now >= probe.due_at);
        due.fold(false, |has_changed, probe| has_changed | probe.tick(connections, now))
    }

    pub fn with_connection(&mut self, id: ConnId) -> Option<&mut Probe> {
        self.all.iter_mut().find(|probe| probe.connection() == Some(id))
    }

    pub fn name_moved(&mut self, address: &Address) {
        self.all.iter_mut().for_each(|probe| probe.name_moved(address));
    }

    /// The view that was last followed, with the findings.
    pub fn apply(&mut self, view: &Topology, now: u64) -> Topology {
        let mut topology = view.clone();
        topology.nodes = self.all.iter().map(Probe::observed).collect();
        for shard in &mut topology.shards {
            // Sentinels report the state of a replica's link. A cluster does not.
            shard.replicas.retain(|&node| {
                topology.nodes[node].is_healthy() && (!view.is_cluster() || self.all[node].has_synced())
            });
        }
        let is_forbidden =
            |subject: &Subject| self.all.iter().any(|probe| probe.reading(*subject) == Some(&Reading::Forbidden));
        topology.uncompared = Subject::ALL.into_iter().filter(is_forbidden).map(Subject::name).collect();
        topology.uncompared.extend(self.all.iter().any(Probe::is_info_forbidden).then_some("states"));
        self.compare(now);
        topology.difference = self.reported.clone();
        topology
    }

    fn compare(&mut self, now: u64) {
        let found = Subject::ALL.into_iter().find_map(|subject| {
            subject.difference(self.all.iter().filter_map(|probe| match probe.reading(subject)? {
                Reading::Known(digests) => Some((&probe.node.address, digests)),
                _ => None,
            }))
        });
        match (found, &self.difference) {
            (None, _) => (self.difference, self.reported) = (None, None),
            (Some(found), Some((known, since))) if found == *known => {
                if now >= since + CONFIRM_MS {
                    self.reported = Some(found);
                }
            }
            (Some(found), _) => {
                self.difference = Some((found, now));
                self.all.iter_mut().for_each(Probe::compare_soon);
            }
        }
    }
}
