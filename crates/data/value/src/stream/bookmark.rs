//! Where the last search in a block has ended. A consumer reads a stream in order, so its next search goes on from there instead of
//! decoding the block from its start.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::StreamId;

/// The bits of an offset, of the milliseconds since the block's base, and of a sequence number. A place that needs more is not kept.
const OFFSET_BITS: u32 = 22;
const MS_BITS: u32 = 26;
const SEQ_BITS: u32 = 16;

/// An offset in a block and the ID of the entry before it, or 0. It is one word because snapshots read shared blocks on other threads.
#[derive(Default)]
pub(super) struct Bookmark(AtomicU64);

impl Bookmark {
    pub(super) fn get(&self, base: StreamId) -> Option<(usize, StreamId)> {
        let word = self.0.load(Relaxed);
        let (ms, seq) = ((word >> SEQ_BITS) % (1 << MS_BITS), word % (1 << SEQ_BITS));
        (word != 0).then(|| ((word >> (MS_BITS + SEQ_BITS)) as usize, StreamId::new(base.ms + ms, seq)))
    }

    pub(super) fn set(&self, base: StreamId, offset: usize, before: StreamId) {
        let ms = before.ms - base.ms;
        if offset < 1 << OFFSET_BITS && ms < 1 << MS_BITS && before.seq < 1 << SEQ_BITS {
            self.0.store(((offset as u64) << (MS_BITS + SEQ_BITS)) | (ms << SEQ_BITS) | before.seq, Relaxed);
        }
    }
}

impl Clone for Bookmark {
    fn clone(&self) -> Self {
        Bookmark(AtomicU64::new(self.0.load(Relaxed)))
    }
}

/// It is no part of the block's contents.
impl std::fmt::Debug for Bookmark {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Bookmark")
    }
}
