//! Recognises a snapshot by its length and its two ends. So it works for files of Redis too, and for those without a checksum.

use std::path::Path;

use platform::disk::{Disk, Stamp};
use rdb::Version;
use rdb::encode::{Checksum, Form};
use xxhash_rust::xxh3::xxh3_64;

/// The bytes that are hashed at each end.
const END: usize = 4096;

/// Names the content of a snapshot file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Fingerprint {
    pub(super) len: u64,
    pub(super) hash: u64,
}

/// The two ends of a snapshot that is being written.
#[derive(Default)]
pub(crate) struct Ends {
    len: u64,
    first: Vec<u8>,
    last: Vec<u8>,
}

impl Ends {
    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.len += bytes.len() as u64;
        self.first.extend_from_slice(&bytes[..bytes.len().min(END - self.first.len())]);
        self.last.extend_from_slice(&bytes[bytes.len().saturating_sub(END)..]);
        self.last.drain(..self.last.len().saturating_sub(END));
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        Fingerprint { len: self.len, hash: xxh3_64(&[&self.first[..], &self.last].concat()) }
    }
}

impl Fingerprint {
    pub(crate) fn of_bytes(bytes: &[u8]) -> Self {
        let mut ends = Ends::default();
        ends.update(bytes);
        ends.fingerprint()
    }

    /// With the file's stamp. `None` if it is missing or unreadable.
    pub(crate) fn of_file(disk: &dyn Disk, path: &Path) -> Option<(Self, Stamp)> {
        let (stamp, file) = (disk.stamp(path)?, disk.open(path).ok()??);
        let len = file.size().ok()?;
        let read = |at| {
            let mut bytes = vec![0; len.min(END as u64) as usize];
            (file.read_at(at, &mut bytes).ok()? == bytes.len()).then_some(bytes)
        };
        Some((Ends { len, first: read(0)?, last: read(len.saturating_sub(END as u64))? }.fingerprint(), stamp))
    }
}

/// The snapshot of a server that has started without data. A log refers to it before it exists, so its bytes never vary.
pub(super) fn empty_snapshot() -> Vec<u8> {
    let (mut bytes, mut sum) = (Vec::new(), Checksum::new(true));
    Form { version: Version::COMMON, compress: false }.header(&mut bytes);
    Form::eof(&mut bytes);
    sum.update(&bytes);
    bytes.extend_from_slice(&sum.finish());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_covers_both_ends_however_the_bytes_arrive() {
        let bytes: Vec<u8> = (0..20_000u32).map(|n| (n % 251) as u8).collect();
        for piece in [1, 100, 4096, 5000] {
            let mut ends = Ends::default();
            bytes.chunks(piece).for_each(|bytes| ends.update(bytes));
            assert_eq!(ends.fingerprint(), Fingerprint::of_bytes(&bytes));
        }
        let notices = |at: usize| {
            let mut other = bytes.clone();
            other[at] ^= 1;
            Fingerprint::of_bytes(&other) != Fingerprint::of_bytes(&bytes)
        };
        assert_eq!([0, 4095, 4096, 15_903, 15_904, 19_999].map(notices), [true, true, false, false, true, true]);
    }
}
