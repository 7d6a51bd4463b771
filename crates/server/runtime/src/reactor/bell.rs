//! Lets a pool's monitor sleep, and its threads wake it. Ringing costs one load unless the monitor sleeps in that way.

use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

const AWAKE: u8 = 0;

/// How the monitor sleeps.
#[derive(Clone, Copy)]
pub(super) enum Sleep {
    /// Between two checks under light load. A long command wakes it.
    Doze = 1,
    /// While no thread works. Any work wakes it.
    Park = 2,
}

#[derive(Debug, Default)]
pub(super) struct Bell {
    state: AtomicU8,
    lock: Mutex<()>,
    rung: Condvar,
}

impl Bell {
    /// Sleeps for `time`, or until the bell rings for [`Sleep::Doze`].
    pub(super) fn doze(&self, time: Duration) {
        let mut lock = self.lock.lock();
        self.state.store(Sleep::Doze as u8, SeqCst);
        self.rung.wait_while_for(&mut lock, |()| self.state.load(SeqCst) != AWAKE, time);
        self.state.store(AWAKE, SeqCst);
    }

    /// If `is_idle`, sleeps until the bell rings for [`Sleep::Park`] or `limit` has passed. No ring after that call is lost.
    pub(super) fn park(&self, limit: Option<Duration>, is_idle: impl FnOnce() -> bool) {
        let mut lock = self.lock.lock();
        self.state.store(Sleep::Park as u8, SeqCst);
        if is_idle() {
            let is_asleep = |(): &mut ()| self.state.load(SeqCst) != AWAKE;
            match limit {
                Some(limit) => _ = self.rung.wait_while_for(&mut lock, is_asleep, limit),
                None => self.rung.wait_while(&mut lock, is_asleep),
            }
        }
        self.state.store(AWAKE, SeqCst);
    }

    /// Wakes the monitor if it sleeps in this way.
    #[inline]
    pub(super) fn ring(&self, sleep: Sleep) {
        if self.state.load(SeqCst) == sleep as u8 {
            self.wake();
        }
    }

    #[cold]
    pub(super) fn wake(&self) {
        let _lock = self.lock.lock();
        self.state.store(AWAKE, SeqCst);
        self.rung.notify_one();
    }
}
