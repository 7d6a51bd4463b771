//! When does a loop do better to rest for a moment, and then serve several at once?
//!
//! Requests of many clients that trickle in one by one cost a turn each, and between them the loop either looks in vain or is put to
//! sleep and woken, at the sender's expense. A rest by the clock costs neither. It delays a request by a part of its length, so it
//! is taken only where nobody would notice:
//!
//! | no rest | because |
//! |---|---|
//! | a client came back within `UNHURRIED` | it does nothing but wait for us |
//! | another thread has called | a shard may be reserved for this one |
//! | fewer than `MANY` requests in a `WINDOW` | nothing would gather |
//! | the last turn took `LONG_TURN` or more | enough gathers by itself |
//!
//! Network cards do the same with their interrupts.

use std::time::{Duration, Instant};

const UNHURRIED: Duration = Duration::from_micros(200);
const WINDOW: Duration = Duration::from_millis(1);
const MANY: u32 = 24;
const LONG_TURN: Duration = Duration::from_micros(100);

/// What a loop has seen of its clients lately.
#[derive(Debug)]
pub(super) struct Crowd {
    /// When the latest turn began.
    turn: Instant,
    window: Instant,
    served: u32,
    is_hurried: bool,
    /// Of the window before this one.
    was_crowd: bool,
}

impl Crowd {
    pub(super) fn new(now: Instant) -> Self {
        Crowd { turn: now, window: now, served: 0, is_hurried: false, was_crowd: false }
    }

    pub(super) fn begin_turn(&mut self, now: Instant) {
        self.turn = now;
        let age = now - self.window;
        if age >= WINDOW {
            let was_crowd = !self.is_hurried && WINDOW * self.served >= age * MANY;
            *self = Crowd { was_crowd, ..Crowd::new(now) };
        }
    }

    /// A client is served. `last` is its own note of when it was before.
    #[inline]
    pub(super) fn serve(&mut self, last: &mut Option<Instant>) {
        self.served = self.served.saturating_add(1);
        self.is_hurried |= last.replace(self.turn).is_some_and(|last| self.turn - last < UNHURRIED);
    }

    /// Another thread has called.
    pub(super) fn hurry(&mut self) {
        self.is_hurried = true;
    }

    /// Asked when a turn is over.
    pub(super) fn can_wait(&self, now: impl FnOnce() -> Instant) -> bool {
        self.was_crowd && !self.is_hurried && now() - self.turn < LONG_TURN
    }
}

/// Lets the calling thread's rests end on time: by default the system may add 50 µs to each.
pub(super) fn be_punctual() {
    #[cfg(target_os = "linux")]
    // SAFETY: takes no pointers. Where it is refused, rests are longer.
    unsafe {
        libc::prctl(libc::PR_SET_TIMERSLACK, 1000 as libc::c_ulong);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many of a thousand turns the loop may rest. They come `gap` µs apart, take `work` µs, and serve one client each.
    fn rests(gap: u64, work: u64, client: impl Fn(usize) -> Option<usize>) -> usize {
        let mut now = Instant::now();
        let (mut crowd, mut clients) = (Crowd::new(now), [None; 100]);
        let may_rest = |turn: &usize| {
            now += Duration::from_micros(gap);
            crowd.begin_turn(now);
            match client(*turn) {
                Some(client) => crowd.serve(&mut clients[client]),
                None => crowd.hurry(),
            }
            crowd.can_wait(|| now + Duration::from_micros(work))
        };
        (0..1000).filter(may_rest).count()
    }

    #[test]
    fn only_a_crowd_in_which_nobody_hurries_is_kept_waiting() {
        assert!(rests(20, 10, |turn| Some(turn % 50)) > 900);
        assert_eq!(rests(20, 10, |turn| Some(turn % 5)), 0, "few clients");
        assert_eq!(rests(20, 10, |turn| Some(if turn % 4 == 0 { 99 } else { turn % 50 })), 0, "one in a loop");
        assert_eq!(rests(20, 10, |turn| (turn % 30 != 0).then_some(turn % 50)), 0, "other threads");
        assert_eq!(rests(100, 10, |turn| Some(turn % 50)), 0, "few requests");
        assert_eq!(rests(20, 150, |turn| Some(turn % 50)), 0, "long turns");
    }
}
