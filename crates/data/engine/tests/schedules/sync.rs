//! `crate::sync` over shuttle: the same names, each operation a scheduling point.

#[allow(unused_imports)]
pub use shuttle::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering, fence};
pub use shuttle::sync::{Condvar, Mutex as SleepMutex};
use std::ops::{Deref, DerefMut};
use std::sync::atomic::AtomicBool as Flag;

/// Spinning under a scheduler only makes schedules longer: one more try for each holder covers its code.
pub const SPINS: u32 = 1;

/// Low enough for short schedules to reach it.
pub const BARGE_LIMIT: u32 = 8;

/// Does not yield, which would make parking rare.
pub fn spin_loop() {}

/// A mutex with the interface of parking_lot's. The flag shows whether it is locked, which shuttle's does not.
pub struct Mutex<T>(shuttle::sync::Mutex<T>, Flag);

pub struct MutexGuard<'a, T>(shuttle::sync::MutexGuard<'a, T>, &'a Flag);

impl<T> Mutex<T> {
    pub fn new(value: T) -> Self {
        Mutex(shuttle::sync::Mutex::new(value), Flag::new(false))
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.flagged(self.0.lock().expect("a test that panics ends its schedule"))
    }

    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock().ok().map(|guard| self.flagged(guard))
    }

    pub fn is_locked(&self) -> bool {
        self.1.load(Ordering::SeqCst)
    }

    fn flagged<'a>(&'a self, guard: shuttle::sync::MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.1.store(true, Ordering::SeqCst);
        MutexGuard(guard, &self.1)
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        self.1.store(false, Ordering::SeqCst);
    }
}

/// Coming back only makes schedules longer, and hides the queue behind it: once is enough.
pub const NAPS: u32 = 1;

/// Time does not pass under a scheduler: a nap is somebody else's turn.
pub fn nap(_: &Condvar, guard: shuttle::sync::MutexGuard<'_, bool>) {
    drop(guard);
    shuttle::thread::yield_now();
}
