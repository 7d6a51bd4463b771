//! Compresses as much of a snapshot as is needed to keep it within the memory limit. The rest is left to the background.
//!
//! Values are cheapest to compress while they are decoded: that runs on all threads, and leaves no page partly empty. So the load
//! estimates from the announced number of keys whether the rest would fit plain. If that was too hopeful, a sweep corrects it.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use keyspace::Space;
use keyspace::compression::Compression;
use platform::Host;

/// What a load knows about its final size.
#[derive(Default)]
pub(super) struct Forecast {
    /// The keys that the snapshot has announced so far. A false number costs only time.
    announced: u64,
    /// The memory that the process would have used without compression, at the start and at the last call.
    plain: Option<(u64, u64)>,
}

impl Forecast {
    /// The snapshot says that a database has this many keys.
    pub fn announce(&mut self, keys: u64) {
        self.announced = self.announced.saturating_add(keys);
    }

    /// Makes room after `keys` keys. If compression is on, returns it and how many more bytes of values may stay plain.
    pub fn make_room(
        &mut self,
        host: &dyn Host,
        space: &mut Space<'_>,
        keys: u64,
    ) -> Option<(Arc<Compression>, AtomicU64)> {
        let compression = space.compression()?.clone();
        let (used, limit) = (|| host.used_memory() as u64, compression.limit());
        let plain = used() + compression.compressor.totals.saved_bytes.get();
        let (start, last) = self.plain.unwrap_or((plain, plain));
        self.plain = Some((start, plain));
        compression.sweep.grant(plain.saturating_sub(last));
        compression.sweep_loaded(space, host.defrag_heap(), || used() > limit);
        let rest = (plain.saturating_sub(start) / keys.max(1)).saturating_mul(self.announced.saturating_sub(keys));
        let room = (limit / 16 * 15).saturating_sub(used());
        Some((compression, AtomicU64::new(if rest > room { 0 } else { room })))
    }
}
