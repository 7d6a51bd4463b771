//! Whether the present thread can rule out a hang-up that it has not served yet, without asking the kernel again.
//!
//! It can for the first read after a poll that has covered the sockets of all loops, and has found only one request.

use std::cell::Cell;

const UNKNOWN: u8 = 0;
const FIRST_READ: u8 = 1;
const POLLED: u8 = 2;

thread_local! {
    static STATE: Cell<u8> = const { Cell::new(UNKNOWN) };
}

/// Whether every connection that was closed before the running request arrived has been reported to its handler.
pub fn has_seen_all_hang_ups() -> bool {
    STATE.get() == FIRST_READ
}

#[inline]
pub(super) fn note_poll(has_only_one_request: bool) {
    STATE.set(if has_only_one_request { POLLED } else { UNKNOWN });
}

#[inline]
pub(super) fn note_read() {
    STATE.set(STATE.get().saturating_sub(1));
}
