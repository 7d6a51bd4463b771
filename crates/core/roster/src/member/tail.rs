//! The part of a log that the next leader lacks: a winner fetches it (rule 29), or its holder cuts it (rule 28).
//!
//! ```text
//!   A ────────┬─────────┬─────────► P, the former primary: cuts at the fork
//!             │ fetched │ R, a member: continues
//!        S wins         └─ B ─────► S leads
//! ```
//!
//! Both rest on the chain of replication IDs, because equal offsets do not imply equal bytes.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use journal::{History, Relation, ReplId, ReplOffset};

use super::{Member, Moment, State};
use crate::greeting::{Greeting, Role};
use crate::roster::{Roster, VERSION_STEP};
use crate::text::{Fields, Malformed};
use crate::weaken::{Rule, is_weak};

/// What a winner sends to the other members: where its log ends, and its roster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TailRequest {
    pub id: ReplId,
    pub offset: u64,
    pub roster: Roster,
}

impl fmt::Display for TailRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.id, self.offset, self.roster)
    }
}

impl FromStr for TailRequest {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<TailRequest, Malformed> {
        let mut fields = Fields::of(text, ' ');
        let id = ReplId::parse(fields.word()?.as_bytes()).ok_or(Malformed)?;
        let (offset, roster) = (fields.value()?, fields.value()?);
        fields.end(TailRequest { id, offset, roster })
    }
}

/// The history of a replica whose log ends at `end`, and continues under `id`. Its primary may have `sent` one.
pub fn continued_history(mut own: History, end: ReplOffset, id: ReplId, sent: Option<History>) -> History {
    match sent.filter(|_| !is_weak(Rule::CopyForks)) {
        Some(sent) => return sent,
        None if id == own.id => {}
        None if is_weak(Rule::CopyForks) => own.shift(id, end),
        None => own.follow(id, end),
    }
    own
}

impl Member {
    /// The offset up to which this copy's log is known to be committed. A replica learns of commits late.
    pub fn known_committed(&self) -> u64 {
        match &self.state {
            State::Leading(leader) => leader.committed,
            _ => self.known_committed,
        }
    }

    /// A heartbeat in this copy's log reports that offset.
    pub fn note_committed(&mut self, offset: u64) {
        self.known_committed = self.known_committed.max(offset);
    }

    /// Where this copy's log leaves that of the server with this greeting, if that server may have it cut there. The
    /// greeting and its history must be of one moment.
    pub fn fork(&self, at: Moment, own: &History, (greeting, theirs): (&Greeting, &History)) -> Option<u64> {
        let leads = greeting.roster().filter(|_| greeting.role == Role::Leader)?;
        let is_newest = match is_weak(Rule::CutForNewest) {
            true => self.stored.history.epoch()?.rank < leads.rank(),
            false => self.roster()?.reign == leads.reign,
        };
        let may_cut = is_newest && !self.is_primary && matches!(self.state, State::Idle);
        // The leader's log grows, so only its forks count.
        match own.compare(ReplOffset(at.end), theirs, ReplOffset(u64::MAX)) {
            Relation::Diverged(fork) if may_cut => Some(fork.0.saturating_sub(is_weak(Rule::Cut).into())),
            _ => None,
        }
    }

    /// Whether writes after that fork may have been acknowledged. The leader then owes its reign to `DURABILITY FORCE`,
    /// a recovery or a rolled-back disk.
    pub fn may_be_committed(&self, fork: u64) -> bool {
        // A majority has resumed without a whole reign, which may have ended before a heartbeat reported its commits.
        let missed = self.stored.history.first_after(fork).zip(self.roster());
        let is_forgotten =
            missed.is_some_and(|(epoch, roster)| roster.version >= epoch.rank.1.saturating_add(VERSION_STEP));
        self.predates_force() || is_forgotten || fork < self.known_committed
    }

    /// Whether this copy's data end before a `DURABILITY FORCE`, so that the leader may lack any of its writes.
    pub fn predates_force(&self) -> bool {
        // Founding and reseating add one to the generation, and a forced one is a time.
        let epoch = self.stored.history.epoch().zip(self.roster());
        epoch.is_some_and(|(epoch, roster)| roster.generation.saturating_sub(epoch.rank.0.max(1)) > 1)
    }

    /// From [`Member::fork`] until the data match the log again, this copy is no candidate and no donor.
    pub fn set_cutting(&mut self, is_cutting: bool) {
        self.is_cutting = is_cutting;
    }

    /// The log now ends at the fork, durably.
    pub fn log_cut(&mut self, fork: u64) {
        debug_assert!(self.is_cutting, "precondition: a cut is announced first");
        debug_assert!(!self.is_primary && matches!(self.state, State::Idle), "rule 28: no candidate cuts its log");
        self.is_unsaved |= self.stored.history.cut(fork);
        if let Some(inherited) = self.stored.marks.inherited.as_mut().filter(|it| **it > fork) {
            (*inherited, self.is_unsaved) = (fork, true);
        }
        for offset in [&mut self.known_committed, &mut self.last_committed, &mut self.data_end] {
            *offset = fork.min(*offset);
        }
    }

    /// The roster of this winner, if other members may have more than it has. A primary that hands over has sent
    /// everything, and an unverified winner leaves the lead to a member with more (rule 9).
    pub fn wants_tail(&self) -> Option<&Roster> {
        let has_replaced = matches!(self.state, State::Won { failed: Some(_), .. });
        self.roster().filter(|_| has_replaced && !self.is_primary && !self.is_unverified())
    }

    /// The addresses of the other members that have reported lately, without the replaced primary.
    pub fn donors(&self, now: u64) -> BTreeSet<&str> {
        let (State::Won { failed, .. }, Some(roster)) = (&self.state, self.roster()) else { return BTreeSet::new() };
        let members = self.reports(now).filter(|(_, it)| roster.members.contains(&it.copy) && Some(it.copy) != *failed);
        members.map(|(address, _)| address).collect()
    }

    /// The winner of this roster, whose log has the replication ID `id`, asks for the rest of this one. Returns whether
    /// it may have that.
    pub fn donate(&mut self, at: Moment, roster: &Roster, own: &History, id: &ReplId) -> bool {
        self.learn(at, roster);
        let is_newest = self.roster().is_some_and(|newest| newest.reign == roster.reign);
        let continues = own.covers(id, ReplOffset(at.end)) || is_weak(Rule::Level);
        is_newest && self.is_member() && !self.is_cutting && continues
    }

    /// Whether this replica receives the stream of a reign that is over. It would have to cut whatever else arrives.
    pub fn follows_former_reign(&self) -> bool {
        self.link.reign.zip(self.roster()).is_some_and(|(reign, roster)| reign != roster.reign)
    }
}
