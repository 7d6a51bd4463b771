//! When the next connection attempt is made, and how much of it is logged.
//!
//! A refused snapshot has cost the primary a full sync, so the delay before the next attempt doubles. Times are monotonic ms.

/// The time from the start of one attempt to the start of the next.
const PAUSE_MS: u64 = 500;
/// The first and the longest delay after a refusal.
const FIRST_DELAY_MS: u64 = 5_000;
const LONGEST_DELAY_MS: u64 = 600_000;
/// Repeats of one failure are logged this many times, and then once per interval.
const LOGGED_IN_A_ROW: u32 = 3;
const LOG_INTERVAL_MS: u64 = 30_000;

/// The history of failed attempts to reach one primary.
#[derive(Default)]
pub(super) struct Backoff {
    began: u64,
    next: u64,
    refusals: u32,
    /// The last failure before the reply to `PSYNC`, and how often it has repeated.
    last_failure: (String, u32),
    logged: u64,
    is_quiet: bool,
    /// This primary has refused an attempt because of `maxclients`.
    pub is_primary_full: bool,
}

impl Backoff {
    /// An attempt starts.
    pub fn begin(&mut self, now: u64) {
        (self.began, self.next) = (now, now + PAUSE_MS);
        self.is_quiet = self.last_failure.1 >= LOGGED_IN_A_ROW && now - self.logged < LOG_INTERVAL_MS;
    }

    /// The time until the next attempt. An urgent one skips the delay after a refusal.
    pub fn remaining(&self, now: u64, is_urgent: bool) -> u64 {
        if is_urgent { self.began + PAUSE_MS } else { self.next }.saturating_sub(now)
    }

    /// Whether the progress of this attempt is left out of the log.
    pub fn is_quiet(&self) -> bool {
        self.is_quiet
    }

    /// The primary has accepted `PSYNC`.
    pub fn accepted(&mut self) {
        self.is_quiet = false;
    }

    /// The attempt has failed, `is_early` if before the primary accepted `PSYNC`. Returns whether to log that.
    pub fn failed(&mut self, why: &str, is_early: bool, now: u64) -> bool {
        let is_repeat = is_early && self.last_failure.0 == why;
        match is_repeat {
            true => self.last_failure.1 += 1,
            false => self.last_failure = (if is_early { why.to_owned() } else { String::new() }, 0),
        }
        let is_logged = !(is_repeat && self.is_quiet);
        if is_logged {
            self.logged = now;
        }
        is_logged
    }

    /// The attempt is over, after receiving the stream for `streamed_ms`. Returns the delay that a refusal causes.
    pub fn end(&mut self, streamed_ms: u64, is_refusal: bool, now: u64) -> Option<u64> {
        if streamed_ms > LONGEST_DELAY_MS {
            self.refusals = 0;
        }
        let delay = is_refusal.then(|| (FIRST_DELAY_MS << self.refusals.min(16)).min(LONGEST_DELAY_MS))?;
        self.refusals += 1;
        self.next = now + delay;
        Some(delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failures_do_not_fill_the_log() {
        let mut backoff = Backoff::default();
        let mut is_logged = |now| {
            backoff.begin(now);
            backoff.failed("connection refused", true, now)
        };
        let logged = (0..20).filter(|attempt| is_logged(attempt * PAUSE_MS)).count();
        assert_eq!(logged, LOGGED_IN_A_ROW as usize + 1);
        assert!(is_logged(2 * LOG_INTERVAL_MS) && !is_logged(2 * LOG_INTERVAL_MS + PAUSE_MS));
    }

    #[test]
    fn each_refusal_doubles_the_delay_until_a_link_lasts() {
        let mut backoff = Backoff::default();
        backoff.begin(0);
        let delays: Vec<_> = (0..30).filter_map(|_| backoff.end(0, true, 0)).collect();
        assert_eq!(delays[..4], [1, 2, 4, 8].map(|times| times * FIRST_DELAY_MS));
        assert_eq!((backoff.remaining(0, false), backoff.remaining(0, true)), (LONGEST_DELAY_MS, PAUSE_MS));
        assert_eq!(backoff.end(LONGEST_DELAY_MS + 1, true, 0), Some(FIRST_DELAY_MS));
    }
}
