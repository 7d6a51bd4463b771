//! Compares an incremental file with the digests in its trailers (`aof::frame`).

use std::ops::Range;

use aof::frame::{self, Line, RunningDigest};

/// The result for the part of a file that was read.
#[derive(Default)]
pub(crate) struct Checksums {
    digest: RunningDigest,
    len: u64,
    /// The end of the last trailer that matches.
    verified: u64,
    /// The first changed bytes. A later trailer that matches clears it, because a server has then loaded the change.
    pub(crate) wrong: Option<Range<u64>>,
    /// That change has moved its trailer, as an edit does. A server loads such a file.
    pub(crate) is_edit: bool,
    /// Where the last frame announces its trailer.
    due: Option<u64>,
}

impl Checksums {
    /// Adds the next command or annotation.
    pub(crate) fn add(&mut self, item: &[u8]) {
        let start = self.len;
        self.len += item.len() as u64;
        self.due = frame::trailer_position(item).map(|at| start + at).or(self.due);
        if let Some(Line::Trailer(trailer)) = Line::parse(item) {
            match trailer.digest == self.digest.short() {
                true => (self.verified, self.wrong) = (self.len, None),
                false if self.wrong.is_some() => {}
                false => (self.wrong, self.is_edit) = (Some(self.verified..self.len), self.due != Some(start)),
            }
        }
        self.digest.update(item);
    }
}
