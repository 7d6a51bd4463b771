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
    /// Until when the manual lets the spreading wait, if the faults ended at `healed_at`.
    pub(super) fn hold_end(&self, healed_at: Micros) -> Micros {
        let quiet = (2 * self.template.config.cluster.node_timeout).max(5000) * 1000;
        let ordered_at = self.cluster.as_ref().and_then(|watch| watch.bench.borrow().failover_at);
        let after_order = ordered_at.map_or(0, |at| at + (10 * quiet).max(60_000_000));
        // A node that has failed twice is not promoted for a time that grows fourfold. It then asks again within four quiet periods.
        let failures = self.processes[..self.servers].iter().map(|it| it.life.saturating_sub(1)).max().unwrap_or(0);
        let backoff = if failures < 2 { 0 } else { (4u64.pow(failures.min(5) - 1) + 4) * quiet };
        after_order.max(healed_at + backoff)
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
