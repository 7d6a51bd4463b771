//! How the old server's memory would be spread over the shards.

use std::collections::BTreeMap;

use cluster_admin::capacity::Memory;
use cluster_admin::load::{Leveling, Loads};
use cluster_admin::{Node, NodeId, Picture, Slot, Weights};
use inspect::picture::Server;
use inspect::text::{bytes, shown_bytes};

use crate::error::Result;
use crate::finding::Finding;
use crate::link::Link;
use crate::scan_compare;

/// A slot with fewer bytes is no problem for any shard.
const SMALL: u64 = 1 << 20;

const EVEN: Weights = Weights { named: Vec::new(), use_empty: true, threshold: cluster_admin::load::THRESHOLD };

/// The expected bytes of each shard, by the planner that `finish` uses.
pub fn estimate(link: &mut Link, server: &Server, shards: usize, findings: &mut Vec<Finding>) -> Result<Vec<u64>> {
    // The bytes of each slot, and its largest key.
    let mut slots: BTreeMap<Slot, (u64, (u64, Vec<u8>))> = BTreeMap::new();
    let mut measured = 0;
    let keys = scan_compare::walk(link, |link, _, keys| {
        let commands: Vec<_> = keys.iter().map(|key| vec![&b"MEMORY"[..], b"USAGE", key]).collect();
        for (key, size) in keys.iter().zip(link.pipeline(&commands)?) {
            let size = size.as_int().map_or(1, i64::unsigned_abs);
            let (sum, largest) = slots.entry(Slot::of(key)).or_default();
            *sum = sum.saturating_add(size);
            *largest = std::mem::take(largest).max((size, key.clone()));
            measured += 1;
        }
        Ok(())
    })?;
    let mut loads = Loads::default();
    loads.extend(slots.iter().map(|(slot, (sum, _))| (*slot, *sum)));
    let node = |at: usize| {
        Node::parse(&format!("{at} h:1@2 master - 0 0 1 connected{}", if at == 0 { " 0-16383" } else { "" }))
    };
    let leveling = Leveling::of(&Picture::new((0..shards).filter_map(node).collect()), &EVEN, &loads);

    let data = Memory::of(&server.info).data;
    let scaled = |load: u64| (load as f64 / loads.total().max(1) as f64 * data as f64) as u64;
    let received = |id: NodeId| {
        leveling.transfers.iter().filter(|it| it.to == id).map(|it| loads.sum(it.slots.clone())).sum::<u64>()
    };
    let mut sizes: Vec<u64> = Vec::from_fn(shards, |at| received(NodeId::new(&at.to_string())));
    sizes[0] = loads.total().saturating_sub(sizes.iter().sum());
    let sizes: Vec<u64> = sizes.into_iter().map(scaled).collect();
    let shown: Vec<String> = sizes.iter().map(|size| bytes(*size as i64)).collect();
    findings
        .push(Finding::ok(format!("expected data per shard, from {measured} of {keys} keys: {}", shown.join(", "))));
    let hot = leveling.hot.iter().filter_map(|slot| slots.get_key_value(slot));
    for (slot, (sum, (_, key))) in hot.filter(|(_, (sum, _))| *sum > SMALL) {
        findings.push(Finding::warning(
            format!("slot {slot}, with the key {}, holds about {}", shown_bytes(key), bytes(scaled(*sum) as i64)),
            "that is more than a shard's share, and neither a key nor a hash tag can be spread",
            "if that shard would be too large, use several hash tags or smaller keys",
        ));
    }
    Ok(sizes)
}
