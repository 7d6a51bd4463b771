//! How much memory the data may take, and what happens then.

use super::{INT_MAX, LONG_MAX, MB};
use crate::kind::{YES_NO, choice, int, memory};

choice! {
    /// What gives way when memory is short.
    MaxmemoryPolicy {
        /// The least recently used of the keys that expire.
        VolatileLru = "volatile-lru",
        /// The least frequently used of the keys that expire.
        VolatileLfu = "volatile-lfu",
        VolatileRandom = "volatile-random",
        /// The key that expires soonest.
        VolatileTtl = "volatile-ttl",
        /// The least recently modified of the keys that expire.
        VolatileLrm = "volatile-lrm",
        AllkeysLru = "allkeys-lru",
        AllkeysLfu = "allkeys-lfu",
        AllkeysRandom = "allkeys-random",
        AllkeysLrm = "allkeys-lrm",
        /// Nothing: writes are refused.
        Noeviction = "noeviction",
    }
}

impl MaxmemoryPolicy {
    /// Whether only keys that expire are evicted.
    pub fn is_volatile(self) -> bool {
        use MaxmemoryPolicy as P;
        matches!(self, P::VolatileLru | P::VolatileLfu | P::VolatileLrm | P::VolatileRandom | P::VolatileTtl)
    }

    /// Whether the time of the last access decides.
    pub fn is_lru(self) -> bool {
        matches!(self, MaxmemoryPolicy::VolatileLru | MaxmemoryPolicy::AllkeysLru)
    }

    /// Whether the time of the last change decides.
    pub fn is_lrm(self) -> bool {
        matches!(self, MaxmemoryPolicy::VolatileLrm | MaxmemoryPolicy::AllkeysLrm)
    }

    /// Whether accesses are counted instead of dated.
    pub fn is_lfu(self) -> bool {
        matches!(self, MaxmemoryPolicy::VolatileLfu | MaxmemoryPolicy::AllkeysLfu)
    }
}

section! {
    /// Memory.
    Memory in memory, [shared];

    /// Memory limit at which `maxmemory-policy` applies. With 0, a container's memory limit determines it; otherwise there is none.
    maxmemory: u64 = 0 => "maxmemory", memory(0, u64::MAX);
    /// Eviction policy at the `maxmemory` limit.
    maxmemory_policy: MaxmemoryPolicy = MaxmemoryPolicy::Noeviction => "maxmemory-policy", choice();
    /// Keys sampled per eviction.
    maxmemory_samples: u32 = 5 => "maxmemory-samples", int(1, 64);
    /// Time that eviction may take at once, from 0 (lowest latency) to 100 (unlimited).
    maxmemory_eviction_tenacity: u32 = 10 => "maxmemory-eviction-tenacity", int(0, 100);
    /// Logarithmic factor of the LFU counter; higher values need more accesses to saturate it.
    lfu_log_factor: u32 = 10 => "lfu-log-factor", int(0, INT_MAX);
    /// Idle minutes after which a key's LFU counter is decremented.
    lfu_decay_time: u32 = 1 => "lfu-decay-time", int(0, INT_MAX);
    /// Effort of active expiration, from 1 to 10.
    active_expire_effort: u32 = 1 => "active-expire-effort", int(1, 10);
    /// Report key memory histograms in `INFO`.
    key_memory_histograms: bool = false => "key-memory-histograms", YES_NO,
        accepted "Key sizes are not aggregated; use `redis-cli --memkeys`.";
    /// Rehash tables while idle.
    activerehashing: bool = true => "activerehashing", YES_NO,
        accepted "Hash tables grow in small complete steps, so no rehashing is ever pending.";
    /// Release memory from a jemalloc background thread.
    jemalloc_bg_thread: bool = true => "jemalloc-bg-thread", YES_NO,
        accepted "The server's own background thread releases memory.";
    /// Compress strings of 256 bytes to 64 KB in memory, with dictionaries that are trained on the data.
    value_compression: bool = false => "value-compression", YES_NO;
    /// Enable active defragmentation.
    activedefrag: bool = true => "activedefrag", YES_NO;
    /// Minimum CPU percentage for defragmentation.
    active_defrag_cycle_min: u32 = 1 => "active-defrag-cycle-min", int(1, 99);
    /// Maximum CPU percentage for defragmentation.
    active_defrag_cycle_max: u32 = 25 => "active-defrag-cycle-max", int(1, 99);
    /// Length of one time slice of defragmentation, in microseconds.
    active_defrag_cycle_us: u32 = 500 => "active-defrag-cycle-us", int(0, 100_000);
    /// Fragmentation percentage at which defragmentation starts.
    active_defrag_threshold_lower: u32 = 10 => "active-defrag-threshold-lower", int(0, 1000);
    /// Fragmentation percentage at which defragmentation uses maximum effort.
    active_defrag_threshold_upper: u32 = 100 => "active-defrag-threshold-upper", int(0, 1000);
    /// Minimum fragmented bytes for defragmentation to start.
    active_defrag_ignore_bytes: u64 = 100 * MB => "active-defrag-ignore-bytes", memory(1, super::SIZE_MAX);
    /// Number of allocations above which a value is defragmented in several steps.
    active_defrag_max_scan_fields: u64 = 1000 => "active-defrag-max-scan-fields", int(1, LONG_MAX);
}

impl crate::Config {
    /// The memory limit in force, in bytes: `maxmemory`, or else what fits the container. 0 means none.
    #[inline]
    pub fn memory_limit(&self) -> u64 {
        match (self.memory.maxmemory, self.container_memory) {
            (0, 0) => 0,
            (0, container) => limit_within(container),
            (maxmemory, _) => maxmemory,
        }
    }
}

/// The sizing rule of the memory guide and the group chart: a process needs 1.25 times its limit, plus 400 MB of buffers.
///
/// A small container still gets 60%. Those buffers are seldom full, and reserving them would refuse data that fit easily.
fn limit_within(container: u64) -> u64 {
    (container.saturating_sub(400_000_000) / 5 * 4).max(container / 5 * 3).min(container / 4 * 3)
}
