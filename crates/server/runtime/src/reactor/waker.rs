//! Ending another thread's poll.
//!
//! A [`Waker`] belongs to an event loop, and rings the [`Alarm`] of the thread that runs that loop now. A thread is woken only
//! when it may be asleep: ringing costs two atomic operations while the thread is busy, and one system call when it is not.
//!
//! ```text
//!   notifier:  pending := true;  if asleep: wake          thread:  asleep := true;  if pending: poll without waiting
//! ```
//!
//! Both sides write first and read then, in one total order, so at least one of them sees what the other wrote. The same holds
//! when a loop moves: its new thread is recorded first, and then looks for a pending notification.

use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use mio::{Registry, Token};

/// Interrupts one thread's poll. Each poll writes it, so it shares no cache line with that of another thread.
#[derive(Debug)]
#[repr(align(128))]
pub(super) struct Alarm {
    poll: mio::Waker,
    /// The descriptor of that poll.
    pub(super) selector: RawFd,
    pending: AtomicBool,
    asleep: AtomicBool,
}

impl Alarm {
    pub(super) fn new(registry: &Registry, token: Token) -> io::Result<Self> {
        Ok(Alarm {
            poll: mio::Waker::new(registry, token)?,
            selector: registry.as_raw_fd(),
            pending: AtomicBool::new(false),
            asleep: AtomicBool::new(false),
        })
    }

    pub(super) fn ring(&self) {
        if !self.pending.swap(true, SeqCst) && self.asleep.load(SeqCst) {
            // A failure would mean that the descriptor is gone, and with it the thread.
            let _ = self.poll.wake();
        }
    }

    pub(super) fn has_rung(&self) -> bool {
        self.pending.load(SeqCst)
    }

    /// The thread is about to wait. Returns false if it must not, because the alarm has rung.
    pub(super) fn fall_asleep(&self) -> bool {
        self.asleep.store(true, SeqCst);
        !self.pending.load(SeqCst)
    }

    /// The thread's poll has returned.
    pub(super) fn rise(&self) {
        self.asleep.store(false, SeqCst);
    }

    /// Resets the alarm. The thread then checks everything for which it may have rung.
    pub(super) fn reset(&self) {
        take(&self.pending);
    }
}

/// Wakes one event loop. Shared by all threads that have something for it.
#[derive(Debug)]
pub struct Waker {
    pending: AtomicBool,
    /// The index in `alarms` of the thread that polls the loop's sockets.
    thread: AtomicUsize,
    alarms: Arc<[Arc<Alarm>]>,
}

impl Waker {
    /// The waker of a loop that starts on the first of these threads.
    pub(super) fn new(alarms: Arc<[Arc<Alarm>]>) -> Self {
        Waker { pending: AtomicBool::new(false), thread: AtomicUsize::new(0), alarms }
    }

    /// Makes the loop call its handler's `woken` soon. Calls before it does so count as one. May be called from a signal handler.
    pub fn notify(&self) {
        if !self.pending.swap(true, SeqCst) {
            self.alarms[self.thread()].ring();
        }
    }

    pub(super) fn thread(&self) -> usize {
        self.thread.load(SeqCst)
    }

    /// Records the loop's new thread, and returns the alarm of its former one.
    pub(super) fn move_to(&self, thread: usize) -> &Alarm {
        &self.alarms[self.thread.swap(thread, SeqCst)]
    }

    /// Whether [`Waker::take`] would return true.
    pub(super) fn is_pending(&self) -> bool {
        self.pending.load(SeqCst)
    }

    /// Whether there was a notification since the last call.
    pub(super) fn take(&self) -> bool {
        take(&self.pending)
    }
}

fn take(flag: &AtomicBool) -> bool {
    flag.load(SeqCst) && flag.swap(false, SeqCst)
}
