//! What the loss of one failure domain costs.

use crate::layout::{Domain, Layout, Place, Shard, Voters};

/// Why a deployment would stop serving without `domain`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss<'a> {
    pub domain: Domain<'a>,
    /// The voters that would remain and the number that a failover needs, if too few remain.
    pub missing_majority: Option<(usize, usize)>,
    /// The shards whose primary is in the domain, and that have no replica outside it that can take over.
    pub shards: Vec<usize>,
}

impl<'a> Layout<'a> {
    /// Every zone and host that the deployment would not survive, zones first.
    pub fn losses(&self) -> Vec<Loss<'a>> {
        self.domains().into_iter().filter_map(|domain| self.without(domain)).collect()
    }

    /// `None` if every shard would have a primary again after the loss of `domain`.
    pub fn without(&self, domain: Domain<'a>) -> Option<Loss<'a>> {
        let affected = || self.shards.iter().enumerate().filter(|(_, shard)| domain.contains(shard.primary));
        if !matches!(self.voters, Voters::Nodes { .. }) {
            affected().next()?;
        }
        let outside = |places: &[Place]| places.iter().filter(|place| !domain.contains(**place)).count();
        let has_successor =
            |shard: &Shard| shard.replicas.iter().any(|it| it.can_take_over && !domain.contains(it.place));
        let shards: Vec<_> = affected().filter(|(_, shard)| !has_successor(shard)).map(|(index, _)| index).collect();
        let votes = match &self.voters {
            Voters::Primaries => Some((self.shards.len() - affected().count(), self.shards.len() / 2 + 1)),
            Voters::Nodes { places, all } => Some((outside(places), all / 2 + 1)),
            Voters::Sentinels { places, quorum } => Some((outside(places), (places.len() / 2 + 1).max(*quorum))),
            Voters::None => None,
        };
        let missing_majority = votes.filter(|(remaining, needed)| remaining < needed);
        (missing_majority.is_some() || !shards.is_empty()).then_some(Loss { domain, missing_majority, shards })
    }
}
