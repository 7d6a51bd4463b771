//! Checks a copy that has come from a disk against the other members (rules 9 and 10).
//!
//! A proof cannot show that the whole directory was rolled back or cloned, because it is part of that directory. But the stream of one
//! copy ID only grows, so such a disk holds a prefix of it, and its offset shows that.
//!
//! ```text
//!   restart ─► unverified ─┬─ follows, and reaches the leader's offset ───────────► verified
//!                          ├─ follows, below its earlier acknowledgement ─────────► a new copy ID
//!                          ├─ leads, and commits ─────────────────────────────────► verified
//!                          └─ leads, and a member has more ─► behind ─ follows ─► …
//! ```

use super::{Member, Moment, State};
use crate::greeting::{Claim, Detail, Greeting};
use crate::id::CopyId;
use crate::roster::Roster;
use crate::stored::Proof;
use crate::weaken::{Rule, is_weak};

/// A copy that has kept its ID through a restart, and has not been compared since.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unverified {
    /// What it has loaded or acknowledged. Bytes that it has appended as a primary do not count.
    pub end: u64,
    /// With intact files, no member could have more.
    pub is_foremost: bool,
    /// A member that has more.
    pub ahead: Option<CopyId>,
}

impl Member {
    /// Whether this copy has left the lead to a member that has more. It keeps its ID, in case that member turns out to be dropped.
    pub fn is_behind(&self) -> bool {
        let ahead = self.unverified.and_then(|it| it.ahead);
        ahead.zip(self.roster()).is_some_and(|(ahead, roster)| roster.members.contains(&ahead))
    }

    /// A replica's greeting. The last `keepalive_bytes` of its stream change no data.
    pub fn introduction(&self, at: Moment, keepalive_bytes: u64, is_electable: bool) -> Greeting {
        let end = self.unverified.map_or(at.end, |it| it.end);
        let data_end = end.min(at.end.saturating_sub(keepalive_bytes));
        let claim = Claim { copy: self.stored.copy, process: self.process, end, data_end, is_electable };
        Greeting { detail: Detail::Claim(claim), ..self.greeting() }
    }

    /// Answers a replica's greeting. A primary that was replaced or wiped learns so here at the latest. `is_duplicate`: another
    /// process is connected under the copy ID that it claims.
    pub fn greeted(&mut self, at: Moment, greeting: &Greeting, is_duplicate: bool) -> Greeting {
        if let Some(roster) = &greeting.roster {
            self.learn(at, roster);
            self.advance(at);
        }
        let Some(claim) = greeting.claim() else { return self.greeting() };
        self.compare(at.now, claim);
        let mut is_rejected = false;
        if let State::Leading(leader) = &mut self.state {
            let has_shrunk = leader.offset_of(claim.copy).is_some_and(|acknowledged| claim.end < acknowledged);
            is_rejected = (is_duplicate || has_shrunk) && !is_weak(Rule::Unique);
            if !is_rejected {
                leader.introduced(claim);
            }
        }
        Greeting { detail: Detail::Answer { end: at.end, is_rejected }, ..self.greeting() }
    }

    /// An unverified leader steps down for a member that has more.
    fn compare(&mut self, now: u64, claim: Claim) {
        let (State::Leading(leader), Some(own), Some(roster)) = (&self.state, self.unverified, self.roster()) else {
            return;
        };
        let is_other_member = claim.copy != self.stored.copy && roster.members.contains(&claim.copy);
        // After its first handshake a replica has bytes of this reign.
        let has_more = is_other_member && claim.data_end > own.end && !leader.knows(claim.process);
        // The surplus may be uncommitted. That suspicion is worth a failover, but not stopping the group.
        let can_take_over = claim.is_electable && !roster.witnesses.is_empty();
        if has_more && (can_take_over || own.is_foremost) && !is_weak(Rule::Compare) {
            self.warn(&format!(
                "this server has restarted at offset {}, and member {} has data up to {}. It leaves the lead to that member",
                own.end, claim.copy, claim.data_end
            ));
            self.unverified = Some(Unverified { ahead: Some(claim.copy), ..own });
            self.set_proof(Proof::None);
            self.enter(now, State::Idle);
        }
    }

    /// This replica acknowledges a leader's stream up to `offset`.
    pub(super) fn catch_up(&mut self, offset: u64) {
        let unverified = self.unverified.filter(|_| offset < self.link.leader_end);
        self.unverified = unverified.map(|it| Unverified { end: it.end.max(offset), is_foremost: false, ..it });
    }

    /// Whether a decided roster shows that another process has led under this copy ID. A primary saves each version before it
    /// proposes the next, so its own file is at most one behind.
    pub(super) fn is_outdated_by(&self, roster: &Roster) -> bool {
        let is_own_reign = matches!(&self.state, State::Leading(leader) if leader.reign == roster.reign);
        let skips = self.roster().is_some_and(|own| roster.rank() > (own.generation, own.version + 1));
        let names_this_copy = roster.primary == self.stored.copy && !roster.witnesses.is_empty();
        names_this_copy && skips && !is_own_reign && !is_weak(Rule::Compare)
    }
}
