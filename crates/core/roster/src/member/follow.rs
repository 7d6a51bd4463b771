//! A replica's side: whom it may follow, and what it acknowledges (rule 6).
//!
//! | The server at the other end | A member | Another replica that knows the roster |
//! |---|---|---|
//! | leads under the newest roster known | follows | follows |
//! | is a primary of the group that does not | refuses | refuses |
//! | is a replica in the group | refuses | follows as a newcomer, unless it is listed in a group or named cluster, or its former copy ID is a member |
//! | is not in the mode | refuses | follows, as a newcomer |
//! | leads another group | follows if it was sent there, as a newcomer | follows, as a newcomer |

use std::fmt;

use super::{Member, Moment, State};
use crate::greeting::{Detail, Greeting, Role};
use crate::id::{CopyId, Reign};
use crate::leader::{Ack, Notice};
use crate::roster::Announcement;
use crate::weaken::{Rule, is_weak};

/// What a replica may follow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Upstream {
    /// It holds every committed write, so no other check of its data is needed.
    Leader,
    /// It is outside the protocol.
    Unverified,
}

/// Why a replica keeps its data instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    NotLeader,
    OtherGroup,
}

#[derive(Default, Debug)]
pub(super) struct Link {
    /// The reign whose stream this replica receives.
    pub reign: Option<Reign>,
    /// The highest acknowledgement of this copy.
    pub acked: Option<(Reign, u64)>,
    /// The end of the leader's stream at the handshake; 0 if it did not say.
    pub leader_end: u64,
    /// The copy ID that this replica has given up at the request of this reign.
    pub resigned: Option<(Reign, CopyId)>,
    /// A command has named the primary since the last handshake that succeeded.
    pub is_ordered: bool,
    /// The last handshake was refused.
    pub has_refused: bool,
    /// The primary has no roster. Once its stream begins, the recorded history no longer describes the data.
    pub has_no_reigns: bool,
}

impl Link {
    pub fn redirect(&mut self) {
        (self.reign, self.is_ordered, self.has_refused) = (None, true, false);
    }
}

impl Member {
    pub fn greeting(&self) -> Greeting {
        let role = match self.state {
            State::Leading(_) => Role::Leader,
            _ if self.is_primary => Role::Primary,
            _ => Role::Replica,
        };
        Greeting { role, roster: self.stored.roster.clone(), detail: Detail::None }
    }

    /// Repeats the roster in the stream, for a replica that may have missed it.
    pub fn announce_roster(&mut self) {
        self.wants_announcement |= self.leads() || self.is_primary && self.has_closed();
    }

    /// Judges the server at the other end of a new link. `greeting` is `None` if it does not know the handshake. A primary that
    /// `hands_over` asks that server to take over, so it cannot lead yet.
    pub fn judge(&mut self, at: Moment, greeting: Option<&Greeting>, hands_over: bool) -> Result<Upstream, Refusal> {
        let verdict = self.judge_upstream(at, greeting, hands_over);
        self.link.has_refused = verdict.is_err();
        self.link.leader_end =
            if let Some(Detail::Answer { end, .. }) = greeting.map(|it| it.detail) { end } else { 0 };
        if verdict == Ok(Upstream::Leader) && greeting.is_some_and(Greeting::rejects_claim) {
            self.warn("this server's directory was cloned or rolled back, so it joins under a new copy ID");
            // A group excludes a clone by its address, so there no other server has this ID.
            if !self.has_member_list() {
                self.stored.marks.rejected = Some(self.stored.copy);
            }
            self.discard_copy(at.now);
        }
        verdict
    }

