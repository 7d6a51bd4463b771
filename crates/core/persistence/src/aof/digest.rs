//! A running digest of the files of an AOF, by which a checkpoint of the position file recognises them.
//!
//! ```text
//!   digest = hash(before, hash(bytes of the last increment))     before: the digest at the end of the previous file
//! ```

use std::path::Path;

use ::aof::frame::RunningDigest;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64_with_seed};

use platform::disk::{Disk, DiskError};

const READ: usize = 1 << 20;

/// The digest of a base and of the increments after it.
#[derive(Clone, Default)]
pub(super) struct Digest {
    /// Of the files before the last increment.
    pub(super) before: u64,
    pub(super) increment: RunningDigest,
}

impl Digest {
    /// Of a base and an empty increment.
    pub(super) fn after(base: u64) -> Self {
        Digest { before: base, increment: RunningDigest::default() }
    }

    /// The last increment has grown by these bytes.
    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.increment.update(bytes);
    }

    /// Another increment begins.
    pub(super) fn next_increment(&mut self) {
        *self = Digest::after(self.value());
    }

    /// Of the last increment alone.
    pub(super) fn of_increment(&self) -> u64 {
        self.increment.value()
    }

    /// Of all files.
    pub(super) fn value(&self) -> u64 {
        combine(self.before, self.of_increment())
    }
}

/// The digest of all files, from that of the last increment and that of the files before it.
pub(super) fn combine(before: u64, increment: u64) -> u64 {
    xxh3_64_with_seed(&increment.to_le_bytes(), before)
}

/// The digest of a base. A `snapshot` is read in full only if it does not end with a checksum of its own.
pub(super) fn of_base(disk: &dyn Disk, path: &Path, snapshot: bool) -> Result<u64, DiskError> {
    let Some(mut file) = disk.open(path)? else { return Ok(0) };
    let (len, mut checksum) = (file.size()?, [0; 8]);
    if snapshot && len >= 8 {
        file.read_at(len - 8, &mut checksum)?;
    }
    if checksum != [0; 8] {
        return Ok(xxh3_64_with_seed(&checksum, len));
    }
    let (mut hash, mut buffer) = (Xxh3Default::new(), vec![0; READ]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hash.digest()),
            n => hash.update(&buffer[..n]),
        }
    }
}
