//! Whether a server keeps stalling, as on a host that swaps (rule 27).
//!
//! ```text
//!   ticks   ││││││            ││││││            ││││││            ││││││
//!                 └─ stall ──┘      └─ stall ──┘      └─ stall ──┘   ten seconds in a minute: impaired
//! ```
//!
//! Each stall ends before a failure timeout, so only their sum shows the fault. A stall is a gap between two ticks, or a flush of
//! the AOF that stands still. A slow command is none, because its client would follow the role to the next primary.
//!
//! Nothing here affects safety.

use std::collections::VecDeque;

/// Stalls count for this long, and so does the verdict.
const WINDOW_MS: u64 = 60_000;
/// The sum that makes a server impaired.
const LIMIT_MS: u64 = 10_000;
/// No stall counts for more, so it takes three.
const LONGEST_MS: u64 = 4_000;
/// Shorter ones are the noise of a busy host.
const SHORTEST_MS: u64 = 500;

/// One server's record of itself.
#[derive(Default, Debug)]
pub(crate) struct Stalls {
    last_tick: Option<u64>,
    /// The offset after which the AOF has bytes to flush, and since when.
    flush: Option<(u64, u64)>,
    /// The end and the length of each recent stall.
    recent: VecDeque<(u64, u64)>,
    impaired_until: u64,
}

impl Stalls {
    pub fn tick(&mut self, now: u64) {
        let gap = self.last_tick.replace(now).map_or(0, |last| now.saturating_sub(last));
        self.add(now, gap);
    }

    /// Before each tick: where the AOF's backlog begins. A flush that takes at most `usual_ms` is no stall.
    pub fn observe_flush(&mut self, now: u64, backlog: Option<u64>, usual_ms: u64) {
        // The gap counts already.
        self.flush.take_if(|_| self.last_tick.is_some_and(|last| now >= last + SHORTEST_MS));
        if let Some((_, since)) = self.flush.take_if(|(offset, _)| Some(*offset) != backlog)
            && now - since > usual_ms
        {
            self.add(now, now - since);
        }
        self.flush = self.flush.or(backlog.map(|offset| (offset, now)));
    }

    fn add(&mut self, now: u64, length: u64) {
        if length < SHORTEST_MS {
            return;
        }
        self.recent.retain(|(at, _)| now < at + WINDOW_MS);
        self.recent.push_back((now, length.min(LONGEST_MS)));
        if self.recent.iter().map(|(_, length)| length).sum::<u64>() >= LIMIT_MS {
            self.impaired_until = now + WINDOW_MS;
        }
    }

    pub fn are_frequent(&self, now: u64) -> bool {
        now < self.impaired_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a server is impaired after a minute in which each flush takes so long.
    fn is_impaired(flush_ms: u64, usual_ms: u64) -> bool {
        let mut stalls = Stalls::default();
        for now in (0..60_000).step_by(100) {
            stalls.observe_flush(now, Some(now / flush_ms), usual_ms);
            stalls.tick(now);
        }
        stalls.are_frequent(60_000)
    }

    #[test]
    fn only_flushes_that_are_long_frequent_and_unusual_count() {
        let cases = [(2_000, 8), (2_000, 8_000), (300, 8), (25_000, 8)];
        assert_eq!(cases.map(|(flush_ms, usual_ms)| is_impaired(flush_ms, usual_ms)), [true, false, false, false]);
    }
}
