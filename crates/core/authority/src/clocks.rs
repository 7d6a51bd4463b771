//! Compares a server's wall clock with those of its witnesses.
//!
//! ```text
//!   Unknown ── a witness differs ──► Disputed        any state ── the median agrees ──► Right
//!      └─────────┬──────────────────────┘
//!                └── a majority is ahead, or behind ──► Wrong ◄── the same for three seconds ── Right
//! ```
//!
//! A clock is described by its *offset*: its Unix time minus this server's monotonic time. Only a step changes that
//! quickly. All times are milliseconds.
//!
//! Invariants
//! 1. A delayed message never counts against the server's clock.
//! 2. Once the witnesses have confirmed the clock, the server follows a step only when they confirm that too.
//! 3. Witnesses that report no time hold no expiry.

use std::collections::BTreeMap;

/// Clocks that are further apart disagree, and a larger change of one clock is a step.
pub const TOLERANCE_MS: i64 = 5_000;
/// A wrong clock has to come this close, so that one at the limit does not flap.
const RECOVERY_MS: i64 = 4_000;
/// How long a reading counts. Witnesses report once a second.
const FRESH_MS: u64 = 2_500;
/// How long a confirmed clock may differ. When all clocks step, the earlier readings are gone by then.
const GRACE_MS: u64 = 3_000;
const MOST_READINGS: usize = 256;

/// What is known about the server's wall clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Finding {
    #[default]
    Unknown,
    /// It has never been confirmed, and a witness disagrees. Too few answer to decide which of them is wrong.
    Disputed,
    Right,
    Wrong,
}

impl Finding {
    /// Whether keys and fields are kept beyond their expiry.
    pub fn holds_expiry(self) -> bool {
        matches!(self, Finding::Disputed | Finding::Wrong)
    }
}

/// The bounds of a witness's offset. The lower one is exact if the message was not delayed.
#[derive(Clone, Copy, Debug)]
struct Reading {
    received_at: u64,
    least: i64,
    most: i64,
}

/// See the head of this file.
#[derive(Debug, Default)]
pub struct Clocks {
    started_at: u64,
    readings: BTreeMap<String, Reading>,
    finding: Finding,
    trusted: Option<i64>,
    was_confirmed: bool,
    outvoted_since: Option<u64>,
}

fn offset(unix_ms: i64, now: u64) -> i64 {
    unix_ms.saturating_sub_unsigned(now)
}

impl Clocks {
    pub fn new(now: u64) -> Clocks {
        Clocks { started_at: now, ..Clocks::default() }
    }

    pub fn finding(&self) -> Finding {
        self.finding
    }

    /// The offset that the server goes by while its wall clock is more than [`TOLERANCE_MS`] away from it.
    pub fn trusted_offset(&self) -> Option<i64> {
        self.trusted
    }

    /// A witness has read its clock after `asked_at`, or else after its previous report had arrived.
    pub fn reported(&mut self, now: u64, witness: &str, asked_at: Option<u64>, unix_ms: i64) {
        let previous = self.readings.remove(witness).map(|it| it.received_at);
        if self.readings.len() >= MOST_READINGS {
            self.readings.retain(|_, it| now <= it.received_at + FRESH_MS);
        }
        let asked_at = asked_at.or(previous).unwrap_or(self.started_at);
        // The server counts in microseconds.
        let is_valid = (0..i64::MAX / 4_000).contains(&unix_ms) && asked_at <= now;
        if is_valid && self.readings.len() < MOST_READINGS {
            let reading = Reading { received_at: now, least: offset(unix_ms, now), most: offset(unix_ms, asked_at) };
            self.readings.insert(witness.to_owned(), reading);
        }
    }