    fn judge_upstream(
        &mut self,
        at: Moment,
        greeting: Option<&Greeting>,
        hands_over: bool,
    ) -> Result<Upstream, Refusal> {
        self.link.reign = None;
        let role = greeting.map(|greeting| greeting.role);
        let theirs = greeting.and_then(|greeting| greeting.roster.as_ref());
        // Right after CLUSTER REPLICATE the primary's shard ID may be unknown. A link made now would never acknowledge.
        let is_of_other_shard = theirs.zip(self.shard).is_some_and(|(it, shard)| it.is_active && it.group != shard);
        if role == Some(Role::Leader) && is_of_other_shard {
            return Err(Refusal::OtherGroup);
        }
        if let (Some(theirs), Some(own)) = (theirs, &self.stored.roster)
            && theirs.group != own.group
        {
            let was_sent = self.link.is_ordered && role == Some(Role::Leader);
            if self.is_member() && !was_sent || own.is_active && self.shard.is_some() {
                return Err(Refusal::OtherGroup);
            }
            self.leave(at.now);
        }
        if let Some(theirs) = theirs {
            self.learn(at, theirs);
            if role == Some(Role::Leader) && self.is_rival(theirs) {
                // That leader was never compared with this log, so any part of it may be committed.
                self.note_committed(at.end);
            }
            let own_ids = [Some(self.stored.copy), self.stored.marks.former];
            if role == Some(Role::Leader) && own_ids.contains(&Some(theirs.primary)) {
                // This server was started from a copy of the primary's directory.
                self.discard_copy(at.now);
                self.stored.marks.former = None;
            }
        }
        let upstream = match (self.roster(), theirs) {
            (None, _) => Upstream::Unverified,
            (Some(own), Some(theirs)) if role == Some(Role::Leader) && theirs.reign == own.reign => Upstream::Leader,
            _ if is_weak(Rule::Follow) => Upstream::Leader,
            (Some(_), Some(_)) if hands_over && role == Some(Role::Replica) => return Ok(Upstream::Leader),
            (Some(_), Some(_)) if role != Some(Role::Replica) => return Err(Refusal::NotLeader),
            _ if self.is_member() => return Err(Refusal::NotLeader),
            // It finds the leader by itself, and only the leader can show which of its writes are obsolete.
            (Some(_), Some(_)) if self.is_listed() => return Err(Refusal::NotLeader),
            (Some(own), Some(_)) if self.stored.marks.former.is_some_and(|former| own.members.contains(&former)) => {
                return Err(Refusal::NotLeader);
            }
            (Some(_), None) if self.link.is_ordered => {
                self.leave(at.now);
                Upstream::Unverified
            }
            (Some(_), _) => {
                // It may have been added without knowing it.
                self.discard_copy(at.now);
                Upstream::Unverified
            }
        };
        self.link.reign = theirs.map(|theirs| theirs.reign).filter(|_| upstream == Upstream::Leader);
        self.link.is_ordered = false;
        self.link.has_no_reigns = theirs.is_none();
        Ok(upstream)
    }

    /// Whether this server is a member of a group, and not a standby, or a node of a named cluster.
    fn is_listed(&self) -> bool {
        !self.servers.listed.is_empty() || self.settings.is_group && self.settings.is_shard
    }

    /// The stream has brought a roster. Only the leader of its reign appends one, so what follows is that reign's stream.
    pub fn announced(&mut self, at: Moment, announcement: &Announcement) {
        let roster = &announcement.roster;
        self.learn(at, roster);
        if self.roster().is_some_and(|own| own.reign == roster.reign) {
            self.link.reign = Some(roster.reign);
        }
        if roster.is_active && self.roster().is_some_and(|own| own.group == roster.group) {
            self.enter_epoch(roster, at.end);
        }
        self.resign_if_asked(at.now, announcement);
    }

    /// The acknowledgement for a copy that holds the stream up to `offset`, unless the stream's reign is over. That refusal is the
    /// fence: a deposed primary waits for its successor.
    pub fn acknowledge(&mut self, now: u64, offset: u64) -> Option<Ack> {
        if std::mem::take(&mut self.link.has_no_reigns) {
            self.forget_history();
        }
        let (roster, reign) = (self.roster()?, self.link.reign?);
        if reign != roster.reign && !is_weak(Rule::Follow) {
            return None;
        }
        debug_assert!(
            self.link.resigned.is_none_or(|(_, copy)| copy != self.stored.copy),
            "rule 11: a resigned ID is gone"
        );
        debug_assert!(!self.leads(), "rule 8: a server that acknowledges does not lead");
        let primary = roster.primary;
        if self.link.acked.is_none_or(|(before, acked)| before != reign || acked < offset) {
            self.link.acked = Some((reign, offset));
            if let Some((_, at)) = self.leases.last.replace((primary, now)).filter(|(before, _)| *before != primary) {
                self.leases.earlier = self.leases.earlier.max(at);
            }
        }
        self.catch_up(offset);
        let notice =
            self.link.resigned.filter(|(asked_in, _)| *asked_in == reign).map(|(_, copy)| Notice::Resigned(copy));
        Some(Ack { copy: self.stored.copy, reign, offset, notice })
    }

    /// Whether this copy has acknowledged anything in the newest reign. For a former primary, that ends its lease (rule 8).
    pub fn has_acknowledged_reign(&self) -> bool {
        self.roster().zip(self.link.acked).is_some_and(|(roster, (reign, _))| roster.reign == reign)
    }

    /// What a replica that is shutting down sends in place of an acknowledgement, so that writes do not wait a timeout for it.
    pub fn leaving(&self) -> Option<Ack> {
        Some(Ack { copy: self.stored.copy, reign: self.link.reign?, offset: 0, notice: Some(Notice::Leaving) })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Refusal::NotLeader => "it does not lead under the newest roster of this group",
            Refusal::OtherGroup => "it belongs to another group",
        })
    }
}
