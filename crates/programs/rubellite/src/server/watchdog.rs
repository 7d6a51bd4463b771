//! The watchdog's thread: runs `service::watchdog` while `watchdog-period` is set, and logs what it finds.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use node::server::Server;
use runtime::{log, trace};
use service::watchdog::Watchdog;

/// How many samples are taken in one period. A stall is reported after at most one period and two samples.
const SAMPLES: u32 = 4;

/// The value of `watchdog-period`, in ms.
#[derive(Default)]
pub struct Period {
    ms: Mutex<u32>,
    changed: Condvar,
}

impl Period {
    /// Takes effect at once; 0 turns the watchdog off.
    pub fn set(&self, ms: u32) {
        *self.ms.lock().unwrap_or_else(PoisonError::into_inner) = ms;
        self.changed.notify_one();
    }

    /// Sleeps until the next sample is due, and returns the period.
    fn wait(&self) -> u32 {
        let mut ms = self.ms.lock().unwrap_or_else(PoisonError::into_inner);
        let pause = Duration::from_millis(u64::from(ms.div_ceil(SAMPLES)));
        ms = self.changed.wait_timeout(ms, pause).unwrap_or_else(PoisonError::into_inner).0;
        *self.changed.wait_while(ms, |ms| *ms == 0).unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts the thread. It ends with the process.
pub fn begin(server: &'static Server, period: Arc<Period>) -> Result<(), String> {
    let watch = move || {
        let mut watchdog = Watchdog::default();
        loop {
            let period_ms = period.wait();
            let Some(stall) = watchdog.look(server, u64::from(period_ms)) else { continue };
            log::raw(newtypes::LogLevel::Warning, log_text::process::WATCHDOG_EXPIRED);
            log::warning(format!("No progress for {period_ms} ms (watchdog-period). Threads and lock queues:"));
            stall.lines.into_iter().for_each(log::warning);
            stall.stuck.into_iter().for_each(trace::request);
        }
    };
    let spawned = std::thread::Builder::new().name("watchdog".to_owned()).spawn(watch);
    spawned.map(drop).map_err(|why| format!("cannot start the watchdog's thread: {why}"))
}
