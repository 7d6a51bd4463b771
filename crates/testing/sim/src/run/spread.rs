//! The outcome of `cluster-spread-primaries`, judged without its planner.

use std::collections::BTreeMap;

use super::World;
use super::cluster::view_of;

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
    /// Names a zone that has half of the primaries, although failovers could leave none that has.
    pub(super) fn crowded_zone(&self) -> Option<String> {
        if !self.template.config.cluster.spread_primaries {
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
