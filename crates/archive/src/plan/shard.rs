//! Chooses the base and the logs that restore one shard.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::catalog::{Chain, Link, Shard};
use crate::format::Layout;

/// What to restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Point {
    /// The newest time that the archive covers.
    Latest,
    /// The writes before this time.
    Time(i64),
    /// The atomic operations that end at or before this replication offset.
    Offset(u64),
}

/// The restore of one shard.
#[derive(Debug)]
pub struct ShardPlan<'a> {
    /// Its directory in the archive.
    pub name: &'a str,
    /// In a cluster, its layout at that time.
    pub layout: Option<Layout>,
    /// In a cluster it is after the plan's time if a move of keys or slots requires that.
    pub point: Point,
    pub(super) chain: Chain<'a>,
    pub(super) links: Vec<Link<'a>>,
}

/// The chains of one shard that a restore may use.
pub(super) struct Candidates<'a> {
    pub name: &'a str,
    pub shard: &'a Shard,
    pub chains: Vec<Chain<'a>>,
}

impl<'a> Candidates<'a> {
    /// Whether different primaries have written different bytes before this offset.
    pub fn is_ambiguous(&self, offset: u64) -> bool {
        let chains = self.chains.iter().filter(|it| (it.base.1.offset..=it.to).contains(&offset));
        let writer = |id| self.shard.lineage(id).into_iter().find(|(_, end)| *end >= offset).map(|(it, _)| it.id());
        chains.map(|chain| writer(chain.id)).collect::<BTreeSet<_>>().len() > 1
    }

    pub fn plan(&self, point: Point) -> Option<ShardPlan<'a>> {
        let chains = self.chains.iter();
        let chain = match point {
            Point::Latest => None,
            Point::Time(time) => chains
                .filter(|it| it.ranges().iter().any(|(first, last)| (*first..=*last).contains(&time)))
                .max_by_key(|it| {
                    // The primary of that time, or else its first successor.
                    let began = it.history.origin.began;
                    (began < time, Reverse(began.abs_diff(time)), it.base.1.time)
                }),
            Point::Offset(offset) => chains
                .filter(|it| (it.base.1.offset..=it.to).contains(&offset))
                .max_by_key(|it| (it.history.origin.began, it.base.1.time)),
        }?;
        let mut links = self.shard.links(chain.id, chain.base.1.offset);
        let last = links.iter().position(|link| match point {
            Point::Time(time) => std::ptr::eq(link.history, chain.history) && link.log.until >= time,
            Point::Offset(offset) => link.to >= offset,
            Point::Latest => false,
        })?;
        links.truncate(last + 1);
        Some(ShardPlan { name: self.name, layout: None, point, chain: chain.clone(), links })
    }
}

impl ShardPlan<'_> {
    /// If a replica had been promoted, but its archive ends before the restored time: that end.
    pub fn outlived(&self) -> Option<i64> {
        let Point::Time(time) = self.point else { return None };
        self.chain.replaced.iter().map(|(_, ended)| *ended).filter(|ended| *ended < time).max()
    }

    /// If the data come from a start of a server, and not from the history before it: the last time of that history.
    pub fn before_restart(&self, shard: &Shard) -> Option<i64> {
        let lineage = shard.lineage(self.chain.id);
        let began = lineage.first()?.0.origin.began;
        let others = shard.chains().into_iter().filter(|chain| lineage.iter().all(|(it, _)| it.id() != chain.id));
        others.flat_map(|chain| chain.ranges()).map(|(_, last)| last).filter(|last| *last <= began).max()
    }
}
