//! One compressed string.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::Relaxed;

use resp::chain::Packed;
use structures::blob::Blob;
use structures::defrag::Defrag;
use structures::packed::size_class;

use super::dictionary::Dictionary;

/// About what a plain string needs beside its bytes.
const PLAIN_HEADER: usize = 16;

/// A string is hot after this many reads between two background passes. Storing it plain, and compressing it again later, costs
/// about as much as they do.
const HOT_READS: u8 = 8;

/// An immutable string in a zstd frame.
pub struct Compressed {
    frame: Blob,
    dictionary: Arc<Dictionary>,
    len: u32,
    /// Reads by clients since the last background pass, up to [`HOT_READS`].
    reads: AtomicU8,
    /// It has become a value, and counts in the totals. The result of an attempt that is dropped never does.
    is_stored: bool,
}

impl Compressed {
    pub(super) fn new(frame: &[u8], len: u32, dictionary: Arc<Dictionary>) -> Self {
        Compressed { frame: Blob::new(frame), dictionary, len, reads: AtomicU8::new(0), is_stored: false }
    }

    /// The plain bytes.
    #[inline(never)]
    pub fn to_vec(&self) -> Vec<u8> {
        let mut plain = Vec::with_capacity(self.len());
        self.unpack(0..self.len(), &mut plain);
        plain
    }

    /// Counts a read by a client. Snapshots and digests do not count.
    pub fn note_read(&self) {
        let reads = self.reads.load(Relaxed);
        if reads < HOT_READS {
            self.reads.store(reads + 1, Relaxed);
        }
    }

    /// Whether it was read often since the last call.
    pub fn take_heat(&self) -> bool {
        self.reads.load(Relaxed) > 0 && self.reads.swap(0, Relaxed) >= HOT_READS
    }

    /// Whether a newer dictionary has replaced the one that it uses.
    pub fn is_outdated(&self) -> bool {
        self.dictionary.is_retired.load(Relaxed)
    }

    /// Whether it was compressed before a good dictionary was trained, and would now be clearly smaller.
    pub fn is_provisional(&self) -> bool {
        self.dictionary.is_provisional.load(Relaxed)
    }

    /// Whether it should replace `old`, which also pays its share of an outdated dictionary.
    pub fn improves_on(&self, old: &Compressed) -> bool {
        self.memory() <= old.memory() + old.dictionary.memory() / Arc::strong_count(&old.dictionary)
    }

    /// Makes it a value.
    pub(crate) fn store(mut self) -> Arc<Self> {
        self.is_stored = true;
        self.count(1);
        Arc::new(self)
    }

    /// A copy that is not stored yet.
    pub(crate) fn duplicate(&self) -> Self {
        Compressed::new(self.frame.bytes(), self.len, self.dictionary.clone())
    }

    pub(crate) fn len(&self) -> usize {
        self.len as usize
    }

    #[inline(never)]
    pub fn memory(&self) -> usize {
        size_class(size_of::<([usize; 2], Self)>()) + self.frame.allocation_size()
    }

    pub(super) fn plain_memory(&self) -> usize {
        size_class(PLAIN_HEADER + self.len())
    }

    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.frame.defrag(defrag);
    }

    fn count(&self, sign: i64) {
        let totals = &self.dictionary.totals;
        totals.values.add(sign);
        totals.plain_bytes.add(sign * i64::from(self.len));
        totals.memory.add(sign * self.memory() as i64);
        totals.saved_bytes.add(sign * (self.plain_memory() as i64 - self.memory() as i64));
    }
}

impl Packed for Compressed {
    fn unpacked_len(&self) -> usize {
        self.len()
    }

    fn packed_len(&self) -> usize {
        self.memory()
    }

    fn unpack(&self, range: Range<usize>, out: &mut Vec<u8>) {
        let start = out.len();
        out.reserve(self.len());
        self.dictionary.decompress(self.frame.bytes(), self.len(), out);
        out.truncate(start + range.end);
        out.drain(start..start + range.start);
    }
}

impl Drop for Compressed {
    fn drop(&mut self) {
        if self.is_stored {
            self.count(-1);
        }
    }
}

impl std::fmt::Debug for Compressed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes in {}", self.len, self.frame.bytes().len())
    }
}
