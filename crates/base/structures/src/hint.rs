//! Branch hints, which move rare code out of the cache lines of a common path.
//!
//! A request without pipelining starts with cold caches, so its time follows the lines of code that it touches. Hints only change
//! the layout: a branch that some workload always takes costs it a jump.

pub use std::hint::cold_path;

/// Returns the condition, which is usually false.
#[inline(always)]
pub const fn unlikely(condition: bool) -> bool {
    if condition {
        cold_path();
        true
    } else {
        false
    }
}

/// Returns the option, which is usually `None`.
#[inline(always)]
pub fn unlikely_some<T>(option: Option<T>) -> Option<T> {
    let value = option?;
    cold_path();
    Some(value)
}
