//! What a server does when it learns of a newly decided roster.

use newtypes::LogLevel;

use super::compare::Premise;
use super::{Member, Moment, State};
use crate::roster::Roster;
use crate::stored::{Marks, Proof};

impl Member {
    /// Takes note of a decided roster.
    pub(super) fn learn(&mut self, at: Moment, roster: &Roster) {
        if !self.is_on() || self.shard.is_some_and(|shard| shard != roster.group) {
            return;
        }
        if !roster.supersedes(self.stored.roster.as_ref()) {
            if self.stored.roster.as_ref().is_some_and(|own| own.group != roster.group) {
                self.foreign = Some(roster.clone());
            }
            return;
        }
        if self.is_outdated_by(roster) {
            self.warn("this server's directory was cloned or rolled back, so it no longer counts as in sync");
            self.discard_copy(at.now);
        }
        let before = self.stored.roster.replace(roster.clone());
        (self.is_unsaved, self.proposer, self.unfinished_since) = (true, None, None);
        self.peers.restart_requests();
        self.review_verification(at.now, roster);
        self.update_marks(at, before.as_ref(), roster);
        self.log_change(before.as_ref(), roster);
        let (me, was_active) = (self.stored.copy, before.as_ref().is_some_and(|before| before.is_active));
        let is_member = self.is_member();
        match &mut self.state {
            State::Leading(leader) if leader.reign == roster.reign => {
                if let Some(before) = &before {
                    leader.decided(at.now, before, roster);
                    self.drops += before.members.difference(&roster.members).count() as u64;
                }
                if !roster.is_active {
                    self.enter(at.now, State::Idle);
                }
                self.wants_announcement = true;
            }
            State::Candidate(it) if it.reign == roster.reign => {
                self.handed_over_at = it.is_planned.then_some(at.now);
                let failed = it.replaces.filter(|primary| *primary != me && !it.is_planned);
                let won = State::Won { reign: it.reign, is_forced: false, failed };
                self.enter(at.now, won);
                if before.is_none() && self.shard.is_none() {
                    self.premise = Some(Premise::NewGroup);
                }
            }
            // The mode was switched off, so the promotion needs no decision.
            State::Candidate(it) if !roster.is_active && !self.is_primary => {
                let won = State::Won { reign: it.reign, is_forced: false, failed: None };
                self.enter(at.now, won);
            }
            State::Candidate(it) if is_member && (roster.primary == me || Some(roster.primary) == it.replaces) => {}
            State::Candidate(_) if !roster.is_active && !was_active => {}
            _ => {
                let is_replaced = self.is_primary && roster.primary != me && (roster.is_active || was_active);
                if is_replaced && !self.is_deposed && Some(roster.primary) == self.stored.marks.former {
                    self.warn("this server may have lost data since it led, and refuses commands on data");
                } else if is_replaced && !self.is_deposed {
                    self.warn("another copy has been made the primary; this server refuses commands on data");
                } else if !self.is_primary && !matches!(self.state, State::Idle) {
                    self.warn("takeover refused: this copy is not in sync, or another has taken over");
                }
                self.is_deposed |= is_replaced;
                self.premise = None;
                self.enter(at.now, State::Idle);
                if !self.is_primary {
                    self.succeed_if_chosen(at, before.as_ref(), roster);
                }
            }
        }
        if !roster.is_active {
            (self.last_committed, self.unverified, self.premise) = (0, None, None);
            self.stored.marks = Marks::default();
            self.set_proof(Proof::None);
            self.forget_history();
        }
    }

    fn log_change(&mut self, before: Option<&Roster>, roster: &Roster) {
        let Roster { version, primary, .. } = roster;
        let (copies, witnesses) = (roster.members.len(), roster.witnesses.len());
        let has_shrunk = before.is_some_and(|before| before.members.len() > copies);
        let me = if self.is_member() { "in sync" } else { "not in sync" };
        let text = match roster.is_active {
            true => format!("primary {primary}, {copies} in-sync copies, {witnesses} witnesses; this copy is {me}"),
            false => "the mode is switched off, and replication is asynchronous".to_owned(),
        };
        let level = if has_shrunk || !roster.is_active { LogLevel::Warning } else { LogLevel::Notice };
        let is_detail = roster.is_active && !self.servers.listed.is_empty();
        let text = format!("Durability: roster version {version}: {text}");
        self.log.push((if is_detail { LogLevel::Verbose } else { level }, text));
        if is_detail && before.is_none_or(|before| before.members.len() != copies) {
            let (listed, own) = (self.servers.listed.len(), if self.is_member() { "including" } else { "without" });
            self.log.push((level, format!("Group: {copies} of {listed} members are in sync, {own} this one")));
        }
    }
}
