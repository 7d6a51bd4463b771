//! Keeps disk calls off event loops, where a slow disk would stall timers, heartbeats and unrelated clients.
//!
//! An event loop marks its thread with [`enter`]. Every disk call, and every lock that is held across one, calls
//! [`assert_may_block`], so any test that reaches such a call from an event loop fails.

use std::cell::Cell;
use std::marker::PhantomData;

thread_local! {
    static IS_EVENT_LOOP: Cell<bool> = const { Cell::new(false) };
}

/// The reasons for which an event loop may wait for the disk.
#[derive(Clone, Copy, Debug)]
pub enum Exemption {
    /// The server is exiting.
    Exit,
    /// A `DEBUG` subcommand that stops the server by design.
    Debug,
    /// An administrator's command that cannot be split from its disk calls: `CONFIG SET dir`, or one that reads a file inside `EXEC`.
    Atomic,
    /// The thread is between two iterations, and its event loops move to another thread if the call stalls.
    BetweenIterations,
    /// A test or the simulator runs the work of another thread in place.
    Simulated,
}

/// Restores the thread's previous state when dropped.
#[must_use]
pub struct Scope(bool, PhantomData<*const ()>);

impl Drop for Scope {
    fn drop(&mut self) {
        IS_EVENT_LOOP.set(self.0);
    }
}

/// Marks this thread as an event loop.
pub fn enter() -> Scope {
    Scope(IS_EVENT_LOOP.replace(true), PhantomData)
}

/// Lets this thread wait for the disk even if it is an event loop.
pub fn exempt(_reason: Exemption) -> Scope {
    Scope(IS_EVENT_LOOP.replace(false), PhantomData)
}

/// Whether this thread must not wait for the disk.
pub fn is_current() -> bool {
    IS_EVENT_LOOP.get()
}

/// Panics on an event loop, in builds with debug assertions.
#[track_caller]
pub fn assert_may_block(what: impl std::fmt::Debug) {
    debug_assert!(!is_current(), "an event loop waits for the disk: {what:?}");
}
