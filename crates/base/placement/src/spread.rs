//! The planned failovers that leave no zone, or else no host, with half of a cluster's primaries.
//!
//! Choosing a primary for each shard is a bipartite matching of shards to failure domains, each with room for less than half of
//! the primaries. A breadth-first search finds the shortest chain of failovers from a crowded domain to one with room, and the
//! chain is executed from its end, so no intermediate layout crowds another domain.
//!
//! A failover is planned only if the whole plan ends with every domain below half. A layout that cannot be repaired is left
//! alone, so the planner cannot flap.

use std::collections::BTreeMap;

use crate::layout::{Domain, Layout, Place, Replica, Voters};

/// Promote this replica of this shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failover {
    pub shard: usize,
    pub replica: usize,
}

type Level = for<'a> fn(Place<'a>) -> Domain<'a>;

/// A node without a zone is still lost with its host.
fn zone_of(place: Place<'_>) -> Domain<'_> {
    if place.zone.is_empty() { host_of(place) } else { Domain::Zone(place.zone) }
}

fn host_of(place: Place<'_>) -> Domain<'_> {
    Domain::Host(place.host)
}

impl Layout<'_> {
    /// The failovers, in order, after which a majority of the primaries survives any zone, or else any host. Empty if it already
    /// does, or if failovers cannot achieve it.
    pub fn spread_primaries(&self) -> Vec<Failover> {
        if self.voters != Voters::Primaries {
            return Vec::new();
        }
        [zone_of as Level, host_of].into_iter().find_map(|level| self.clone().spread_over(level)).unwrap_or_default()
    }

    /// Models a planned failover: the former primary takes the replica's index.
    pub fn apply(&mut self, failover: Failover) {
        let shard = &mut self.shards[failover.shard];
        let former = Replica { place: shard.primary, can_take_over: true };
        shard.primary = std::mem::replace(&mut shard.replicas[failover.replica], former).place;
    }

    fn spread_over(mut self, level: Level) -> Option<Vec<Failover>> {
        let limit = self.shards.len().saturating_sub(1) / 2;
        let mut plan = Vec::new();
        loop {
            let mut counts = BTreeMap::new();
            self.shards.iter().for_each(|shard| *counts.entry(level(shard.primary)).or_insert(0) += 1);
            let Some(crowded) = counts.iter().find(|(_, count)| **count > limit).map(|(domain, _)| *domain) else {
                return Some(plan);
            };
            let has_room = |domain: Domain| counts.get(&domain).copied().unwrap_or(0) < limit;
            for failover in self.chain(level, crowded, has_room)? {
                self.apply(failover);
                plan.push(failover);
            }
        }
    }

    /// The shortest chain that takes one primary out of `crowded`, last link first.
    fn chain(&self, level: Level, crowded: Domain, has_room: impl Fn(Domain) -> bool) -> Option<Vec<Failover>> {
        let mut reached = vec![(crowded, Vec::new())];
        let mut next = 0;
        while let Some((domain, chain)) = reached.get(next).cloned() {
            next += 1;
            for (shard, members) in self.shards.iter().enumerate().filter(|(_, it)| level(it.primary) == domain) {
                for (replica, candidate) in members.replicas.iter().enumerate().filter(|(_, it)| it.can_take_over) {
                    let target = level(candidate.place);
                    if reached.iter().all(|(known, _)| *known != target) {
                        let longer = [&[Failover { shard, replica }], chain.as_slice()].concat();
                        if has_room(target) {
                            return Some(longer);
                        }
                        reached.push((target, longer));
                    }
                }
            }
        }
        None
    }
}
