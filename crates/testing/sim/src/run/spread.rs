//! The outcome of `cluster-spread-primaries`, judged without its planner.

use std::collections::BTreeMap;

use super::World;
use super::cluster::view_of;
use crate::world::Micros;

/// Whether one zone can be chosen for each shard so that no zone gets more primaries than its `room`.
fn fits(shards: &[Vec<usize>], room: &[usize]) -> bool {
    let Some((zones, rest)) = shards.split_first() else { return true };
    zones.iter().filter(|zone| room[**zone] > 0).any(|zone| {
        let mut room = room.to_vec();
        room[*zone] -= 1;
        fits(rest, &room)
    })
}

impl World<'_> {
    /// Until when an operator's last `CLUSTER FAILOVER` stops the spreading: 20 node timeouts, and at least a minute.
    pub(super) fn hold_end(&self) -> Micros {
        let ordered_at = self.cluster.as_ref().and_then(|watch| watch.bench.borrow().failover_at);
        ordered_at.map_or(0, |at| at + (20 * self.template.config.cluster.node_timeout).max(60_000) * 1000)
    }

    /// Names a zone that has half of the primaries, although failovers could leave none that has.
    pub(super) fn crowded_zone(&self) -> Option<String> {
        if self.cluster.is_none() || !self.template.config.cluster.spread_primaries {
            return None;
        }
        let (mut shards, mut primaries) = (BTreeMap::<_, Vec<usize>>::new(), vec![0; self.scenario.zones]);
        for process in &self.processes[..self.servers] {
            let (view, zone) = (view_of(process.server()?)?, process.pid.index() % self.scenario.zones);
            shards.entry(view.me().shard).or_default().push(zone);
            primaries[zone] += usize::from(view.me().is_primary);
        }
        let limit = (shards.len() - 1) / 2;
        let zone = primaries.iter().position(|count| *count > limit)?;
        fits(&Vec::from_iter(shards.into_values()), &vec![limit; self.scenario.zones])
            .then(|| format!("zone {zone} has {} primaries", primaries[zone]))
    }
}
