//! Whether a restarted primary takes too long to lead again (rule 27).
//!
//! A supervisor restarts a crashed primary before any failure timeout, and the new process answers pings while it loads. It
//! cannot ask for a failover itself, so its Sentinels, or its replicas in a cluster, watch its progress across restarts.

use crate::weaken::{Rule, is_weak};

/// A load that is shorter than this ends before a failover would.
const LOADING_MS: u64 = 300;
/// How long a primary may fail to lead in all, however often it restarts meanwhile.
const STARTING_MS: u64 = 3_000;
/// A primary that starts three times within this time is in a crash loop.
const LOOP_WINDOW_MS: u64 = 60_000;
/// For how long the third start calls for a failover, even if the primary leads again.
const ELECTION_MS: u64 = 3_000;

/// How far a primary has come since its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Phase {
    Loading,
    /// It waits for the witnesses, or compares its data with the other members'.
    TakingOver,
    Started,
}

/// One observer's record of one primary.
#[derive(Default, Debug)]
pub struct StartupWatch {
    /// The last observation, and its time.
    last: Option<(Phase, u64)>,
    /// Since when it has not led.
    since: u64,
    /// The last times at which it started again after it had led, the oldest first.
    restarts: [Option<u64>; 3],
}

impl StartupWatch {
    pub fn observe(&mut self, now: u64, phase: Phase) {
        match self.last.replace((phase, now)) {
            None => self.since = now,
            Some((Phase::Started, _)) if phase != Phase::Started => {
                (self.since, self.restarts) = (now, [self.restarts[1], self.restarts[2], Some(now)]);
            }
            Some(_) => {}
        }
    }

    pub fn is_starting(&self) -> bool {
        self.last.is_some_and(|(phase, _)| phase != Phase::Started)
    }

    /// Why the primary should be replaced if a member can take over, as a phrase for the log. Only the time up to the last
    /// observation counts, because the primary may lead by now.
    pub fn failure(&self, now: u64) -> Option<&'static str> {
        let is_in_loop = self.restarts[0].is_some_and(|first| self.since <= first + LOOP_WINDOW_MS);
        match self.last? {
            (Phase::Loading, _) if is_weak(Rule::Replace) => None,
            _ if is_in_loop && now < self.since + ELECTION_MS => Some("restarts in a loop"),
            (Phase::Loading, at) if at >= self.since + LOADING_MS => Some("is loading its data"),
            (Phase::TakingOver, at) if at >= self.since + STARTING_MS => Some("has not led since its restart"),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Phase::{Loading, Started, TakingOver};
    use super::*;

    fn failure(observations: &[(u64, Phase)], now: u64) -> Option<&'static str> {
        let mut watch = StartupWatch::default();
        observations.iter().for_each(|(at, phase)| watch.observe(*at, *phase));
        watch.failure(now)
    }

    #[test]
    fn only_a_load_that_is_seen_to_last_is_a_failure() {
        assert_eq!(failure(&[(0, Started), (9_000, Loading)], 20_000), None);
        assert_eq!(failure(&[(0, Started), (9_000, Loading), (9_300, Loading)], 9_300), Some("is loading its data"));
        assert_eq!(failure(&[(0, Loading), (900, Loading), (1_000, TakingOver)], 1_000), None);
    }

    #[test]
    fn a_restart_does_not_reset_the_time() {
        let restarts = [(0, Loading), (100, TakingOver), (2_900, Loading), (3_000, TakingOver)];
        assert_eq!(failure(&restarts, 3_000), Some("has not led since its restart"));
    }

    #[test]
    fn the_third_restart_in_a_minute_is_a_loop() {
        for (period, expected) in [(2_000, Some("restarts in a loop")), (31_000, None)] {
            let starts = Vec::from_iter((0..4).flat_map(|n| [(n * period, TakingOver), (n * period + 100, Started)]));
            assert_eq!(failure(&starts[..6], 2 * period + 100), None);
            assert_eq!(failure(&starts, 3 * period + 100), expected);
            assert_eq!(failure(&starts, 3 * period + ELECTION_MS), None);
        }
    }
}
