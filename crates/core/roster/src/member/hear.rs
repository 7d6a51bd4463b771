//! What a server does with the calls and answers of the witnesses (rules 1, 18 and 23).

use super::{Member, Moment, State};
use crate::proposer::Outcome;
use crate::weaken::{Rule, is_weak};
use crate::witness::Record;

impl Member {
    /// A Sentinel calls. It knows `electorate` Sentinels in its group, itself included. With 0 it gives up its seat.
    pub fn add_sentinel(&mut self, now: u64, name: &str, electorate: usize) {
        self.peers.add_sentinel(now, name, electorate);
    }

    /// A Sentinel has closed its last connection.
    pub fn sentinel_disconnected(&mut self, name: &str) {
        self.peers.disconnected(name);
    }

    /// Whether a record may count as a vote or a confirmation: its witness is not known to have saved a later one (rule
    /// 23).
    pub fn trusts(&self, record: &Record) -> bool {
        !self.peers.is_outdated(record) || is_weak(Rule::Stamps)
    }

    /// Before each tick, whether no client has read or written data lately. A leader then sends fewer heartbeats, and asks for fewer stamps.
    pub fn set_idle(&mut self, is_idle: bool) {
        if let State::Leading(leader) = &mut self.state {
            leader.is_idle = is_idle;
        }
    }

    /// A witness has answered.
    pub fn hear(&mut self, at: Moment, name: &str, record: &Record) {
        if !self.trusts(record) {
            return self.peers.ask_for_stamp(at.now, name, self.stored.roster.as_ref());
        }
        if !self.peers.heard(at.now, name, record) {
            return;
        }
        if let Some(roster) = &record.newest {
            self.learn(at, roster);
        }
        if self.has_member_list() && !is_weak(Rule::Stamps) {
            for outdated in self.peers.note_stamps(record, self.stored.roster.as_ref()) {
                self.proposer.iter_mut().for_each(|proposer| proposer.withdraw(outdated));
            }
        }
        self.confirm_verification(name, record);
        let adds_me = record.accepted.as_ref().is_some_and(|(_, next)| next.members.contains(&self.stored.copy));
        if adds_me && !self.is_member() && record.newest == self.stored.roster {
            self.unfinished_since.get_or_insert(at.now);
        }
        let first_quorum = (self.peers.electorate(at.now) / 2 + 1).max(self.settings.founding_witnesses);
        match self.proposer.as_mut().and_then(|it| it.hear(at.now, name, record, first_quorum, &mut self.random)) {
            Some(Outcome::Decided(roster)) => {
                self.proposer = None;
                self.learn(at, &roster);
            }
            Some(Outcome::Nothing) => (self.proposer, self.unfinished_since) = (None, None),
            None => {}
        }
        self.advance(at);
        self.review(at);
        let State::Leading(leader) = &self.state else { return };
        if self.has_member_list() && self.proposer.is_none() && self.peers.needs_stamp(at.now, name, leader.is_idle) {
            self.peers.ask_for_stamp(at.now, name, self.stored.roster.as_ref());
        }
    }
}
