//! Whether the present thread has served every event that arrived before the one that it is serving.

use std::cell::Cell;

/// A poll reports sockets that have just been added in the order of adding, so only the next has the order of arrival.
const SETTLED: u8 = 2;

thread_local! {
    /// How many polls in a row have covered the sockets of all loops, up to [`SETTLED`].
    static WHOLE_POLLS: Cell<u8> = const { Cell::new(0) };
}

/// True on a thread that runs all loops of a [`Pool`](super::Pool), unless one is moving or a long command holds them up.
pub fn serves_all_in_order() -> bool {
    WHOLE_POLLS.get() == SETTLED
}

/// The thread is about to poll.
#[inline]
pub(super) fn note_poll(has_all_sockets: impl FnOnce() -> bool) {
    if !serves_all_in_order() && has_all_sockets() {
        WHOLE_POLLS.set(WHOLE_POLLS.get() + 1);
    }
}

/// The thread leaves events out, or serves them out of order.
pub(super) fn disturb() {
    WHOLE_POLLS.set(0);
}
