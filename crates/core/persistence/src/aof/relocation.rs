//! Moves an incremental file to new blocks, because the write-back of some of its own may have failed.
//!
//! ```text
//!   old file   ───────────────┬╌╌╌╌╌╌╌╌╌┐
//!                             │ synced   never trusted again
//!   new file   ── copied ─────┴─ from the journal ─┐ ── fsync ── renamed over the old file
//! ```
//!
//! After a failed fsync, Linux marks the pages clean and goes on serving them from its cache. Writing them again is not enough:
//! ext4 can leave their blocks *unwritten*, so that the next fsync succeeds and the disk still reads zeros. The new file has the
//! same name and the same bytes, so offsets, digests and the manifest stay valid, and a crash at any point leaves one whole file.
//!
//! A start can load such pages from the cache, and its own first fsync succeeds. [`is_on_disk`] detects that.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ::aof::frame::RunningDigest;
use platform::disk::{Disk, DiskError, Making, NewFile, ReadFile};

use super::AofError;

const PIECE: u64 = 1 << 20;

/// The start of a file that is known to be on the disk.
#[derive(Clone, Default)]
pub(super) struct Prefix {
    pub(super) len: u64,
    pub(super) digest: RunningDigest,
}

/// The part of a move that needs no lock, because its bytes no longer change.
pub(super) struct Relocation {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    /// How much is taken from the old file.
    pub(super) len: u64,
    /// The digest that a start has loaded, if only the page cache may have these bytes.
    pub(super) digest: Option<u64>,
}

impl Relocation {
    /// Begins the new file. Fails with [`AofError::Lost`] if the cache has dropped bytes that the disk lacks.
    pub(super) fn copy(&self) -> Result<Box<dyn NewFile>, AofError> {
        let old = self.disk.open(&self.path)?.ok_or(AofError::Lost)?;
        if self.disk.space(&self.path).is_some_and(|space| space.is_exhausted_by(self.len, self.len as usize)) {
            return Err(DiskError::no_space().into());
        }
        let mut new = self.disk.create(&self.path, Making { in_steps: true, ..Making::default() })?;
        let digest = read(&*old, Prefix::default(), self.len, |end, piece| {
            new.write(piece)?;
            // A disk that still fails costs each retry only one piece, and little is left to sync under the lock.
            if self.len > PIECE && (end == PIECE || end == self.len) { new.sync() } else { Ok(()) }
        })?;
        if self.digest.is_none_or(|loaded| loaded == digest) { Ok(new) } else { Err(AofError::Lost) }
    }
}

/// Whether the disk has the `len` bytes with this digest. `None` if its file system cannot bypass the page cache.
pub(super) fn is_on_disk(disk: &dyn Disk, path: &Path, synced: Prefix, len: u64, digest: u64) -> Option<bool> {
    let file = disk.open_uncached(path)?;
    Some(read(&*file, synced, len, |_, _| Ok(())) == Ok(digest))
}

/// Gives `each` the pieces from the end of a prefix up to `len`, with the offset of their end. Returns the digest up to there.
fn read(
    file: &dyn ReadFile,
    Prefix { len: start, mut digest }: Prefix,
    len: u64,
    mut each: impl FnMut(u64, &[u8]) -> Result<(), DiskError>,
) -> Result<u64, AofError> {
    let mut buffer = vec![0; PIECE.min(len - start) as usize];
    for at in (start..len).step_by(PIECE as usize) {
        let piece = &mut buffer[..PIECE.min(len - at) as usize];
        if file.read_at(at, piece)? < piece.len() {
            return Err(AofError::Lost);
        }
        digest.update(piece);
        each(at + piece.len() as u64, piece)?;
    }
    Ok(digest.value())
}
