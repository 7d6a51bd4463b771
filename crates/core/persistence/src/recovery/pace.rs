//! Decides from a sample in each tick whether the disk is too slow for replies to wait for it, and when to try a log again.
//!
//! One slow write proves nothing: its thread may only have lost the CPU, and giving up the guarantee for that would do so on every
//! busy host. So replies stop waiting when the log has not moved for a whole tick, or when it is the bottleneck in several
//! ticks in a row.

use journal::ReplOffset;

/// So many slow samples in a row end the waiting.
const SLOW: u8 = 5;
/// The samples that count towards that. After a slow spell, it takes a second without one until replies wait again.
const SLOWEST: u8 = SLOW + 10;

const FIRST_DELAY_NANOS: u64 = 1_000_000_000;
/// The longest pause between two early snapshots. A log that lasts twice as long starts again with the shortest.
const LONGEST_DELAY_NANOS: u64 = 600 * FIRST_DELAY_NANOS;

/// The log at one tick.
#[derive(Clone, Copy, Default)]
pub(super) struct Sample {
    /// The end of the journal.
    pub(super) end: ReplOffset,
    /// The log has the journal up to here.
    pub(super) written: ReplOffset,
    /// It grows with each piece that is hashed or written.
    pub(super) writes: u64,
    /// One takes longer than a write to the page cache does, or the log lags by more than its limit.
    pub(super) is_slow: bool,
}

#[derive(Default)]
pub(super) struct Pace {
    last: Sample,
    slow: u8,
    pub(super) is_behind: bool,
}

impl Pace {
    pub(super) fn note(&mut self, sample: Sample) {
        let last = std::mem::replace(&mut self.last, sample);
        let has_caught_up = sample.written >= last.end;
        self.slow = match (sample.is_slow, self.slow) {
            (true, slow) if slow + 1 >= SLOW => SLOWEST,
            (true, slow) => slow + 1,
            (false, slow) if slow > SLOW => slow - 1,
            (false, _) => 0,
        };
        let is_stalled = sample.writes == last.writes && sample.written == last.written;
        self.is_behind = self.slow >= SLOW || !has_caught_up && (is_stalled || self.is_behind);
    }
}

/// Spaces the early snapshots of a log that keeps failing.
#[derive(Default)]
pub(super) struct Backoff {
    delay: u64,
    /// No early snapshot starts before this time.
    pub(super) until: u64,
}

impl Backoff {
    pub(super) fn failed(&mut self, now: u64) {
        let is_recent = now < self.until + 2 * LONGEST_DELAY_NANOS;
        self.delay = (self.delay * if is_recent { 4 } else { 0 }).clamp(FIRST_DELAY_NANOS, LONGEST_DELAY_NANOS);
        self.until = now + self.delay;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each tick has the journal's end, the log's end, the writes so far, and whether one is slow. Returns `b` for each in which
    /// the log is behind.
    fn states(ticks: impl IntoIterator<Item = (u64, u64, u64, bool)>) -> String {
        let mut pace = Pace::default();
        let note = |(end, written, writes, is_slow)| {
            pace.note(Sample { end: ReplOffset(end), written: ReplOffset(written), writes, is_slow });
            if pace.is_behind { 'b' } else { '.' }
        };
        ticks.into_iter().map(note).collect()
    }

    #[test]
    fn a_log_that_stands_still_is_behind_until_it_has_caught_up() {
        let ticks = [(9, 9, 1, false), (20, 9, 1, true), (30, 9, 1, true), (40, 20, 2, false), (50, 45, 3, false)];
        assert_eq!(states(ticks), "..bb.");
    }

    #[test]
    fn a_large_value_or_a_preempted_writer_changes_nothing() {
        assert_eq!(states((1..5).map(|writes| (900, 0, writes, false))), "....");
        assert_eq!(states((1..20).map(|tick| (tick * 10, tick * 10 - 1, tick, tick % 5 != 0))), ".".repeat(19));
    }

    #[test]
    fn a_disk_that_is_the_bottleneck_is_waited_for_only_a_second_after_that_has_ended() {
        assert_eq!(states((1..20).map(|tick| (tick * 10, tick * 10 - 1, tick, tick <= 6))), "....bbbbbbbbbbbb...");
    }

    #[test]
    fn failures_space_the_snapshots_until_a_log_has_lasted() {
        let mut backoff = Backoff::default();
        let mut delay_after = |seconds: u64| {
            let now = backoff.until + seconds * FIRST_DELAY_NANOS;
            backoff.failed(now);
            (backoff.until - now) / FIRST_DELAY_NANOS
        };
        assert_eq!([0, 0, 5, 0, 0, 0, 1199, 1200].map(&mut delay_after), [1, 4, 16, 64, 256, 600, 600, 1]);
    }
}
