//! Keeps the I/O threads from serving clients while the load at startup may still turn out to be short.
//!
//! Scripts and test harnesses wait for the port and then send commands. Redis accepts their connections at once and
//! answers when it has loaded, so only a long load yields `LOADING`.

use std::time::Duration;

use node::server::Server;
use parking_lot::{Condvar, Mutex};

/// Clients get `LOADING` after the data files have been read for this long, or at most half as long again.
const PATIENCE: Duration = Duration::from_millis(100);

/// The load at startup, as the threads that serve clients see it.
#[derive(Default)]
pub struct FirstLoad {
    is_over: Mutex<bool>,
    ended: Condvar,
}

impl FirstLoad {
    /// The load has succeeded or failed, or there is nothing to load.
    pub fn end(&self) {
        *self.is_over.lock() = true;
        self.ended.notify_all();
    }

    /// Returns when clients are to be served. The time before the first byte of data does not count, so an empty
    /// server never answers `LOADING`, however slow its disk or its host is.
    pub fn wait(&self, server: &Server) {
        let (mut is_over, mut has_begun) = (self.is_over.lock(), false);
        while !*is_over && !has_begun && !server.is_over() {
            has_begun = server.persistence.loading.figures().total > 0;
            self.ended.wait_for(&mut is_over, if has_begun { PATIENCE } else { PATIENCE / 2 });
        }
    }
}
