//! What DEBUG turns on and off, for tests.

use std::sync::atomic::{AtomicBool, Ordering};

use structures::hint::unlikely;

/// One switch.
#[derive(Debug)]
pub struct Switch(AtomicBool);

impl Switch {
    fn new(on: bool) -> Self {
        Switch(AtomicBool::new(on))
    }

    /// Whether it is on.
    #[inline(always)]
    pub fn is_on(&self) -> bool {
        unlikely(self.0.load(Ordering::Relaxed))
    }

    /// Turns it on or off.
    pub fn set(&self, on: bool) {
        self.0.store(on, Ordering::Relaxed);
    }
}

/// The switches of a server.
#[derive(Debug)]
pub struct Switches {
    /// Whether keys are expired by the clock, not only on access.
    pub active_expire: Switch,
    /// What is done by the clock to spare memory rests.
    pub cron_paused: Switch,
    /// Every reply counts against the output limit as if it were large.
    pub large_replies: Switch,
    /// Scripts may run commands that are not for them.
    pub scripts_run_all: Switch,
    /// Sockets that speak TLS take nothing.
    pub tls_is_full: Switch,
    /// The event loops change threads all the time.
    pub shuffles_loops: Switch,
}

impl Default for Switches {
    fn default() -> Self {
        Switches {
            active_expire: Switch::new(true),
            cron_paused: Switch::new(false),
            large_replies: Switch::new(false),
            scripts_run_all: Switch::new(false),
            tls_is_full: Switch::new(false),
            shuffles_loops: Switch::new(false),
        }
    }
}
