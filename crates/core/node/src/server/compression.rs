//! What compression needs from its server: the memory that is left, and a thread for training.

use super::Server;
use super::counted_memory::counted;

impl Server {
    /// The bytes that count, and the limit within which compression tries to keep them. Without `maxmemory` that is half of the
    /// memory of the cgroup or the host.
    pub fn compression_memory(&self) -> (u64, u64) {
        let limit = match self.control.load().config.memory.maxmemory {
            0 => self.host.memory_limit().unwrap_or(self.host.process().system_memory) / 2,
            maxmemory => maxmemory,
        };
        (counted(self), if limit == 0 { u64::MAX } else { limit })
    }

    /// Trains a dictionary on another thread, if one is due. With `has_seen_all`, any samples suffice for the first one.
    pub fn train_dictionary(&self, has_seen_all: bool) {
        if let Some(training) = self.engine.compression.compressor.start_training(has_seen_all) {
            let compression = self.engine.compression.clone();
            compression.training_start.store(self.engine.clock().nanos(), std::sync::atomic::Ordering::Relaxed);
            self.host.compute(Box::new(move || training.run(|| compression.renew_credit())));
        }
    }
}
