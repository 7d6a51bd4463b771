//! Compares an incremental file with the digests in its trailers (`aof::frame`).

use std::ops::Range;

use aof::frame::{Line, RunningDigest};

/// The result for the part of a file that was read.
#[derive(Default)]
pub(crate) struct Checksums {
    digest: RunningDigest,
    len: u64,
    /// The end of the last trailer that matches.
    verified: u64,
    /// The first changed bytes. A later trailer that matches clears it, because a server has then loaded the change.
    pub(crate) wrong: Option<Range<u64>>,
}

impl Checksums {
    /// Adds the next command or annotation.
    pub(crate) fn add(&mut self, item: &[u8]) {
        self.len += item.len() as u64;
        if let Some(Line::Trailer(trailer)) = Line::parse(item) {
            match trailer.digest == self.digest.short() {
                true => (self.verified, self.wrong) = (self.len, None),
                false => _ = self.wrong.get_or_insert(self.verified..self.len),
            }
        }
        self.digest.update(item);
    }
}
