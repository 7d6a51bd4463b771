//! The planned failovers that leave no zone, or else no host, with half of a cluster's primaries.
//!
//! Choosing a primary for each shard is a matching of shards to failure domains, each with room for less than half of the
//! primaries. A breadth-first search starts at a crowded domain and looks for a failover that leaves it. If the target's zone or
//! host is full, the search goes on with the failovers that would make room there.
//!
//! 1. A failover is planned only if the whole plan reaches its [goal](GOALS). A layout that cannot be repaired is left alone.
//! 2. Each step depends only on the layout before it. Planning again after a step therefore gives the rest of the plan, or one
//!    with a better goal, and the planner cannot flap.
//! 3. No step crowds a host. A step crowds a zone only if that is the price of surviving any host: of two zones, one always has
//!    half of the primaries.
//!
//! The search finds the best goal that is reachable if the nodes of each host name the same zone.
//!
//! A step takes time linear in the number of nodes. A plan has about one step for each primary above the limit.

use std::collections::BTreeMap;

use crate::layout::{Domain, Layout, Replica, Voters};

/// Promote this replica of this shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failover {
    pub shard: usize,
    pub replica: usize,
}

/// What a plan does about the domains of one kind.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// None is crowded in the end.
    Repair,
    /// None becomes crowded.
    Preserve,
    Ignore,
}

#[derive(Clone, Copy)]
struct Goal {
    zones: Rule,
    hosts: Rule,
}

/// Best first. The last one serves nodes that share a host, or its address, although their zones differ.
const GOALS: [Goal; 4] = [
    Goal { zones: Rule::Repair, hosts: Rule::Repair },
    Goal { zones: Rule::Preserve, hosts: Rule::Repair },
    Goal { zones: Rule::Ignore, hosts: Rule::Repair },
    Goal { zones: Rule::Repair, hosts: Rule::Preserve },
];

impl Layout<'_> {
    /// The failovers, in order, after which a majority of the primaries survives any zone, or else any host. Empty if it already
    /// does, or if failovers cannot achieve it.
    pub fn spread_primaries(&self) -> Vec<Failover> {
        // With one or two shards, the loss of any primary leaves no majority.
        if self.voters != Voters::Primaries || self.shards.len() < 3 {
            return Vec::new();
        }
        GOALS.into_iter().find_map(|goal| Search::new(self.clone(), goal).plan()).unwrap_or_default()
    }

    /// Models a planned failover: the former primary takes the replica's index.
    pub fn apply(&mut self, failover: Failover) {
        let shard = &mut self.shards[failover.shard];
        let former = Replica { place: shard.primary, can_take_over: true };
        shard.primary = std::mem::replace(&mut shard.replicas[failover.replica], former).place;
    }
}

struct Search<'a> {
    layout: Layout<'a>,
    goal: Goal,
    /// The number of primaries in each domain.
    counts: BTreeMap<Domain<'a>, usize>,
    /// A domain with more primaries than this is crowded: the rest are no majority.
    limit: usize,
}

impl<'a> Search<'a> {
    fn new(layout: Layout<'a>, goal: Goal) -> Search<'a> {
        let mut counts = BTreeMap::new();
        for domain in layout.shards.iter().flat_map(|shard| shard.primary.domains()) {
            *counts.entry(domain).or_default() += 1;
        }
        Search { limit: (layout.shards.len() - 1) / 2, layout, goal, counts }
    }

    fn plan(mut self) -> Option<Vec<Failover>> {
        let mut plan = Vec::new();
        // A search that makes room in a zone and in a host by turns can go in circles.
        while plan.len() <= 2 * self.layout.shards.len() {
            let is_crowded = |domain: &Domain, count: usize| count > self.limit && self.rule(*domain) == Rule::Repair;
            let Some((&crowded, _)) = self.counts.iter().find(|(domain, count)| is_crowded(domain, **count)) else {
                return Some(plan);
            };
            let failover = self.relieve(crowded)?;
            let shard = &self.layout.shards[failover.shard];
            shard.primary.domains().for_each(|domain| *self.counts.entry(domain).or_default() -= 1);
            let target = shard.replicas[failover.replica].place;
            target.domains().for_each(|domain| *self.counts.entry(domain).or_default() += 1);
            self.layout.apply(failover);
            plan.push(failover);
        }
        None
    }

    /// A failover that leaves `crowded`, or else the nearest one that makes room for such a failover.
    fn relieve(&self, crowded: Domain<'a>) -> Option<Failover> {
        let mut queue = vec![crowded];
        let mut next = 0;
        while let Some(&source) = queue.get(next) {
            next += 1;
            for (shard, members) in self.layout.shards.iter().enumerate().filter(|(_, it)| source.contains(it.primary))
            {
                let leaves = |it: &Replica| it.can_take_over && !source.contains(it.place);
                for (replica, target) in members.replicas.iter().enumerate().filter(|(_, it)| leaves(it)) {
                    match target
                        .place
                        .domains()
                        .find(|domain| !domain.contains(members.primary) && self.is_full(*domain))
                    {
                        None => return Some(Failover { shard, replica }),
                        Some(full) if !queue.contains(&full) => queue.push(full),
                        Some(_) => {}
                    }
                }
            }
        }
        None
    }

    fn is_full(&self, domain: Domain<'a>) -> bool {
        let count = self.counts.get(&domain).copied().unwrap_or(0);
        match self.rule(domain) {
            Rule::Repair => count >= self.limit,
            Rule::Preserve => count == self.limit,
            Rule::Ignore => false,
        }
    }

    fn rule(&self, domain: Domain) -> Rule {
        match domain {
            Domain::Zone(_) => self.goal.zones,
            Domain::Host(_) => self.goal.hosts,
        }
    }
}
