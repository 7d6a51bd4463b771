//! Slows the writers of exported slots when they produce changes faster than the target applies them.
//!
//! Writes wait while the backlog is above a goal. Once the target has asked for the pause, the goal halves ten times a second,
//! so the backlog reaches any limit. A target that takes nothing does not hold writers up: the job times out instead.

/// The goal until the target asks for the pause, in bytes.
const FIRST_GOAL: u64 = 16 << 20;
const HALVING_MS: i64 = 100;
/// A target that has taken nothing for this long is stalled.
const STALL_MS: i64 = 1000;

#[derive(Debug)]
pub(super) struct Throttle {
    backlog: u64,
    sent: u64,
    last_progress: i64,
    goal: u64,
    last_halving: i64,
    is_on: bool,
}

impl Throttle {
    pub fn new() -> Throttle {
        Throttle { backlog: 0, sent: 0, last_progress: 0, goal: FIRST_GOAL, last_halving: 0, is_on: false }
    }

    pub fn record(&mut self, now: i64, backlog: u64, sent: u64) {
        if sent > self.sent {
            self.last_progress = now;
        }
        (self.backlog, self.sent) = (backlog, sent);
    }

    /// Updates the decision. `wants_pause`: only the backlog keeps the job from pausing.
    pub fn update(&mut self, now: i64, wants_pause: bool) {
        if !wants_pause {
            (self.goal, self.last_halving) = (FIRST_GOAL, now);
        } else if now - self.last_halving >= HALVING_MS {
            (self.goal, self.last_halving) = (self.goal / 2, now);
        }
        let threshold = if self.is_on { self.goal / 2 } else { self.goal };
        self.is_on = self.backlog > threshold && now - self.last_progress < STALL_MS;
    }

    pub fn is_on(&self) -> bool {
        self.is_on
    }

    pub fn backlog(&self) -> u64 {
        self.backlog
    }
}
