//! What a server reports about itself, and what it does with new commands on data.

use super::{Member, State};
use crate::id::CopyId;
use crate::roster::{Roster, Seat};
use crate::weaken::{Rule, is_weak};

/// After so many timeouts without a commit, new commands are refused.
pub const STALL_TIMEOUTS: u64 = 3;
/// After so many, the connections that wait for a reply are closed.
const CLOSE_TIMEOUTS: u64 = 10;

/// Why a server does not commit, or cannot take over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    TooFewWitnesses,
    NoMajority,
    TooFewCopies,
    NotMember,
    Replaced,
    NoWitnesses,
    OtherGroup,
    HandedOver,
    NoLeader,
    AwaitingMembers,
    Behind,
}

impl Reason {
    /// The name in INFO.
    pub fn name(self) -> &'static str {
        match self {
            Reason::TooFewWitnesses => "too-few-witnesses",
            Reason::NoMajority => "no-witness-majority",
            Reason::TooFewCopies => "too-few-copies",
            Reason::NotMember => "not-a-member",
            Reason::Replaced => "replaced",
            Reason::NoWitnesses => "no-witnesses",
            Reason::OtherGroup => "other-group",
            Reason::HandedOver => "handed-over",
            Reason::NoLeader => "no-leader",
            Reason::AwaitingMembers => "awaiting-members",
            Reason::Behind => "behind",
        }
    }

    /// The explanation in errors and log lines.
    pub fn text(self) -> &'static str {
        match self {
            Reason::TooFewWitnesses => {
                "a first roster needs at least three Rubellite Sentinels or cluster nodes, and a majority of all. \
                 Without them, use DURABILITY FORCE"
            }
            Reason::NoMajority => "no majority of the witnesses answers",
            Reason::TooFewCopies => "fewer copies are in sync than durability-min-copies requires",
            Reason::NotMember => {
                "this copy may lack committed writes. If no complete copy is left, use DURABILITY FORCE on the best one"
            }
            Reason::AwaitingMembers => {
                "this server has restarted, and an in-sync copy that has not connected may have newer data. Start that \
                 server, or use DURABILITY FORCE if its data are gone"
            }
            Reason::Behind => {
                "a replica has data that this server lacks. Promote that replica, with DURABILITY FORCE if it refuses"
            }
            Reason::Replaced => "another copy has been made the primary",
            Reason::HandedOver => {
                "FAILOVER has named a successor. Use REPLICAOF NO ONE there, or DURABILITY FORCE here if it is down"
            }
            Reason::NoLeader => "the primary that this replica is pointed at does not lead its group",
            Reason::NoWitnesses => "the group has no witnesses. Use FAILOVER on the primary, or DURABILITY FORCE",
            Reason::OtherGroup => {
                "the witnesses know another group under this name. Use DURABILITY FORCE to replace it"
            }
        }
    }
}

/// `durability_state`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    Off,
    Leading,
    /// A primary that has committed nothing for three timeouts.
    Stalled(Reason),
    TakingOver,
    Following,
    /// A primary that cannot lead, or a replica that is neither a member nor on its way to being one.
    Outside(Reason),
}

impl Standing {
    pub fn name(self) -> &'static str {
        match self {
            Standing::Off => "off",
            Standing::Leading => "leading",
            Standing::Stalled(_) => "stalled",
            Standing::TakingOver => "taking-over",
            Standing::Following => "following",
            Standing::Outside(_) => "outside",
        }
    }

    pub fn reason(self) -> Option<Reason> {
        match self {
            Standing::Stalled(reason) | Standing::Outside(reason) => Some(reason),
            _ => None,
        }
    }
}

/// For `INFO durability` and `DURABILITY STATUS`.
#[derive(Clone, Debug)]
pub struct Status {
    pub standing: Standing,
    /// That of the standing, or why a replica refuses its primary or cannot take over.
    pub reason: Option<Reason>,
    pub copy: CopyId,
    pub is_member: bool,
    pub roster: Option<Roster>,
    /// On the leader, the offset that each other member has acknowledged.
    pub members: Vec<(CopyId, Option<u64>)>,
    /// Each witness, and whether it has answered lately.
    pub witnesses: Vec<(Seat, bool)>,
    /// Without a roster, the number of possible witnesses that have answered lately.
    pub witnesses_up: usize,
    /// How many copies a commit needs.
    pub min_copies: usize,
    /// How many members this process has removed.
    pub drops: u64,
}

/// A reign in which `durability-min-copies` lets no member be dropped, from the roster or from the leader's open proposal.
#[derive(Clone, Copy, Debug)]
pub struct MinimalReign<'a> {
    pub roster: &'a Roster,
    /// When this server began to lead.
    pub since: u64,
    /// The shortest timeout that a successor may know.
    pub timeout_ms: u64,
}

