//! Ctrl-C: the first signal asks a tool to stop at a safe point, and a second one ends it at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client::os_text;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;

use crate::error::Error;

/// Whether the user has asked the tool to stop. The default is never set.
#[derive(Clone, Default)]
pub struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// From now on signals are noted.
    pub fn listen() -> Result<Interrupt, Error> {
        let came = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM] {
            // In this order, so that the first signal does not find its own mark.
            flag::register_conditional_shutdown(signal, 1, came.clone())
                .and_then(|_| flag::register(signal, came.clone()))
                .map_err(|error| Error::Process(format!("cannot install signal handlers: {}", os_text(&error))))?;
        }
        Ok(Interrupt(came))
    }

    /// From now on the process outlives its terminal.
    pub(crate) fn ignore_hangups() {
        // Only a forbidden signal makes it fail.
        let _ = flag::register(SIGHUP, Arc::default());
    }

    /// From now on the first signal ends the process.
    pub fn release(self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn came(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// An error when it came.
    pub fn check(&self) -> Result<(), Error> {
        if self.came() { Err(Error::Interrupted) } else { Ok(()) }
    }
}
