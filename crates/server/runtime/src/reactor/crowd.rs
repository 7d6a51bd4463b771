//! Decides when an event loop may pause to batch requests. Only the proxy does that.
//!
//! A pause saves wakeups and delays requests, so it needs *sustained* load: `MANY` events per `WINDOW`, or a loop that works half of
//! the time, averaged over `SMOOTHING`. A burst does not count, because nothing follows it.
//!
//! Even under load, the loop does not pause in these cases:
//!
//! | No pause | Reason |
//! |---|---|
//! | a client came back within `UNHURRIED` | it does nothing but wait for the server |
//! | another thread has woken this one | that thread may be waiting for it |
//! | fewer than `MANY` requests in the last `WINDOW` | there would be no batch |
//! | the last iteration took `LONG_TURN` or more | a batch forms by itself |

use std::time::{Duration, Instant};

const UNHURRIED: Duration = Duration::from_micros(200);
const WINDOW: Duration = Duration::from_millis(1);
const MANY: u32 = 24;
const LONG_TURN: Duration = Duration::from_micros(100);
const SMOOTHING: Duration = Duration::from_millis(16);
/// The greatest weight of one window in a rising average. A thread that loses its CPU during a turn seems to work all that time.
const MOST_RISE: f32 = 0.25;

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
    /// How long the iterations of this window took.
    work: Duration,
    /// The moving average of the load; 1 is the threshold.
    load: f32,
}

impl Crowd {
    pub(super) fn new(now: Instant) -> Self {
        Crowd {
            turn: now,
            window: now,
            served: 0,
            is_hurried: false,
            was_crowd: false,
            work: Duration::ZERO,
            load: 0.0,
        }
    }

    pub(super) fn begin_turn(&mut self, now: Instant) {
        self.turn = now;
        let age = now - self.window;
        if age >= WINDOW {
            let was_crowd = !self.is_hurried && WINDOW * self.served >= age * MANY;
            let sample = (WINDOW * self.served / MANY).max(self.work * 2).div_duration_f32(age);
            let most = if sample > self.load { MOST_RISE } else { 1.0 };
            let load = self.load + (sample - self.load) * age.div_duration_f32(SMOOTHING).min(most);
            *self = Crowd { was_crowd, load, ..Crowd::new(now) };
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
        self.served = self.served.saturating_add(1);
        self.is_hurried = true;
    }

    /// Ends an iteration, and returns whether the loop may pause.
    pub(super) fn end_turn(&mut self, now: Instant) -> bool {
        let work = now - self.turn;
        self.work += work;
        self.is_loaded() && self.was_crowd && !self.is_hurried && work < LONG_TURN
    }

    /// Whether the load is sustained.
    pub(super) fn is_loaded(&self) -> bool {
        self.load >= 1.0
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

    /// After how many of a thousand turns the warmed-up loop may pause. They come `gap` µs apart, take `work` µs, and serve one client each.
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
            crowd.end_turn(now + Duration::from_micros(work))
        };
        (0..2000).filter(may_rest).filter(|turn| *turn >= 1000).count()
    }

    /// Of 5,000 iterations, after how many the load counts as sustained. Every `period` µs comes a burst of 50, of `work` µs each.
    fn loaded(period: u64, work: u64) -> usize {
        let start = Instant::now();
        let (mut crowd, mut clients) = (Crowd::new(start), [None; 50]);
        let is_loaded = |turn: &u64| {
            let now = start + Duration::from_micros(turn / 50 * period + turn % 50 * work);
            crowd.begin_turn(now);
            crowd.serve(&mut clients[*turn as usize % 50]);
            crowd.end_turn(now + Duration::from_micros(work));
            crowd.load >= 1.0
        };
        (0..5000).filter(is_loaded).count()
    }

    #[test]
    fn bursts_are_not_sustained_load() {
        assert_eq!(loaded(2500, 10), 0, "20,000 requests per second, in bursts");
        assert_eq!(loaded(2500, 22), 0, "the same in bursts that outlast a window");
        assert!(loaded(1000, 10) > 4000, "50,000 requests per second");
        assert!(loaded(5000, 90) > 4000, "few requests that keep the loop busy");
    }

    #[test]
    fn a_turn_that_has_lost_its_cpu_is_not_sustained_load() {
        let (start, turn) = (Instant::now(), Duration::from_millis(20));
        let mut crowd = Crowd::new(start);
        let is_loaded = |turns: u32| {
            crowd.end_turn(start + turn * turns);
            crowd.begin_turn(start + turn * turns);
            crowd.is_loaded()
        };
        assert_eq!([1, 2, 3].map(is_loaded), [false, false, true]);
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
