//! The part of a dictionary that decompresses, and the statistics that all dictionaries of a server share.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};

use zstd::zstd_safe::{DCtx, DDict};

use super::cache::Cache;

thread_local! {
    static CONTEXT: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// A statistic that any thread changes.
#[derive(Default, Debug)]
pub struct Counter(AtomicI64);

impl Counter {
    /// Its value.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed).max(0) as u64
    }

    pub(super) fn add(&self, change: i64) {
        self.0.fetch_add(change, Relaxed);
    }
}

/// The statistics of compression. A string counts until it is freed.
#[derive(Default, Debug)]
pub struct Totals {
    /// Compressed strings.
    pub values: Counter,
    /// The sum of their lengths.
    pub plain_bytes: Counter,
    /// How much more memory they would take uncompressed.
    pub saved_bytes: Counter,
    /// Trained dictionaries.
    pub dictionaries: Counter,
    /// Their memory.
    pub dictionary_bytes: Counter,
    /// How many strings have been compressed.
    pub compressions: Counter,
    /// How many did not shrink enough.
    pub rejections: Counter,
    /// How many have been decompressed.
    pub decompressions: Counter,
    /// The plain copies of hot strings.
    pub cache: Cache,
    /// Those of strings that are read in small parts, such as bitmaps. A miss multiplies the cost of such a read.
    pub parts_cache: Cache,
}

impl Totals {
    /// Whether cached copies must be dropped.
    pub fn is_overfull(&self) -> bool {
        self.cache.is_overfull() || self.parts_cache.is_overfull()
    }
}

pub(super) struct Dictionary {
    /// `None` for data that a dictionary does not help.
    tables: Option<DDict<'static>>,
    /// New strings are no longer compressed with it.
    pub is_retired: AtomicBool,
    /// It only served until there were more samples.
    pub is_provisional: AtomicBool,
    pub totals: Arc<Totals>,
}

impl Dictionary {
    pub fn new(tables: Option<DDict<'static>>, totals: Arc<Totals>) -> Self {
        let dictionary =
            Dictionary { tables, is_retired: AtomicBool::new(false), is_provisional: AtomicBool::new(false), totals };
        dictionary.count(1);
        dictionary
    }

    pub fn memory(&self) -> usize {
        self.tables.as_ref().map_or(0, DDict::sizeof)
    }

    pub fn decompress(&self, frame: &[u8], len: usize) -> Vec<u8> {
        self.totals.decompressions.add(1);
        let mut plain = Vec::with_capacity(len);
        let written = CONTEXT.with_borrow_mut(|context| match &self.tables {
            Some(tables) => context.decompress_using_ddict(&mut plain, frame, tables),
            None => context.decompress(&mut plain, frame),
        });
        assert_eq!(written, Ok(len), "a compressed value is intact");
        plain
    }

    fn count(&self, sign: i64) {
        self.totals.dictionaries.add(sign * i64::from(self.tables.is_some()));
        self.totals.dictionary_bytes.add(sign * self.memory() as i64);
    }
}

impl Drop for Dictionary {
    fn drop(&mut self) {
        self.count(-1);
    }
}
