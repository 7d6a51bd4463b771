//! What compression needs from its server: the memory that is left, and a thread for training.

use config::Config;

use super::Server;
use super::counted_memory::counted;

impl Server {
    /// Passes on the settings. Without a memory limit, half of the host's memory takes its place.
    pub fn configure_compression(&self, config: &Config) {
        let (compression, is_on) = (&self.engine.compression, config.memory.value_compression);
        if !is_on && !compression.is_on() && compression.compressor.totals.values.get() == 0 {
            return;
        }
        let limit = match config.memory_limit() {
            0 => self.host.process().system_memory / 2,
            limit => limit,
        };
        compression.configure(is_on, if limit == 0 { u64::MAX } else { limit });
    }

    /// Whether the bytes that count are below this percentage of that limit.
    pub fn is_below_compression_limit(&self, percent: u64) -> bool {
        counted(self) < self.engine.compression.limit() / 100 * percent
    }

    /// Trains a dictionary on another thread, if one is due. With `has_seen_all`, any samples suffice for the first one.
    pub fn train_dictionary(&self, has_seen_all: bool) {
        if let Some(training) = self.engine.compression.compressor.start_training(has_seen_all) {
            let compression = self.engine.compression.clone();
            compression.training_start.store(self.engine.clock().nanos(), std::sync::atomic::Ordering::Relaxed);
            self.host.compute(Box::new(move || training.run(|| compression.sweep.renew())));
        }
    }
}
