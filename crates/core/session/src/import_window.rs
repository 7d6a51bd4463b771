//! Limits how far a slot import runs ahead of the commits of its shard.
//!
//! Every reply of a durable primary waits until its replicas have all earlier writes. An import gets no replies, so nothing else
//! would keep it from queueing a whole snapshot in front of them. It counts only its own bytes, so clients cannot starve it.

/// One part is applied while the previous one is being committed.
const PART_BYTES: usize = 1 << 20;

/// The last parts of an import, by the offsets at which they end.
#[derive(Default)]
pub struct ImportWindow {
    /// The size of the current part so far.
    bytes: usize,
    previous: u64,
    awaited: u64,
}

impl ImportWindow {
    /// `bytes` more are applied, and the replication stream ends at `end`.
    pub fn record(&mut self, bytes: usize, end: u64) {
        self.bytes += bytes;
        if self.bytes >= PART_BYTES {
            *self = ImportWindow { bytes: 0, previous: end, awaited: self.previous };
        }
    }

    /// Whether the import has to wait for a commit beyond this offset.
    pub fn is_full(&self, committed: u64) -> bool {
        committed < self.awaited
    }
}
