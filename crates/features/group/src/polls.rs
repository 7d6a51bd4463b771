//! When each listed address is asked, and what it has answered last. Times are monotonic milliseconds.

use config::Endpoint;

use crate::report::Report;

/// A request whose result has not come after this long, as during a slow lookup, counts as failed.
const OVERDUE_MS: u64 = 3_000;

/// The result of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    Report(Box<Report>),
    /// A server without a group.
    NoGroup,
    /// A server that is too old to run beside this one. It counts as unreachable, so it may have any data and any role.
    OldRelease,
    LoginRefused,
    Unreachable,
}

#[derive(Debug)]
struct Poll {
    address: Endpoint,
    /// When the last request was sent.
    asked_at: Option<u64>,
    is_pending: bool,
    /// Since the last request, that server has shown that it has changed.
    is_outdated: bool,
    /// With the time of its request.
    last: Option<(u64, Answer)>,
}

/// One request at a time for each address.
#[derive(Debug, Default)]
pub(crate) struct Polls(Vec<Poll>);

impl Polls {
    /// Forgets all other addresses, and returns those of these that are to be asked now. One that was last asked before
    /// `outdated_at` is asked at once.
    pub fn due(&mut self, now: u64, wanted: &[Endpoint], period_ms: u64, outdated_at: u64) -> Vec<Endpoint> {
        self.0.retain(|poll| poll.is_pending || wanted.iter().any(|address| address.is(&poll.address)));
        for address in wanted {
            if self.find(address).is_none() {
                let address = address.clone();
                self.0.push(Poll { address, asked_at: None, is_pending: false, is_outdated: false, last: None });
            }
        }
        let is_due = |at: u64| at < outdated_at || now >= at + period_ms;
        let due =
            self.0.iter_mut().filter(|poll| !poll.is_pending && (poll.is_outdated || poll.asked_at.is_none_or(is_due)));
        due.map(|poll| {
            (poll.asked_at, poll.is_pending, poll.is_outdated) = (Some(now), true, false);
            poll.address.clone()
        })
        .collect()
    }

    pub fn answered(&mut self, address: &Endpoint, answer: Answer) {
        if let Some(poll) = self.0.iter_mut().find(|poll| poll.address.is(address)) {
            (poll.is_pending, poll.last) = (false, poll.asked_at.map(|at| (at, answer)));
        }
    }

    /// The server with this run ID says that it leads. Returns whether its last report disagrees, and so is due again.
    pub fn leader_called(&mut self, run_id: &[u8]) -> bool {
        let denies =
            |last: &(u64, Answer)| matches!(&last.1, Answer::Report(it) if it.run_id.as_bytes() == run_id && !it.leads);
        let poll = self.0.iter_mut().find(|poll| poll.last.as_ref().is_some_and(denies));
        poll.map(|poll| poll.is_outdated = true).is_some()
    }

    /// The current answer of an address; `None` while the first one is awaited.
    pub fn answer(&self, now: u64, address: &Endpoint) -> Option<&Answer> {
        let poll = self.find(address)?;
        let is_overdue = poll.is_pending && poll.asked_at.is_some_and(|at| now >= at + OVERDUE_MS);
        if is_overdue { Some(&Answer::Unreachable) } else { poll.last.as_ref().map(|(_, answer)| answer) }
    }

    /// That answer, if it is a report.
    pub fn report(&self, now: u64, address: &Endpoint) -> Option<&Report> {
        match self.answer(now, address)? {
            Answer::Report(report) => Some(report),
            _ => None,
        }
    }

    /// Whether the last answer of an address, if it is polled at all, was requested at that time or later.
    pub fn is_answered_since(&self, address: &Endpoint, since: u64) -> bool {
        self.find(address).is_none_or(|poll| poll.last.as_ref().is_some_and(|(at, _)| *at >= since))
    }

    fn find(&self, address: &Endpoint) -> Option<&Poll> {
        self.0.iter().find(|poll| poll.address.is(address))
    }
}
