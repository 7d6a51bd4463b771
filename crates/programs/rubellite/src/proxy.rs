//! `rubellite proxy`: the threads and sockets around the crate `proxy`.
//!
//! ```text
//!   acceptor ──► proxy-0 … N-1   (reactor + Worker)
//!   main thread                  (reactor + Monitor, signals)
//! ```

mod control;
mod dialer;
mod node_file;
mod page;
mod start;
mod thread;

pub use start::{HELP, main};

/// The core's clock.
fn now() -> u64 {
    runtime::clock::monotonic_us() / 1000
}

/// A deadline of the core as the reactor wants it, in Unix milliseconds.
fn unix_deadline(at: u64, now: u64) -> i64 {
    runtime::clock::unix_ms() + at.saturating_sub(now).min(60_000) as i64
}
