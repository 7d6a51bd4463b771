//! Whether the targets of a plan have the memory for its keys. A full target would evict keys or refuse writes.

use std::collections::BTreeMap;

use discovery::Fields;

use crate::{NodeId, Transfer};

/// The share of `maxmemory` that a plan may fill, in percent.
pub const FULL: u64 = 90;
/// The share at which a transfer stops, because the target is about to evict keys.
pub const BRIM: u64 = 97;

/// A node's memory, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// Keys, values and their tables: what moves with the slots.
    pub data: u64,
    /// What counts against the limit.
    pub used: u64,
    /// `maxmemory`; 0 for none.
    pub limit: u64,
    /// How much larger `data` would be with all values plain. Values can stay compressed after compression is turned off.
    pub saved: u64,
    /// `value-compression`.
    pub compresses: bool,
}

/// A target that would be too full.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overflow {
    pub node: NodeId,
    pub needed: u64,
    pub limit: u64,
}

impl Memory {
    /// From `INFO memory` of Rubellite, Valkey or Redis.
    pub fn of(info: &Fields) -> Memory {
        let field_or_rest = |name: &str, others: &[&str]| match info.get(name) {
            Some(_) => info.number(name),
            None => others.iter().fold(info.number("used_memory"), |rest, it| rest.saturating_sub(info.number(it))),
        };
        // `used_memory_dataset` would leave out the tables.
        let not_data = [
            "used_memory_startup",
            "used_memory_scripts",
            "mem_clients_normal",
            "mem_total_replication_buffers",
            "mem_cluster_links",
            "mem_aof_buffer",
        ];
        Memory {
            data: field_or_rest("mem_keyspace", &not_data),
            used: field_or_rest("mem_counted_for_evict", &["mem_not_counted_for_evict"]),
            limit: info.number("maxmemory"),
            saved: info.number("compression_saved_bytes"),
            compresses: info.is("value_compression", "yes"),
        }
    }

    /// The bytes by which this node's data grow when `target` receives them, since values travel plain. For a restart, the
    /// target is the node itself. No saving is expected for values that are plain now: they may not compress.
    pub fn growth_on(self, target: Memory) -> u64 {
        if target.compresses { 0 } else { self.saved }
    }

    /// What `bytes` of this node's data take on `target`, if they compress as the rest does.
    pub fn size_on(self, target: Memory, bytes: u64) -> u64 {
        let share = bytes as f64 / self.data.max(bytes).max(1) as f64;
        bytes.saturating_add((self.growth_on(target) as f64 * share) as u64)
    }

    /// The memory that `target` needs for a copy of this node, if the data grow there and then exceed `room`.
    pub fn outgrows(self, target: Memory, room: u64) -> Option<u64> {
        Some(self.used.saturating_add(self.growth_on(target))).filter(|needed| *needed > room.max(self.used))
    }

    /// Fails if `bytes` more would fill `node` beyond `percent` of its limit. Empty slots always fit.
    pub fn admit(self, node: &NodeId, bytes: u64, percent: u64) -> Result<(), Overflow> {
        let needed = self.used.saturating_add(bytes);
        match bytes > 0 && self.limit > 0 && needed > self.limit / 100 * percent {
            true => Err(Overflow { node: node.clone(), needed, limit: self.limit }),
            false => Ok(()),
        }
    }
}

/// Fails for the first target that the transfers would fill beyond [`FULL`]. What a target gives away is not deducted, because it
/// may leave last. `bytes` gives the size on the source.
///
/// The shards of a cache are always full, and a new one takes nearly as much. So a target that ends up less full than all of its
/// sources are now may be filled up to [`BRIM`].
pub fn check(
    transfers: &[Transfer],
    memory: impl Fn(&NodeId) -> Memory,
    bytes: impl Fn(&Transfer) -> u64,
) -> Result<(), Overflow> {
    let mut incoming: BTreeMap<&NodeId, (u64, u64)> = BTreeMap::new();
    for transfer in transfers {
        let (sum, percent) = incoming.entry(&transfer.to).or_insert((0, BRIM));
        let source = memory(&transfer.from);
        *sum = sum.saturating_add(source.size_on(memory(&transfer.to), bytes(transfer)));
        *percent = source.used.saturating_mul(100).checked_div(source.limit).unwrap_or(0).clamp(FULL, *percent);
    }
    incoming.into_iter().try_for_each(|(node, (bytes, percent))| memory(node).admit(node, bytes, percent))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::id;

    #[test]
    fn all_transfers_to_a_target_count_together() {
        let transfers = [0, 1].map(|from| Transfer { from: id(from), to: id(2), slots: Vec::new() });
        let check = |used, limit, bytes| check(&transfers, |_| Memory { used, limit, ..Memory::default() }, |_| bytes);
        assert_eq!(check(500, 1000, 200), Ok(()));
        assert_eq!(check(500, 1000, 201), Err(Overflow { node: id(2), needed: 902, limit: 1000 }));
        assert_eq!(check(500, 0, u64::MAX), Ok(()));
        assert_eq!(check(1000, 1000, 0), Ok(()));
    }

    #[test]
    fn a_full_cache_can_get_another_shard() {
        let transfers = [Transfer { from: id(0), to: id(1), slots: Vec::new() }];
        let memory = |source| {
            move |node: &NodeId| Memory {
                used: if *node == id(0) { source } else { 0 },
                limit: 1000,
                ..Memory::default()
            }
        };
        assert_eq!(check(&transfers, memory(1000), |_| 950), Ok(()));
        assert!(check(&transfers, memory(1000), |_| 980).is_err());
        assert!(check(&transfers, memory(940), |_| 950).is_err());
    }

    #[test]
    fn a_target_that_does_not_compress_needs_the_plain_size() {
        let transfers = [Transfer { from: id(0), to: id(1), slots: Vec::new() }];
        let source = Memory { data: 800, saved: 1600, compresses: true, ..Memory::default() };
        let check = |compresses| {
            let target = Memory { limit: 1000, compresses, ..Memory::default() };
            check(&transfers, |node| if *node == id(0) { source } else { target }, |_| 400)
        };
        assert_eq!(check(true), Ok(()));
        assert_eq!(check(false), Err(Overflow { node: id(1), needed: 1200, limit: 1000 }));
    }

    #[test]
    fn valkey_has_other_fields() {
        let valkey =
            "used_memory:900\nused_memory_startup:100\nmem_aof_buffer:50\nmem_not_counted_for_evict:50\nmaxmemory:7";
        assert_eq!(
            Memory::of(&Fields::of_lines(valkey)),
            Memory { data: 750, used: 850, limit: 7, ..Memory::default() }
        );
        let ours = format!("{valkey}\nmem_keyspace:0\nmem_counted_for_evict:3");
        assert_eq!(Memory::of(&Fields::of_lines(&ours)), Memory { data: 0, used: 3, limit: 7, ..Memory::default() });
    }
}
