//! When the append-only file is rewritten, and when not: who has asked, how the last one ended, whether a start would find it.

use super::Current;
use crate::aof::Trouble;

/// After so many failures in a row an automatic rewrite of the append-only file waits, first a minute, then twice as long
/// each time, up to an hour.
const FAILURES_IN_A_ROW: u32 = 3;
const LONGEST_WAIT_MINUTES: i64 = 60;

/// Seconds after which an append-only file that a start would not find is written anew. Who changes `dir` for the time of one
/// snapshot has changed it back by then.
const ASTRAY_SECONDS: i64 = 10;

/// What is known of rewrites of the append-only file.
#[derive(Clone, Debug, Default)]
pub struct Rewrites {
    /// BGREWRITEAOF was asked for while another save was under way.
    pub scheduled: bool,
    /// What is scheduled waits only for a rewrite that was given up to notice it: for everybody else it has begun.
    pub promised: bool,
    /// Rewrites that were begun.
    pub begun: u64,
    /// How many have failed since the last good one.
    pub failures: u32,
    /// Whether the last one failed. One that was given up on request did not.
    pub last_failed: bool,
    /// How long the last one took, in seconds.
    pub last_seconds: Option<i64>,
    /// What the last one has cost in memory.
    pub last_copied: u64,
    /// After failures: not before this second. 0 when no limit is in force.
    not_before: i64,
    /// When the append-only file was looked for, in seconds, and since when a start would not find it.
    looked: i64,
    astray_since: Option<i64>,
}

impl Rewrites {
    pub(super) fn ended(&mut self, current: &Current, now: i64, failed: bool) {
        self.last_seconds = Some(now - current.since);
        self.last_copied = current.spool.copied();
        self.not_before = 0;
        if current.cancelled.get() {
            return;
        }
        self.last_failed = failed;
        self.failures = if failed { self.failures + 1 } else { 0 };
    }

    /// Former failures hold up nothing any more.
    pub(super) fn forget_failures(&mut self) {
        self.not_before = 0;
    }

    /// It could not even begin.
    pub(super) fn refused(&mut self) {
        self.last_failed = true;
        self.failures += 1;
        self.not_before = 0;
    }

    /// BGREWRITEAOF while something is in its way: former failures do not hold it up.
    pub(super) fn ask(&mut self) {
        self.scheduled = true;
        self.failures = 0;
        self.not_before = 0;
    }

    /// Whether former failures forbid to begin now. The answer comes with the minutes to wait when the limit has just been
    /// reached.
    pub(super) fn is_limited(&mut self, now: i64) -> (bool, Option<i64>) {
        if self.failures < FAILURES_IN_A_ROW {
            return (false, None);
        }
        if self.not_before != 0 {
            return (now < self.not_before, None);
        }
        // What is written now may be lost with the next crash: that waits no longer than it must.
        let longest = if self.astray_since.is_some() { 1 } else { LONGEST_WAIT_MINUTES };
        let minutes = (1 << (self.failures - FAILURES_IN_A_ROW).min(6)).min(longest);
        self.not_before = now + 60 * minutes;
        (true, Some(minutes))
    }

    /// Looks once a second whether a start would find what is written, and asks for a rewrite if it would not.
    pub(super) fn look(&mut self, now: i64, trouble: impl FnOnce() -> Option<Trouble>) -> Option<&'static str> {
        match now - std::mem::replace(&mut self.looked, now) {
            0 => return None,
            1..=2 => {}
            // A save has come between: the time begins anew.
            _ => self.astray_since = None,
        }
        let Some(trouble) = trouble() else {
            self.astray_since = None;
            return None;
        };
        let since = *self.astray_since.get_or_insert(now);
        let (patience, text) = match trouble {
            Trouble::Elsewhere | Trouble::Gone => (ASTRAY_SECONDS, log_text::aof::ASTRAY),
            Trouble::Lost => (0, log_text::aof::LOST),
            Trouble::Unsynced => (0, "The fsync of the AOF keeps failing: trying a rewrite into new files"),
        };
        let due = !self.scheduled && now - since >= patience;
        self.scheduled |= due;
        due.then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds in which a rewrite is asked for, if the file is in `trouble` in some of them.
    fn asked(trouble: impl Fn(i64) -> Option<Trouble>, seconds: impl Iterator<Item = i64>) -> Vec<i64> {
        let mut rewrites = Rewrites::default();
        seconds.filter(|now| rewrites.look(*now, || trouble(*now)).is_some()).collect()
    }

    #[test]
    fn a_file_that_a_start_would_not_find_is_rewritten_after_a_while() {
        let astray = |from: i64, to: i64| move |now: i64| (from..to).contains(&now).then_some(Trouble::Gone);
        assert_eq!(asked(astray(1005, 1100), 1000..1100), [1015]);
        assert_eq!(asked(astray(1005, 1014), 1000..1100), [], "`dir` was changed for a snapshot, and changed back");
        // Nobody looks while a snapshot is written.
        assert_eq!(asked(astray(1005, 1100), (1000..1008).chain(1060..1100)), [1070]);
        assert_eq!(asked(|_| Some(Trouble::Lost), 1000..1100), [1000]);
        assert_eq!(asked(|_| None, 1000..1100), []);
    }

    #[test]
    fn many_failures_make_it_wait() {
        let mut rewrites = Rewrites::default();
        (0..2).for_each(|_| rewrites.refused());
        assert_eq!(rewrites.is_limited(1000), (false, None));
        rewrites.refused();
        assert_eq!(rewrites.is_limited(1000), (true, Some(1)));
        assert_eq!(rewrites.is_limited(1059), (true, None));
        assert_eq!(rewrites.is_limited(1060), (false, None));
        (0..9).for_each(|_| rewrites.refused());
        assert_eq!(rewrites.is_limited(1060), (true, Some(60)));
    }
}
