//! Which copies are late again and again, whatever the cause (rules 3 and 27).
//!
//! ```text
//!   dropped as late ─► stays out for two timeouts ─► each relapse of that process multiplies that by five
//!   often late in a minute ─► so many that the rest cannot commit ─► the fault is probably the leader's
//! ```
//!
//! Nothing here affects safety. It only delays additions, and asks for failovers.

use std::collections::BTreeMap;

use crate::id::{CopyId, ProcessId};
use crate::roster::MOST_MEMBERS;
use crate::weaken::{Rule, is_weak};

const RELAPSE_FACTOR: u64 = 5;
const LONGEST_BAR_MS: u64 = 270_000;
/// A drop within this time after the last one is a relapse.
const FORGET_MS: u64 = 600_000;
/// A copy is often late if it has so many delays within this time.
const WINDOW_MS: u64 = 60_000;
const OFTEN: usize = 6;

/// How long a copy has owed an acknowledgement, as the number of delays that this counts for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(crate) enum Delay {
    #[default]
    None = 0,
    /// Half a timeout longer than at its best. A lossy link causes many of these before it causes a drop.
    Long = 1,
    Overdue = 3,
}

#[derive(Default, Debug)]
struct Entry {
    process: Option<ProcessId>,
    /// Its acknowledged offset at the last tick, and its longest delay since it has reached that.
    acknowledged: u64,
    delay: Delay,
    /// A large operation explains that delay.
    is_in_bulk: bool,
    /// The times of its last delays, the oldest first.
    late_at: [Option<u64>; OFTEN],
    dropped_at: Option<u64>,
    relapses: u32,
    /// Another process has been connected under this ID since the last drop.
    has_restarted: bool,
}

impl Entry {
    /// Counts what the current delay has grown by.
    fn set_delay(&mut self, now: u64, delay: Delay) {
        let before = std::mem::replace(&mut self.delay, delay);
        for _ in (before as usize..delay as usize).filter(|_| !self.is_in_bulk) {
            self.late_at[0] = Some(now);
            self.late_at.rotate_left(1);
        }
    }
}

/// A leader's record of its replicas.
#[derive(Default, Debug)]
pub(crate) struct Lateness(BTreeMap<CopyId, Entry>);

impl Lateness {
    fn change(&mut self, copy: CopyId, change: impl FnOnce(&mut Entry)) {
        if self.0.len() < 4 * MOST_MEMBERS || self.0.contains_key(&copy) {
            change(self.0.entry(copy).or_default());
        }
    }

    /// A replica has connected. A new process has a clean record, so a rolling restart bars no copy for long.
    /// If its last connection began before this reign, `is_verified` shows that it has not restarted.
    pub fn connected(&mut self, copy: CopyId, process: ProcessId, is_verified: bool) {
        self.change(copy, |it| {
            if it.process.replace(process).map_or(!is_verified, |known| known != process) {
                (it.late_at, it.relapses, it.has_restarted) = ([None; OFTEN], 0, true);
            }
        });
    }

    /// To be called at each tick. The pauses before one acknowledgement count as one delay, and as none if a large operation explains them.
    pub fn observe(&mut self, now: u64, copy: CopyId, acknowledged: u64, delay: Delay, is_in_bulk: bool) {
        self.change(copy, |it| {
            it.is_in_bulk = is_in_bulk;
            let has_advanced = std::mem::replace(&mut it.acknowledged, acknowledged) != acknowledged;
            it.set_delay(now, if has_advanced { delay } else { delay.max(it.delay) });
        });
    }

    /// Commits no longer wait for it, because it was late.
    pub fn dropped(&mut self, now: u64, copy: CopyId) {
        self.change(copy, |it| {
            // An acknowledgement of another replica can cause the drop before a tick has seen the missed timeout.
            it.set_delay(now, Delay::Overdue);
            let is_recent = it.dropped_at.replace(now).is_some_and(|at| now < at + FORGET_MS);
            let is_relapse = !std::mem::take(&mut it.has_restarted) && is_recent && !is_weak(Rule::Relapse);
            it.relapses = if is_relapse { it.relapses.saturating_add(1) } else { 0 };
        });
    }

    /// Forgets the copies that are gone, and were not dropped lately.
    pub fn prune(&mut self, now: u64, is_present: impl Fn(&CopyId) -> bool) {
        self.0.retain(|copy, it| is_present(copy) || it.dropped_at.is_some_and(|at| now < at + FORGET_MS));
    }

    /// Whether this copy is added only if commits need it.
    pub fn is_barred(&self, now: u64, copy: CopyId, timeout: u64) -> bool {
        self.0.get(&copy).is_some_and(|it| {
            let length = (2 * timeout).saturating_mul(RELAPSE_FACTOR.saturating_pow(it.relapses));
            it.dropped_at.is_some_and(|at| now < at + length.min(LONGEST_BAR_MS).max(2 * timeout))
        })
    }

    /// Whether its last drop was not the first.
    pub fn has_relapsed(&self, copy: CopyId) -> bool {
        self.0.get(&copy).is_some_and(|it| it.relapses > 0)
    }

    pub fn is_often_late(&self, now: u64, copy: CopyId) -> bool {
        self.0.get(&copy).and_then(|it| it.late_at[0]).is_some_and(|at| now < at + WINDOW_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_restart_clears_the_delays_of_a_replica_that_connected_before_the_reign() {
        for is_verified in [true, false] {
            let (mut lateness, copy) = (Lateness::default(), CopyId(1));
            (1..=2).for_each(|offset| {
                lateness.observe(0, copy, offset, Delay::None, false);
                lateness.observe(0, copy, offset, Delay::Overdue, false);
            });
            lateness.connected(copy, ProcessId(1), is_verified);
            assert_eq!(lateness.is_often_late(0, copy), is_verified);
            lateness.connected(copy, ProcessId(2), true);
            assert!(!lateness.is_often_late(0, copy));
        }
    }
}
