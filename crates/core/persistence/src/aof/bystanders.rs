//! The clients that an fsync on their I/O thread would delay for nothing: those whose latest reply has not been held.
//!
//! Only none, one and several are told apart. So a lone client that alternates reads and writes is no bystander of its
//! own fsync, and any number of readers change the shared word only twice per fsync.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use structures::hint::unlikely;

const NONE: u64 = 0;
const SEVERAL: u64 = u64::MAX;

/// Bystanders are frequent if they come at most this many fsyncs apart. A rarer one, such as a health check, may wait for one
/// fsync, because handing every fsync to the flush thread would slow all writers.
const FREQUENT_WITHIN: u32 = 64;
/// For how many more fsyncs frequent bystanders are expected: about a second of continuous writes.
const EXPECTED_FOR: u32 = 2048;

/// The bystanders since the last fsync: `NONE`, a client ID or `SEVERAL`. A lost update only misplaces an fsync.
#[derive(Default)]
#[repr(align(128))]
pub struct Bystanders(AtomicU64);

impl Bystanders {
    /// A client has run, and nothing of its output is held. `counts` is asked only if that would be news.
    #[inline]
    pub fn add(&self, client: u64, counts: impl FnOnce() -> bool) {
        let known = self.0.load(Relaxed);
        if unlikely(known != SEVERAL && known != client) && counts() {
            self.0.store(if known == NONE { client } else { SEVERAL }, Relaxed);
        }
    }

    /// A client's reply is held.
    #[inline]
    pub fn remove(&self, client: u64) {
        if self.0.load(Relaxed) == client {
            self.0.store(NONE, Relaxed);
        }
    }

    pub(super) fn exist(&self) -> bool {
        self.0.load(Relaxed) != NONE
    }

    /// Forgets them, and returns whether there were any.
    pub(super) fn take(&self) -> bool {
        self.exist() && self.0.swap(NONE, Relaxed) != NONE
    }
}

/// Whether a bystander is likely to arrive during the next fsync. Both fields count fsyncs down.
#[derive(Default)]
pub(super) struct Forecast {
    expected_for: u32,
    remembered_for: u32,
}

impl Forecast {
    pub(super) fn expects_bystanders(&self) -> bool {
        self.expected_for > 0
    }

    pub(super) fn note_fsync(&mut self, had_bystanders: bool) {
        let is_frequent = had_bystanders && self.remembered_for > 0;
        self.expected_for = if is_frequent { EXPECTED_FOR } else { self.expected_for.saturating_sub(1) };
        self.remembered_for = if had_bystanders { FREQUENT_WITHIN } else { self.remembered_for.saturating_sub(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 10,000 fsyncs expect bystanders if one comes before every `period`th.
    fn expecting(period: usize) -> usize {
        let mut forecast = Forecast::default();
        let expects = |fsync: &usize| {
            forecast.note_fsync(fsync.is_multiple_of(period));
            forecast.expects_bystanders()
        };
        (0..10_000).filter(expects).count()
    }

    #[test]
    fn only_frequent_bystanders_are_expected() {
        assert_eq!([1, 64, 65, 200, 5000].map(expecting), [9999, 9936, 0, 0, 0]);
    }
}
