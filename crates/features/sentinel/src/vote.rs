//! Votes: who leads in this epoch?
//!
//! ```text
//!   candidate                         the others, and the candidate itself
//!   epoch := current + 1   ──ask──►   epoch newer than this group's last vote and its configuration?
//!                                       yes: my vote in this epoch is yours, now and after a crash
//!                          ◄──────    whom I voted for, and in which epoch
//!   leader, when max(majority of all Sentinels ever seen, quorum) voted for it in its epoch
//! ```
//!
//! One Sentinel has one vote per epoch and group, so two leaders of one epoch would need two majorities. That holds
//! through crashes because a vote is saved before it is told (the contract of [`crate::Action::Save`]), and our own
//! counts for us only once its save is durable.
//!
//! Redis also refuses an epoch below its current one, which all groups share. When many primaries fail together, the elections of one
//! group then keep the others from voting. Such a refusal counts as a lost vote here, so the candidate tries again.
//!
//! A primary that comes back may go on because we have just named it. Then nobody gets our vote for a second, in which
//! all candidates see that it is back. That does not apply to the primary of a roster that is replaced for a failed start.
//!
//! Where the original counts votes of the newest epoch that it knows, and asks for votes in it, here both are of the
//! failover's own epoch: the two differ when somebody else has begun a later one meanwhile.

use newtypes::LogLevel;

use crate::event::Outbox;
use crate::failover::Mode;
use crate::instance::{GroupId, Instance};
use crate::machine::Sentinel;
use crate::text::text;
use std::collections::BTreeMap;

/// A candidate that voted for another waits this much longer at most, drawn by lot.
pub(crate) const DESYNC: u64 = 1_000;

impl Sentinel {
    /// Votes for `candidate` in `epoch` if the vote is free. Returns whom we voted for last, and in which epoch.
    pub(crate) fn vote(
        &mut self,
        id: GroupId,
        epoch: u64,
        candidate: &[u8],
        out: &mut Outbox,
    ) -> (Option<Vec<u8>>, u64) {
        self.raise_epoch(id, epoch, out);
        let group = self.group(id);
        // Each restart of a crash loop would renew the wait. Under a roster, a replaced primary commits nothing anyway.
        let vouched = group.vouched_until.is_some_and(|until| self.now < until)
            && self.startup_failure(id).is_none()
            && (!candidate.eq_ignore_ascii_case(&self.myid) || group.failover.mode == Mode::Elected);
        if group.leader_epoch.max(group.config_epoch) < epoch && group.first_epoch <= epoch && !vouched {
            let generation = self.next_save();
            debug_assert!(generation > self.saving.durable, "invariant 1: a vote would count before it is saved");
            let delay = self.chance(DESYNC) as i64;
            let (now, mine) = (self.now, candidate.eq_ignore_ascii_case(&self.myid));
            let group = self.group_mut(id);
            group.leader = Some(candidate.to_vec());
            group.leader_epoch = epoch;
            group.vote_generation = generation;
            if !mine {
                group.failover.started_at = Some(now + delay);
            }
            let primary = group.primary;
            self.notify_text(LogLevel::Warning, "+vote-for-leader", primary, text!(candidate, " ", epoch), out);
        }
        let group = self.group(id);
        (group.leader.clone(), group.leader_epoch)
    }

    /// Who was elected in `epoch`, as far as I know. Votes myself, if I have not.
    pub(crate) fn leader(&mut self, id: GroupId, epoch: u64, out: &mut Outbox) -> Option<Vec<u8>> {
        let group = self.group(id);
        let mut votes: BTreeMap<Vec<u8>, usize> = BTreeMap::new();
        for other in group.sentinels.values().map(|id| self.instance(*id)) {
            if let Some(leader) = other.vote.as_ref().filter(|_| other.vote_epoch == epoch) {
                *votes.entry(leader.clone()).or_default() += 1;
            }
        }
        let most = |votes: &BTreeMap<Vec<u8>, usize>| {
            votes.iter().max_by_key(|(_, count)| **count).map(|(name, count)| (name.clone(), *count))
        };
        let favourite = most(&votes).map_or_else(|| self.myid.clone(), |(name, _)| name);
        let (mine, my_epoch) = self.vote(id, epoch, &favourite, out);
        if let Some(mine) = mine.filter(|_| my_epoch == epoch && self.vote_is_durable(id)) {
            *votes.entry(mine).or_default() += 1;
        }
        let needed = self.needed_votes(id);
        most(&votes).filter(|(_, count)| *count >= needed).map(|(name, _)| name)
    }

    /// The majority of all Sentinels ever seen, and at least the quorum.
    pub(crate) fn needed_votes(&self, id: GroupId) -> usize {
        let group = self.group(id);
        let voters = group.sentinels.len() + 1;
        (voters / 2 + 1).max(group.quorum as usize)
    }

    /// Whether nobody can win in `epoch` any more, though enough Sentinels to elect somebody are there.
    pub(crate) fn is_split(&self, id: GroupId, epoch: u64) -> bool {
        let group = self.group(id);
        let needed = self.needed_votes(id);
        let mut votes: BTreeMap<&[u8], usize> = BTreeMap::new();
        let (mut there, mut undecided) = (1, 0);
        match group.leader.as_deref().filter(|_| group.leader_epoch == epoch) {
            Some(leader) => *votes.entry(leader).or_default() += 1,
            None => undecided += 1,
        }
        for other in self.reachable_voters(id) {
            there += 1;
            match other.vote.as_deref().filter(|_| other.vote_epoch == epoch) {
                Some(leader) => *votes.entry(leader).or_default() += 1,
                None if other.vote_epoch > epoch || other.refused_epoch == epoch => {}
                None => undecided += 1,
            }
        }
        let most = votes.values().max().copied().unwrap_or(0);
        there >= needed && most + undecided < needed
    }

    /// The other Sentinels that can be asked for a vote now.
    pub(crate) fn reachable_voters(&self, id: GroupId) -> impl Iterator<Item = &Instance> {
        self.group(id).sentinels.values().map(|id| self.instance(*id)).filter(|other| {
            let link = self.link(other.id);
            !other.s_down && link.commands.is_ready() && link.auth_error.is_none()
        })
    }

    /// Whether the Sentinel that has our last vote is gone, and has announced no new primary.
    pub(crate) fn has_lost_candidate(&self, id: GroupId) -> bool {
        let group = self.group(id);
        let candidate = group.leader.as_ref().and_then(|runid| group.sentinels.get(runid));
        group.leader_epoch > group.config_epoch
            && candidate.is_some_and(|id| self.instance(*id).s_down || self.link(*id).refused.is_some())
    }

    pub(crate) fn vote_is_durable(&self, id: GroupId) -> bool {
        self.group(id).vote_generation <= self.saving.durable
    }
}
