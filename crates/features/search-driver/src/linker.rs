//! Links vectors into their HNSW graphs in the background. Until then queries compare them exactly.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use parking_lot::Mutex;
use platform::Platform;

use crate::live::Live;

#[derive(Default)]
pub struct Linker(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// The indexes that had work at the last call of [`Linker::start`].
    waiting: Mutex<Option<Vec<Arc<Live>>>>,
    is_running: AtomicBool,
}

impl Linker {
    /// Has the thread work on these indexes in turn, until none has work left.
    pub fn start<'a>(&self, platform: &Platform, indexes: impl Iterator<Item = &'a Arc<Live>>) {
        let waiting: Vec<_> = indexes.filter(|live| live.status().pending_vectors > 0).cloned().collect();
        let has_work = !waiting.is_empty();
        *self.0.waiting.lock() = Some(waiting);
        if has_work && !self.0.is_running.swap(true, SeqCst) {
            let shared = self.0.clone();
            platform.host.compute(Box::new(move || shared.run()));
        }
    }
}

impl Shared {
    fn run(&self) {
        let mut indexes = Vec::new();
        loop {
            indexes = self.waiting.lock().take().unwrap_or(indexes);
            indexes.retain(|live| live.link());
            if indexes.is_empty() {
                return self.is_running.store(false, SeqCst);
            }
        }
    }
}
