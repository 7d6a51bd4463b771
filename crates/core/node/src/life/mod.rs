//! The state of the server process: when it started, what its threads are doing, and whether it is shutting down.

pub mod activity;
pub mod debug_sleep;
pub mod shutdown;
pub mod switches;

use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, AtomicUsize, Ordering};

use structures::hint::unlikely;

use self::activity::Activity;
use self::debug_sleep::DebugSleep;
use self::shutdown::Shutdown;
use self::switches::Switches;

/// Where a server is in the course of its life.
pub struct Life {
    /// When it started, in ms.
    pub started: i64,
    /// 40 hex digits that name this run.
    pub run_id: String,
    /// Whether everything stands still.
    pub sleep: DebugSleep,
    /// What each executor does, for the watchdog.
    pub activity: Box<[Activity]>,
    /// How many threads run the event loops of clients now.
    pub threads_in_use: AtomicUsize,
    /// How long they have polled instead of sleeping.
    pub busy_poll_micros: AtomicU64,
    /// What DEBUG has turned on and off.
    pub switches: Switches,
    /// The end, when it is under way.
    pub shutdown: Shutdown,
    /// Set when the server is to end, with the process' exit status.
    over: AtomicBool,
    /// Nothing is answered any more: what the answers would tell is not on the disk, as was promised.
    mute: AtomicBool,
    /// The exit status.
    exit_code: AtomicI32,
}

impl Life {
    /// It begins.
    pub fn new(started: i64, run_id: String, executors: usize) -> Self {
        Life {
            started,
            run_id,
            sleep: DebugSleep::default(),
            activity: (0..executors).map(|_| Activity::default()).collect(),
            threads_in_use: AtomicUsize::new(1),
            busy_poll_micros: AtomicU64::new(0),
            switches: Switches::default(),
            shutdown: Shutdown::default(),
            over: AtomicBool::new(false),
            mute: AtomicBool::new(false),
            exit_code: AtomicI32::new(0),
        }
    }

    /// Marks the server as stopping. The caller wakes its threads.
    pub fn stop(&self, exit_code: i32) {
        self.exit_code.store(exit_code, Ordering::Relaxed);
        self.over.store(true, Ordering::Release);
    }

    #[inline]
    pub fn is_over(&self) -> bool {
        unlikely(self.over.load(Ordering::Acquire))
    }

    /// The exit status of the process; 0 unless it stops because of a failure.
    pub fn exit_code(&self) -> i32 {
        self.exit_code.load(Ordering::Relaxed)
    }

    /// No reply is sent from now on, because what it would acknowledge is not on disk.
    pub(crate) fn mute(&self) {
        self.mute.store(true, Ordering::Release);
    }

    #[inline]
    pub fn is_mute(&self) -> bool {
        unlikely(self.mute.load(Ordering::Acquire))
    }
}
