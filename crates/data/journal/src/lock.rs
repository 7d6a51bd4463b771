//! A mutex for critical sections of well under a microsecond that every I/O thread enters.
//!
//! A thread that sleeps here keeps its shards locked, and its wakeup costs far more than the wait. So a waiter spins first. Each
//! attempt takes the cache line away from the holder, as a mere load would too, so the pauses between attempts grow.
//!
//! A holder can lose its CPU, to another thread or to a quota. That costs each waiter [`SPINS`] pauses once, and then it sleeps.

use std::sync::{Mutex, MutexGuard, PoisonError, TryLockError};

/// How many pause instructions a thread spends waiting for this mutex, or for one holder of a shard, before it gives up.
///
/// A pause costs 10 to 45 ns, so this is 5 to 23 µs: longer than nearly every command holds a lock, shorter than anything a client
/// would notice, and less than sleeping or parking costs both sides.
pub const SPINS: u32 = 512;

/// The pauses before the second attempt, about one critical section, and the most between two attempts.
const FIRST_BACKOFF: u32 = 8;
const MAX_BACKOFF: u32 = 64;

/// The lock shares its cache line with the first 56 bytes of the value, and with nothing else.
#[repr(align(128))]
pub struct SpinMutex<T>(Mutex<T>);

impl<T> SpinMutex<T> {
    /// An unlocked mutex.
    pub fn new(value: T) -> Self {
        SpinMutex(Mutex::new(value))
    }

    /// Spins, and then sleeps, until it has the lock.
    #[inline]
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.try_lock().unwrap_or_else(|| self.lock_contended())
    }

    /// One compare-and-swap. `parking_lot` loads first, and so fetches the cache line twice.
    #[inline]
    fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        match self.0.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    #[cold]
    fn lock_contended(&self) -> MutexGuard<'_, T> {
        let (mut spent, mut pauses) = (0, FIRST_BACKOFF);
        while spent < SPINS {
            (0..pauses).for_each(|_| std::hint::spin_loop());
            if let Some(guard) = self.try_lock() {
                return guard;
            }
            spent += pauses;
            pauses = (2 * pauses).min(MAX_BACKOFF);
        }
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
