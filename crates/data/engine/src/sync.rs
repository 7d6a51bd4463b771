//! Where the engine's locks and atomics come from.
//!
//! Nothing else in the modules `shard`, `gate`, `control` and `background` names a lock or an atomic, so that
//! `tests/schedules.rs` can compile the very same files against shuttle's versions (its own `crate::sync`) and run them
//! under thousands of schedules. A Cargo feature would do the same for one package, but features are unified over a
//! workspace: one test crate that turned it on would put a simulated lock under every server built in the same run.

pub use journal::lock::SPINS;
pub use parking_lot::{Mutex, MutexGuard};
pub use std::hint::spin_loop;
pub use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering, fence};
pub use std::sync::{Condvar, Mutex as SleepMutex};

/// How many acquisitions by operations without a ticket may pass the head of a shard's FIFO until it comes for its turn.
///
/// Its thread first finishes an iteration of its event loop. A shard that is reserved before then sits idle, and all
/// its users queue up.
pub const BARGE_LIMIT: u32 = 256;

/// How often a background thread comes back to a shard that is taken before it queues for it: about five milliseconds.
pub const NAPS: u32 = 100;

/// What it does in between: stays away for 50 µs, or until `changed`.
pub fn nap(changed: &Condvar, guard: std::sync::MutexGuard<'_, bool>) {
    drop(changed.wait_timeout(guard, std::time::Duration::from_micros(50)));
}
