//! The course of a server's life: how it comes back, hands over its place, stands still, and ends.

pub mod debug_sleep;
pub mod switches;

use std::sync::atomic::{AtomicBool, AtomicI32};

use parking_lot::Mutex;

use self::debug_sleep::DebugSleep;
use self::switches::Switches;
use crate::shutdown::Shutdown;
use crate::watchdog::Activity;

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
    /// What DEBUG has turned on and off.
    pub switches: Switches,
    /// The end, when it is under way.
    pub shutdown: Mutex<Option<Shutdown>>,
    /// Set when the server is to end, with the process' exit status.
    pub over: AtomicBool,
    /// Nothing is answered any more: what the answers would tell is not on the disk, as was promised.
    pub mute: AtomicBool,
    /// The exit status.
    pub exit_code: AtomicI32,
}

impl Life {
    /// It begins.
    pub fn new(started: i64, run_id: String, executors: usize) -> Self {
        Life {
            started,
            run_id,
            sleep: DebugSleep::default(),
            activity: (0..executors).map(|_| Activity::default()).collect(),
            switches: Switches::default(),
            shutdown: Mutex::default(),
            over: AtomicBool::new(false),
            mute: AtomicBool::new(false),
            exit_code: AtomicI32::new(0),
        }
    }
}
