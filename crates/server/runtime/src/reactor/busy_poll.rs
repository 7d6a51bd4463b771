//! Decides whether a thread polls before it sleeps. A state machine without I/O: [`super::pool`] measures and carries out.
//!
//! A sleep costs CPU time on both sides, and its wakeup often takes longer than the next command. Polling avoids both,
//! but costs the whole gap between two requests. So each thread has a budget of time:
//!
//! | Event | Budget |
//! |---|---|
//! | A poll takes some time | Loses that time |
//! | It ends with a request | Gains [`WORTH_PERCENT`] of the work for one request |
//! | Any wait is short | Gains one part in [`TRIAL_SHARE`] of the work before it, which pays for trials |
//!
//! A thread polls if its last wait was short, and the budget is not in debt. So it keeps polling only while the gaps are
//! about as short as the work for a request. With random arrivals that takes a load at which the thread
//! would use four fifths of a CPU anyway. Polling therefore adds at most a quarter, at any rate.
//!
//! [`Veto`] stops all polling while CPU time is scarce.

#[cfg(test)]
mod tests;
mod veto;

pub(super) use self::veto::Veto;

/// What a request that is found by polling is worth, in percent of the work for one.
const WORTH_PERCENT: u64 = 125;
/// More work than this per request makes polling worth no more, because a sleep is cheap beside it.
const MOST_WORK_NANOS: u64 = 20_000;
const TRIAL_SHARE: u64 = 64;
/// A wait is short up to this many times the limit of a poll. It includes the wakeup if the thread has slept.
const SHORT_LIMITS: u64 = 2;
/// The budget holds at most so many polls that find nothing.
const MOST_SAVED_LIMITS: u64 = 8;

/// A wait for events. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    /// The most that it may poll.
    pub(super) limit: u64,
    /// How long it has polled; 0 if it has not, or if an event was already there.
    pub(super) polled: u64,
    pub(super) has_slept: bool,
    pub(super) took: u64,
}

/// One thread's budget.
#[derive(Debug, Default)]
pub(super) struct Budget {
    nanos: i64,
    was_short: bool,
    /// Since the last wait.
    work_nanos: u64,
    requests: u64,
}

impl Budget {
    #[inline]
    pub(super) fn note_work(&mut self, nanos: u64) {
        self.work_nanos += nanos;
    }

    /// A pipeline counts as one.
    #[inline]
    pub(super) fn note_requests(&mut self, count: usize) {
        self.requests += count as u64;
    }

    #[inline]
    pub(super) fn allows_poll(&self) -> bool {
        self.was_short && self.nanos >= 0
    }

    #[inline]
    pub(super) fn note_wait(&mut self, Wait { limit, polled, has_slept, took }: Wait) {
        let (work, requests) = (std::mem::take(&mut self.work_nanos), std::mem::take(&mut self.requests));
        self.was_short = took < limit * SHORT_LIMITS;
        let mut gain = if self.was_short { work / TRIAL_SHARE } else { 0 };
        if polled > 0 && !has_slept {
            gain += (work / requests.max(1)).min(MOST_WORK_NANOS) * WORTH_PERCENT / 100;
        }
        // A poll takes longer than its limit only if the thread was preempted.
        self.nanos = (self.nanos + gain as i64 - polled.min(limit) as i64).min((limit * MOST_SAVED_LIMITS) as i64);
    }
}
