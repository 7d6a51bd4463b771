//! The last step of joining: from a copy and a seat in the roster until a failover would work.
//!
//! A member waits until the Sentinel of each joined member is ready for it, and its own is ready for each of them. Of
//! any two members the later one checks both directions. So if all have finished, all Sentinels are ready for all, and
//! a member that fails or returns does not change the state of the others.

use config::Endpoint;

use crate::founder::Peer;
use crate::polls::Polls;
use crate::report::Report;

/// Restarts whenever the member has lost its copy, its seat or its link, or has another primary.
#[derive(Debug)]
pub(crate) struct Joining {
    primary: Endpoint,
    since: u64,
    pub is_finished: bool,
}

impl Joining {
    /// Continues `before` if the primary is the same.
    pub fn under(primary: &Endpoint, before: Option<Joining>, now: u64) -> Joining {
        let same = before.filter(|it| it.primary.is(primary));
        same.unwrap_or_else(|| Joining { primary: primary.clone(), since: now, is_finished: false })
    }

    /// `peers` begins with this member. One whose Sentinel `is_unreached` cannot finish itself, and is not awaited.
    pub fn check(&mut self, peers: &[Peer<'_>], polls: &Polls, is_unreached: impl Fn(&Endpoint) -> bool) {
        let (address, own) = peers[0];
        // A replica may know its primary under another address than the listed one.
        let is_primary = |at: &Endpoint| at.is(&self.primary) || peers.iter().any(|(it, its)| its.leads && it.is(at));
        let is_ready = |report: &Report, member: &Endpoint| {
            report.sentinel.as_ref().is_some_and(|sentinel| sentinel.ready.iter().any(|it| it.is(member)))
                && report.view().is_some_and(|view| is_primary(&view.primary))
        };
        let mut joined = peers.iter().filter(|(_, theirs)| theirs.has_joined);
        self.is_finished |= peers[1..].iter().all(|(other, _)| polls.is_answered_since(other, self.since))
            && joined.all(|(other, theirs)| is_ready(theirs, address) && (is_ready(own, other) || is_unreached(other)));
    }
}
