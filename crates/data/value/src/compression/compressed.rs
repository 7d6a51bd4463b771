//! One compressed string.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU16};

use once_cell::race::OnceBox;
use structures::blob::Blob;
use structures::defrag::Defrag;
use structures::packed::size_class;

use super::cache::Cache;
use super::dictionary::Dictionary;

/// About what a plain string needs beside its bytes.
const PLAIN_HEADER: usize = 16;

/// An immutable string in a zstd frame.
pub struct Compressed {
    frame: Blob,
    dictionary: Arc<Dictionary>,
    cached: OnceBox<Blob>,
    len: u32,
    /// Reads in the current period.
    reads: AtomicU16,
    /// Selects the cache. It does not change while there is a copy.
    is_read_in_parts: AtomicBool,
}

impl Compressed {
    pub(super) fn new(frame: &[u8], len: u32, dictionary: Arc<Dictionary>) -> Self {
        let string = Compressed {
            frame: Blob::new(frame),
            dictionary,
            cached: OnceBox::new(),
            len,
            reads: AtomicU16::new(0),
            is_read_in_parts: AtomicBool::new(false),
        };
        string.count(1);
        string
    }

    /// The plain bytes. It counts as a read.
    #[inline(never)]
    pub fn bytes(&self) -> Cow<'_, [u8]> {
        let reads = self.reads.load(Relaxed).saturating_add(1);
        self.reads.store(reads, Relaxed);
        if let Some(cached) = self.cached.get() {
            return Cow::Borrowed(cached.bytes());
        }
        let plain = self.dictionary.decompress(self.frame.bytes(), self.len());
        let (cache, size) = (self.cache(), self.plain_memory());
        if cache.is_hot(reads) && cache.has_room(size) && self.cached.set(Box::new(Blob::new(&plain))).is_ok() {
            cache.add(size);
        }
        Cow::Owned(plain)
    }

    /// Returns whether the string has a cached copy that it should drop. Half of the reads that earn one keep it.
    pub fn age(&self, ends_period: bool) -> bool {
        let (cache, reads) = (self.cache(), self.reads.load(Relaxed));
        if ends_period {
            self.reads.store(0, Relaxed);
        }
        self.cached.get().is_some() && (ends_period && !cache.is_hot(reads.saturating_mul(2)) || cache.is_overfull())
    }

    /// Frees the cached copy.
    pub fn drop_cached(&mut self) {
        if std::mem::take(&mut self.cached).get().is_some() {
            self.cache().remove(self.plain_memory());
        }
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

    pub(crate) fn len(&self) -> usize {
        self.len as usize
    }

    #[inline(never)]
    pub(crate) fn memory(&self) -> usize {
        size_class(size_of::<Self>()) + self.frame.allocation_size()
    }

    pub(super) fn plain_memory(&self) -> usize {
        size_class(PLAIN_HEADER + self.len())
    }

    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.frame.defrag(defrag);
    }

    pub(crate) fn note_partial_read(&self) {
        if self.cached.get().is_none() {
            self.is_read_in_parts.store(true, Relaxed);
        }
    }

    fn cache(&self) -> &Cache {
        let totals = &self.dictionary.totals;
        if self.is_read_in_parts.load(Relaxed) { &totals.parts_cache } else { &totals.cache }
    }

    fn count(&self, sign: i64) {
        let totals = &self.dictionary.totals;
        totals.values.add(sign);
        totals.plain_bytes.add(sign * i64::from(self.len));
        totals.saved_bytes.add(sign * (self.plain_memory() as i64 - self.memory() as i64));
    }
}

impl Clone for Compressed {
    fn clone(&self) -> Self {
        Compressed::new(self.frame.bytes(), self.len, self.dictionary.clone())
    }
}

impl Drop for Compressed {
    fn drop(&mut self) {
        self.drop_cached();
        self.count(-1);
    }
}

impl std::fmt::Debug for Compressed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes in {}", self.len, self.frame.bytes().len())
    }
}