impl Member {
    /// This server's reign, if it is such a one. A group's size does not count, because a successor of 0.7.0 needs no more copies.
    pub fn minimal_reign(&self) -> Option<MinimalReign<'_>> {
        let least = self.servers.least_copies(&self.stored, self.settings.min_copies);
        let (State::Leading(leader), 2..) = (&self.state, least) else { return None };
        let terms = self.terms()?;
        let (roster, next) = (terms.roster, terms.proposal.unwrap_or(terms.roster));
        let is_minimal = roster.members.len().max(next.members.len()) <= least && next.is_active;
        let timeout_ms =
            if is_weak(Rule::WitnessLease) { u32::MAX } else { roster.timeout_ms.min(next.timeout_ms) }.into();
        is_minimal.then_some(MinimalReign { roster, since: leader.since, timeout_ms })
    }

    pub fn standing(&self, now: u64) -> Standing {
        let is_stalled = self.stood_still(now, STALL_TIMEOUTS);
        match (&self.state, self.roster()) {
            _ if !self.is_on() => Standing::Off,
            (State::Leading(leader), Some(_)) if is_stalled => {
                Standing::Stalled(if self.terms().is_some_and(|terms| leader.lacks_copies(now, terms)) {
                    Reason::TooFewCopies
                } else {
                    Reason::NoMajority
                })
            }
            (State::Leading(_), _) => Standing::Leading,
            (State::Candidate(_), roster) if is_stalled => Standing::Stalled(match roster {
                Some(_) => Reason::NoMajority,
                None if self.foreign.is_some() => Reason::OtherGroup,
                None => Reason::TooFewWitnesses,
            }),
            (State::Comparing(_), _) if is_stalled => Standing::Stalled(Reason::AwaitingMembers),
            (State::Candidate(_) | State::Won { .. } | State::Comparing(_), _) => Standing::TakingOver,
            (State::Idle, _) if self.is_primary && self.is_behind() => Standing::Outside(Reason::Behind),
            (State::Idle, Some(_)) if self.is_primary && !self.is_member() => Standing::Outside(Reason::NotMember),
            (State::Idle, Some(roster)) if self.is_primary && roster.primary == self.stored.copy => {
                Standing::TakingOver
            }
            (State::Idle, None) if self.is_primary && !self.is_deposed => Standing::TakingOver,
            (State::Idle, Some(roster)) if self.is_primary && roster.witnesses.is_empty() => {
                Standing::Outside(Reason::HandedOver)
            }
            (State::Idle, _) if self.is_primary => Standing::Outside(Reason::Replaced),
            (State::Idle, Some(roster)) if self.is_member() || self.link.reign == Some(roster.reign) => {
                Standing::Following
            }
            (State::Idle, _) => Standing::Outside(Reason::NotMember),
        }
    }

    /// Whether the clients that wait for a commit have waited long enough.
    pub fn is_overdue(&self, now: u64) -> bool {
        self.is_on() && self.stood_still(now, CLOSE_TIMEOUTS)
    }

    fn stood_still(&self, now: u64, timeouts: u64) -> bool {
        let since = match &self.state {
            State::Leading(leader) => leader.progress_at,
            _ => self.state_since,
        };
        self.is_primary && now.saturating_sub(since) >= timeouts * self.timeout()
    }

    fn obstacle_of_replica(&self, now: u64) -> Option<Reason> {
        match self.state {
            _ if self.is_primary => None,
            State::Candidate(_) if now.saturating_sub(self.state_since) >= self.timeout() => Some(Reason::NoMajority),
            _ => self.link.has_refused.then_some(Reason::NoLeader),
        }
    }

    pub fn status(&self, now: u64) -> Status {
        let offset = |copy: CopyId| match &self.state {
            State::Leading(leader) => leader.offset_of(copy),
            _ => None,
        };
        let members = self.roster().iter().flat_map(|it| &it.members).map(|copy| (*copy, offset(*copy))).collect();
        let seats = self.roster().into_iter().flat_map(|roster| &roster.witnesses);
        Status {
            standing: self.standing(now),
            reason: self.standing(now).reason().or(self.obstacle_of_replica(now)),
            copy: self.stored.copy,
            is_member: self.is_member(),
            roster: self.stored.roster.clone(),
            members,
            witnesses: seats.map(|seat| (seat.clone(), self.peers.is_up(now, seat))).collect(),
            witnesses_up: self.peers.up(now, self.roster()),
            min_copies: self.min_copies(),
            drops: self.drops,
        }
    }
}
