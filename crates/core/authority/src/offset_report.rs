//! A primary's reports of its replication offset, which show after a crash whether a replica has all its writes.
//!
//! ```text
//!   the journal grows ──► report its end ──► … ──► the budget is spent ─┬─ with an AOF: report UNKNOWN once
//!         ▲                                                             └─ without: report the end on each tick
//!         └──────────────────────── a tick with few writes ◄────────────────────────┘
//! ```
//!
//! Reports go to the Sentinels, or over the cluster bus to the replicas, so a replication link that is slow or broken does not delay
//! them. The budget keeps them off the path of a busy server. A restart restores every write from an AOF, so no report may understate
//! such a primary's offset. Without an AOF it restores a snapshot at most, and the offset of the last tick is enough.
//!
//! `docs/internals/sentinel.md` has the argument for early failover.

use journal::ReplId;

/// The channel on which a primary reports to its Sentinels. A Sentinel may log anything unknown on the hello channel.
pub const OFFSET_CHANNEL: &[u8] = b"__sentinel__:offset";

/// An offset that no replica reaches.
pub const UNKNOWN: u64 = u64::MAX;

/// The most reports in one burst of writes.
const BURST: u32 = 200;
/// What each tick adds to the budget, which allows 50 reports per second.
const PER_TICK: u32 = 5;

/// A message on [`OFFSET_CHANNEL`]: the replication ID, a space and the offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OffsetReport {
    pub id: ReplId,
    pub offset: u64,
}

impl OffsetReport {
    pub fn parse(payload: &[u8]) -> Option<OffsetReport> {
        let (id, offset) = str::from_utf8(payload).ok()?.split_once(' ')?;
        Some(OffsetReport { id: ReplId::parse(id.as_bytes())?, offset: offset.parse().ok()? })
    }

    pub fn encode(self) -> Vec<u8> {
        format!("{} {}", self.id, self.offset).into_bytes()
    }
}

/// Decides which offset a primary reports.
#[derive(Debug)]
pub struct Pacer {
    budget: u32,
    /// The end of the journal when the budget was last charged.
    charged: u64,
    /// The end of the journal at the last tick, or when the budget ran out since.
    sampled: u64,
    /// The budget has run out, and has done so on each tick since.
    is_busy: bool,
}

impl Default for Pacer {
    fn default() -> Pacer {
        Pacer { budget: BURST, charged: UNKNOWN, sampled: UNKNOWN, is_busy: false }
    }
}

impl Pacer {
    /// Whether [`Pacer::offset`] has to be called as soon as the journal grows.
    pub fn follows_each_write(&self) -> bool {
        self.budget > 0
    }

    /// Ten times a second, before [`Pacer::offset`].
    pub fn tick(&mut self, end: u64) {
        self.is_busy = self.budget == 0;
        self.budget = (self.budget + PER_TICK).min(BURST);
        (self.charged, self.sampled) = (end, end);
    }

    /// The offset that a replica needs in order to replace this primary early.
    pub fn offset(&mut self, end: u64, has_aof: bool) -> u64 {
        if self.budget > 0 && end != self.charged {
            (self.budget, self.charged) = (self.budget - 1, end);
            if self.budget == 0 && !self.is_busy {
                (self.is_busy, self.sampled) = (true, end);
            }
        }
        match self.is_busy {
            false => end,
            true if has_aof => UNKNOWN,
            true => self.sampled,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_with_an_aof_never_understates_its_offset() {
        for writes_per_tick in [1, 5, 6, 1000] {
            let (mut pacer, mut end, mut reported, mut reports) = (Pacer::default(), 0, UNKNOWN, 0);
            for _ in 0..300 {
                for _ in 0..writes_per_tick {
                    end += 1;
                    if pacer.follows_each_write() {
                        (reported, reports) = (pacer.offset(end, true), reports + 1);
                    }
                    assert!(reported >= end);
                }
                pacer.tick(end);
                reported = pacer.offset(end, true);
            }
            assert!(reports <= BURST + 300 * PER_TICK, "{reports}");
            assert_eq!(reported == end, writes_per_tick <= PER_TICK, "{writes_per_tick}");
            for _ in 0..2 {
                end += 1;
                pacer.offset(end, true);
                pacer.tick(end);
            }
            assert_eq!(pacer.offset(end, true), end, "the writes have slowed down");
        }
    }

    #[test]
    fn a_busy_primary_without_an_aof_reports_once_per_tick() {
        let mut pacer = Pacer::default();
        assert_eq!((1..=1000).map(|end| pacer.offset(end, false)).max(), Some(u64::from(BURST)));
        pacer.tick(1000);
        assert_eq!((pacer.offset(1001, false), pacer.offset(1001, true)), (1000, UNKNOWN));
    }

    #[test]
    fn a_report_survives_its_encoding() {
        let report = OffsetReport { id: ReplId::parse(&[b'a'; 40]).expect("an ID"), offset: UNKNOWN };
        assert_eq!(OffsetReport::parse(&report.encode()), Some(report));
        assert_eq!([&b"a 1"[..], b"", b"\xff 1"].map(OffsetReport::parse), [None; 3]);
    }
}
