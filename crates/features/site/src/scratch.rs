//! A buffer for encoding one root or cell, which each thread reuses.

use std::cell::Cell;

/// A larger buffer is not kept.
const KEPT_BYTES: usize = 1024;

thread_local! {
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// It is empty at first.
pub(crate) struct Scratch(pub Vec<u8>);

impl Scratch {
    #[inline]
    pub fn take() -> Self {
        Scratch(SPARE.take())
    }
}

impl AsRef<[u8]> for Scratch {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Scratch {
    #[inline]
    fn drop(&mut self) {
        if self.0.capacity() <= KEPT_BYTES {
            self.0.clear();
            SPARE.set(std::mem::take(&mut self.0));
        }
    }
}
