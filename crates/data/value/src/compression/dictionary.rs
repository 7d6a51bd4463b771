//! The part of a dictionary that decompresses, and the statistics that all dictionaries of a server share.

use std::cell::RefCell;
use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};

use zstd::zstd_safe::{DCtx, DDict};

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
    /// The memory that they take.
    pub memory: Counter,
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

    /// Appends the `len` plain bytes of a frame to `out`, which has room for them.
    pub fn decompress(&self, frame: &[u8], len: usize, out: &mut Vec<u8>) {
        self.totals.decompressions.add(1);
        let end = out.len() as u64;
        let mut plain = Cursor::new(out);
        plain.set_position(end);
        let written = CONTEXT.with_borrow_mut(|context| match &self.tables {
            Some(tables) => context.decompress_using_ddict(&mut plain, frame, tables),
            None => context.decompress(&mut plain, frame),
        });
        assert_eq!(written, Ok(len), "a compressed value is intact");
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
