//! The part of a dictionary that compresses. Only the newest dictionary has one, which is working memory.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use zstd::zstd_safe::{self, CCtx, CDict, CParameter, DDict};

use super::compressed::Compressed;
use super::dictionary::{Dictionary, Totals};

const LEVEL: i32 = 3;

/// Samples are this many times as large as the dictionary that is trained on them.
const SAMPLES_PER_BYTE: usize = 14;

pub(super) struct Encoder {
    dictionary: Arc<Dictionary>,
    /// As many as threads have compressed at once.
    contexts: Mutex<Vec<CCtx<'static>>>,
    tables: Option<CDict<'static>>,
}

impl Encoder {
    pub fn without_dictionary(totals: &Arc<Totals>) -> Self {
        Encoder::new(None, None, totals)
    }

    /// `None` if the samples are too few.
    pub fn train(samples: &[&[u8]], totals: &Arc<Totals>) -> Option<Self> {
        let bytes: usize = samples.iter().map(|sample| sample.len()).sum();
        let content = structures::zdict::train(samples, bytes / SAMPLES_PER_BYTE, LEVEL)?;
        Some(Encoder::new(Some(CDict::try_create(&content, LEVEL)?), Some(DDict::try_create(&content)?), totals))
    }

    fn new(tables: Option<CDict<'static>>, decoding: Option<DDict<'static>>, totals: &Arc<Totals>) -> Self {
        let dictionary = Arc::new(Dictionary::new(decoding, totals.clone()));
        Encoder { dictionary, tables, contexts: Mutex::default() }
    }

    /// `None` for a HyperLogLog, whose commands work on the stored bytes, and if zstd has no memory.
    pub fn compress(&self, plain: &[u8]) -> Option<Compressed> {
        let len = u32::try_from(plain.len()).ok().filter(|_| !structures::hyperloglog::is_one(plain))?;
        Some(Compressed::new(&self.frame(plain)?, len, self.dictionary.clone()))
    }

    pub fn frame(&self, plain: &[u8]) -> Option<Vec<u8>> {
        let idle = self.contexts.lock().pop();
        let mut context = idle.or_else(|| self.new_context())?;
        let mut frame = Vec::with_capacity(zstd_safe::compress_bound(plain.len()));
        context.compress2(&mut frame, plain).ok()?;
        self.contexts.lock().push(context);
        Some(frame)
    }

    pub fn mark_provisional(&self) {
        self.dictionary.is_provisional.store(true, Relaxed);
    }

    fn new_context(&self) -> Option<CCtx<'static>> {
        let mut context = CCtx::try_create()?;
        context.set_parameter(CParameter::CompressionLevel(LEVEL)).ok()?;
        context.set_parameter(CParameter::DictIdFlag(false)).ok()?;
        if let Some(tables) = &self.tables {
            context.ref_cdict(tables).ok()?;
        }
        Some(context)
    }
}

impl Drop for Encoder {
    fn drop(&mut self) {
        self.dictionary.is_retired.store(true, Relaxed);
    }
}