    /// Judges the wall clock, which shows `unix_ms`. `seats` names the witnesses of the roster.
    pub fn compare(&mut self, now: u64, unix_ms: i64, seats: &[String]) {
        if seats.is_empty() {
            *self = Clocks { readings: std::mem::take(&mut self.readings), ..Clocks::new(self.started_at) };
            return;
        }
        let (own, majority) = (offset(unix_ms, now), seats.len() / 2 + 1);
        self.trusted = self.trusted.map(|trusted| if (own - trusted).abs() <= TOLERANCE_MS { own } else { trusted });
        let seated = seats.iter().filter_map(|name| self.readings.get(name));
        let mut fresh = Vec::from_iter(seated.filter(|it| now <= it.received_at + FRESH_MS));
        fresh.sort_by_key(|it| it.least);
        let limit = if self.finding == Finding::Wrong { RECOVERY_MS } else { TOLERANCE_MS };
        let ahead = fresh.iter().filter(|it| it.least > own + limit).count();
        let behind = fresh.iter().filter(|it| it.most < own - limit).count();
        let perhaps_behind = fresh.iter().filter(|it| it.least < own - limit).count();

        self.outvoted_since = (ahead.max(behind) >= majority).then(|| self.outvoted_since.unwrap_or(now));
        match self.outvoted_since {
            Some(since) if self.was_confirmed && now < since + GRACE_MS => {}
            Some(_) => {
                self.finding = Finding::Wrong;
                // Until it has handed over, it must not give keys an expiry that its successor finds to be past.
                let median = fresh[fresh.len() / 2].least;
                if !self.was_confirmed && (median - self.trusted.unwrap_or(own)).abs() > 2 * TOLERANCE_MS {
                    self.trusted = Some(median);
                }
            }
            None if fresh.len() - ahead.max(perhaps_behind) >= majority => {
                (self.finding, self.trusted, self.was_confirmed) = (Finding::Right, Some(own), true);
            }
            None if self.finding == Finding::Unknown && ahead + behind > 0 => self.finding = Finding::Disputed,
            None if self.finding == Finding::Disputed => {
                // The dispute outlasts the silence of the witness that differs, but not its correction.
                let mut last = seats.iter().filter_map(|name| self.readings.get(name));
                if last.all(|it| (it.least - own).abs() <= limit) {
                    self.finding = Finding::Unknown;
                }
            }
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Finding::{Disputed, Right, Unknown, Wrong};
    use super::*;

    const EPOCH: i64 = 1_800_000_000_000;
    const HOUR: i64 = 3_600_000;

    /// A server with three witnesses. Clocks are given by their errors.
    #[derive(Default)]
    struct Scene {
        clocks: Clocks,
        now: u64,
    }

    impl Scene {
        /// The first witnesses report once a second. Returns the finding, and the error of the trusted time.
        fn run(&mut self, seconds: u32, own: i64, witnesses: &[i64]) -> (Finding, Option<i64>) {
            let seats = ["a", "b", "c"].map(str::to_owned);
            for _ in 0..seconds {
                self.now += 1_000;
                let time = EPOCH + self.now as i64;
                for (name, error) in seats.iter().zip(witnesses) {
                    self.clocks.reported(self.now, name, None, time + error);
                }
                self.clocks.compare(self.now, time + own, &seats);
            }
            (self.clocks.finding(), self.clocks.trusted_offset().map(|offset| offset - EPOCH))
        }

        fn confirmed() -> Scene {
            let mut scene = Scene::default();
            assert_eq!(scene.run(1, 0, &[0, 0, 0]), (Right, Some(0)));
            scene
        }
    }

    #[test]
    fn a_clock_that_is_wrong_at_the_start_is_replaced_by_the_majoritys() {
        for error in [HOUR, -HOUR] {
            let mut scene = Scene::default();
            assert_eq!(scene.run(9, error, &[error]), (Unknown, None));
            assert_eq!(scene.run(1, error, &[error, 0]), (Disputed, None));
            assert_eq!(scene.run(9, error, &[error]), (Disputed, None));
            assert_eq!(scene.run(1, error, &[error, 0, 0]), (Wrong, Some(0)));
            assert_eq!(scene.run(9, error, &[]), (Wrong, Some(0)));
            assert_eq!(scene.run(1, 7, &[7, 0]), (Right, Some(7)));
        }
    }

    #[test]
    fn a_dispute_with_the_only_witness_that_reports_ends_when_they_agree() {
        let mut scene = Scene::default();
        assert_eq!([HOUR, 0].map(|error| scene.run(2, 0, &[error]).0), [Disputed, Unknown]);
    }

    #[test]
    fn a_step_is_followed_only_when_the_majority_has_made_it() {
        for step in [HOUR, -HOUR] {
            let mut scene = Scene::confirmed();
            assert_eq!(scene.run(9, step, &[step, 0]), (Right, Some(0)));
            assert_eq!(scene.run(4, step, &[step, 0, 0]), (Wrong, Some(0)));
            assert_eq!(scene.run(1, step, &[step, step, 0]), (Right, Some(step)));
        }
    }

    #[test]
    fn clocks_that_step_at_about_the_same_time_are_never_wrong() {
        let mut scene = Scene::confirmed();
        assert_eq!(scene.run(3, HOUR, &[HOUR, 0, 0]), (Right, Some(0)));
        assert_eq!(scene.run(1, HOUR, &[HOUR; 3]), (Right, Some(HOUR)));
    }

    #[test]
    fn the_witnesses_alone_do_not_move_a_confirmed_clock() {
        assert_eq!(Scene::confirmed().run(9, 0, &[0, 0, HOUR]), (Right, Some(0)));
        assert_eq!(Scene::confirmed().run(9, 0, &[0, HOUR, HOUR]), (Wrong, Some(0)));
    }

    #[test]
    fn of_three_different_clocks_the_middle_one_is_right() {
        let errors = [-HOUR, 0, HOUR];
        assert_eq!(errors.map(|own| Scene::default().run(1, own, &errors).0), [Wrong, Right, Wrong]);
    }

    #[test]
    fn reports_that_waited_for_a_paused_server_prove_nothing() {
        let mut scene = Scene { now: 60_000, ..Scene::default() };
        assert_eq!(scene.run(1, 0, &[-60_000; 3]), (Unknown, None));
    }

    #[test]
    fn a_clock_at_the_limit_does_not_flap() {
        let mut scene = Scene::confirmed();
        let findings = [-4_900, -5_100, -4_900, -3_900].map(|own| scene.run(9, own, &[0; 3]).0);
        assert_eq!(findings, [Right, Wrong, Wrong, Right]);
    }

    #[test]
    fn impossible_times_are_ignored_and_a_finding_ends_with_the_roster() {
        let mut scene = Scene::default();
        assert_eq!(scene.run(1, 0, &[i64::MAX / 2, i64::MAX / 2, i64::MIN]), (Unknown, None));
        assert_eq!(scene.run(1, HOUR, &[0; 3]), (Wrong, Some(0)));
        scene.clocks.compare(scene.now, EPOCH, &[]);
        assert_eq!((scene.clocks.finding(), scene.clocks.trusted_offset()), (Unknown, None));
    }
}
