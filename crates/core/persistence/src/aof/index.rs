//! The headers of the increments, at which a reader can start in the middle of a file.

use std::path::PathBuf;

use ::aof::frame::RunningDigest;
use ::aof::position::Stream;

/// A header follows after this many bytes of an increment. Each costs about 700 bytes of memory.
pub(super) const HEADER_INTERVAL: u64 = 4 << 20;

/// One header.
#[derive(Clone)]
pub(super) struct Entry {
    /// The name of its increment, without the directory.
    pub(super) name: PathBuf,
    /// Its place in that file and in the replication stream.
    pub(super) stream: Stream,
    /// Of the file before it.
    pub(super) digest: RunningDigest,
}

/// Headers, oldest first. From the first on, the files hold the stream without interruption, up to the last flush.
#[derive(Default)]
pub(super) struct Index(pub(super) Vec<Entry>);

impl Index {
    /// The entries from the last one at or before `offset` on.
    pub(super) fn since(&self, offset: u64) -> Option<&[Entry]> {
        Some(&self.0[self.0.partition_point(|entry| entry.stream.offset <= offset).checked_sub(1)?..])
    }
}
