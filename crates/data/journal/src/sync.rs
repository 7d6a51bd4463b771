//! The locks and atomics of [`crate::watermark`], in one place so that `tests/watermark.rs` can compile that file against
//! shuttle's.

pub use crate::lock::SpinMutex as Mutex;
pub use std::sync::atomic::{AtomicU64, Ordering};
