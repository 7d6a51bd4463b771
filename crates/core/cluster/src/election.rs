//! Replacing a failed primary.
//!
//! ```text
//!   primary failed ──► delay, by rank ──► request of votes ──► majority of the voters ──► primary
//!                                          ▲  │ another shard has used this epoch or a later one, or votes are missing:
//!                                          └──┤ again, in a new epoch
//!                                             └──► another replica of the shard may have won: again after four node timeouts
//! ```
//!
//! **The delay** lets the news of the failure spread and the replica with the newest data come first: the fixed part is
//! a thirtieth of the node timeout (at most 500 ms) and a random part of the same size; each replica with newer data adds
//! two such parts. A replica that knows itself to be the best (all others have said that the primary failed, so their offsets
//! are final) skips that. Shards that failed together go in the order of their IDs, [`SHARD_GAP_MS`] apart.
//!
//! **A split vote.** All shards share one epoch, so simultaneous candidates take each other's [votes](crate::vote). Requests are
//! broadcast, so a candidate sees that, and asks again. Rivals do so in the order of their shards and in different epochs, so at
//! least one wins each round. The votes of each epoch are counted separately, and late ones still count: a repetition cannot
//! cost an election that was being won.
//!
//! **Missing votes.** A voter may have missed the request, or not have been ready. So the request is repeated every two seconds while
//! the primary is silent or has resigned, and a majority can be reached. Redis waits for four node timeouts.
//!
//! **Who may stand**: a replica that has been in sync with a primary of this shard, and not too long ago: so the shard goes on
//! when a successor fails before the other replicas have reached it. An old primary that comes back and finds its successor failing
//! does not take the slots back: it knows nothing of what was written since. A primary that has lost data counts as failed, and
//! any replica with more data may replace it ([`crate::recovery`], [`crate::upstream`]).
//!
//! Whoever wins takes the election's epoch for its claim to the slots, and says so to everybody.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::Cluster;
use crate::codec::header::FORCE_ACK;
use crate::codec::{Flags, Header, Kind, packet};
use crate::detection::UNDO_TIMEOUTS;
use crate::id::Epoch;
use crate::node::{Key, Node};
use crate::ping::Audience;
use crate::turn::Turn;
use log_text::cluster as text;
use newtypes::LogLevel;

/// The attempt to replace this replica's primary.
#[derive(Default, Debug)]
pub(crate) struct Election {
    /// When votes are (or were) asked for; 0: no attempt yet.
    pub start: i64,
    pub asked: bool,
    pub rank: usize,
    pub primary_rank: usize,
    /// The last epoch in which votes were asked for.
    pub epoch: Epoch,
    /// The voters in each epoch of this attempt.
    votes: BTreeMap<Epoch, BTreeSet<Key>>,
    /// The first epoch that had a majority.
    won_in: Option<Epoch>,
    /// The request is not repeated before this time.
    repeat_at: i64,
    /// The least epoch of the repetition that is due then.
    repeat_in: Option<Epoch>,
    /// When the last request was sent.
    asked_at: i64,
    /// When the primary was last asked for its vote.
    reminded: i64,
    obstacle: Option<(Obstacle, i64)>,
}

/// Why a replica does not take over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Obstacle {
    OldData,
    Delay,
    Expired,
    Votes,
}

/// The same obstacle is told again after so long.
const RELOG_MS: i64 = 1000;
/// How often a primary that has lost data is asked for its vote.
const REMIND_MS: i64 = 200;
/// The least time an attempt has.
const LEAST_ATTEMPT_MS: i64 = 2000;
/// Replicas without data wait so much longer.
const EMPTY_PENALTY_MS: i64 = 500;
/// The time between the requests of two shards.
const SHARD_GAP_MS: i64 = 30;
/// How long the first request waits for votes before it may be repeated. That doubles twice.
const REPEAT_MS: i64 = 200;
/// How long a request that has no rival waits for votes before it is repeated.
const UNANSWERED_MS: i64 = 2000;

impl Election {
    /// Forgets the attempt; the next one may begin at once.
    pub fn reset(&mut self) {
        self.start = 0;
    }

    /// When something is due that is not due at a tick.
    pub fn deadline(&self) -> Option<i64> {
        (self.start != 0).then_some(if self.asked { self.repeat_at } else { self.start })
    }
}

impl Cluster {
    /// Goes on with the replacement of the primary, as far as that is possible now.
    pub(crate) fn try_failover(&mut self, t: &mut Turn<'_>) {
        let manual = self.manual.can_start();
        let Some(primary) = self.nodes.myself().replica_of.filter(|_| self.nodes.myself().is_replica()) else {
            self.election.obstacle = None;
            return;
        };
        let has_failed = self.nodes[primary].has_failed() || self.is_primary_behind() || self.may_replace_early();
        if !manual && (!has_failed || self.config.replica_no_failover) {
            // The votes for this outage must not count in the next one.
            self.election.reset();
            self.election.obstacle = None;
            return;
        }
        if !manual && !self.is_electable(t.now) {
            return self.tell_obstacle(t, Obstacle::OldData);
        }
        let timeout = self.attempt_ms(self.is_primary_behind());
        let mut age = t.now - self.election.start;
        if age > timeout * 2 {
            self.schedule(t);
            if t.now < self.election.start {
                return;
            }
            age = 0;
        } else if !self.election.asked && !self.manual.is_running() && self.election.start != t.now {
            self.reschedule(t);
        }
        if t.now < self.election.start {
            self.tell_obstacle(t, Obstacle::Delay);
        } else if age > timeout {
            self.tell_obstacle(t, Obstacle::Expired);
            if !manual && self.is_unanswered(t.now, primary) {
                self.election.start = t.now;
                self.election.votes.clear();
                self.repeat_unanswered(t);
            }
        } else if !self.election.asked {
            self.ask_for_votes(t, Epoch(0), self.may_force(t.now));
        } else if let Some(epoch) = self.winning_epoch() {
            self.election.won_in = Some(epoch);
            if !self.asks_witnesses(Some(epoch)) {
                self.take_slots(t, epoch);
            }
        } else {
            self.repeat_if_split(t, manual);
            if !manual && self.is_unanswered(t.now, primary) {
                self.repeat_unanswered(t);
            }
            self.remind_primary(t, primary);
            self.tell_obstacle(t, Obstacle::Votes);
        }
    }

    /// How long an election lasts. A primary that has restarted with less data may be slow to vote.
    pub(crate) fn attempt_ms(&self, is_primary_behind: bool) -> i64 {
        let least = if is_primary_behind { LEAST_ATTEMPT_MS * 2 } else { LEAST_ATTEMPT_MS };
        (self.config.timeout_ms() * 2).max(least)
    }

    pub(crate) fn is_electable(&self, now: i64) -> bool {
        let own = self.durability.own;
        let is_recent = if own.is_active { own.is_member } else { self.is_primary_behind() || !self.is_too_old(now) };
        let is_empty = self.replication.offset == 0 && self.replication.data_offset == 0;
        let lacks_data = self.replication.hollow || is_empty && self.config.no_failover_if_empty;
        !lacks_data && !self.recovery.is_loading() && is_recent
    }

    fn delay_unit(&self) -> i64 {
        self.debug.failover_delay_ms.map_or((self.config.timeout_ms() / 30).min(500), i64::from)
    }

    /// Sets the time of a new attempt.
    fn schedule(&mut self, t: &mut Turn<'_>) {
        let unit = self.delay_unit();
        let spread = if self.debug.failover_delay_ms.is_some() { 0 } else { unit };
        let random = self.random.modulo(u64::try_from(spread).unwrap_or(0));
        let offset = self.replication.offset;
        let manual = self.manual.is_running();
        let election = &mut self.election;
        (election.asked, election.won_in) = (false, None);
        election.votes.clear();
        if manual {
            (election.start, election.rank, election.primary_rank) = (t.now, 0, 0);
        } else {
            let (rank, primary_rank) = (self.replica_rank(), self.failed_primary_rank(t.now));
            let election = &mut self.election;
            (election.rank, election.primary_rank) = (rank, primary_rank);
            election.start = t.now + unit + i64::try_from(random).unwrap_or(0);
            election.start += units(rank) * unit * 2 + units(primary_rank) * SHARD_GAP_MS;
            if offset == 0 {
                election.start += EMPTY_PENALTY_MS;
            }
            if self.is_best_ranked() {
                self.election.start = t.now + units(primary_rank) * SHARD_GAP_MS;
                if primary_rank == 0 {
                    t.notice(|| text::BEST_RANKED.to_owned());
                }
            }
        }
        let election = &self.election;
        let delay = election.start - t.now;
        t.notice(|| text::election_delayed(delay, election.rank, election.primary_rank, offset));
        // The others may have older offsets of this node, and rank themselves by them.
        self.broadcast_pong(t, Audience::MyShard);
    }

    /// News may have changed this replica's rank while it waits.
    fn reschedule(&mut self, t: &mut Turn<'_>) {
        let unit = self.delay_unit();
        let (rank, primary_rank) = (self.replica_rank(), self.failed_primary_rank(t.now));
        let (former_rank, former_primary_rank) = (self.election.rank, self.election.primary_rank);
        if rank != former_rank {
            let added = (units(rank) - units(former_rank)) * unit * 2;
            self.election.start += added;
            self.election.rank = rank;
            t.notice(|| format!("Replica rank updated to #{rank}, added {added} milliseconds of delay."));
        }
        if primary_rank != former_primary_rank {
            let added = (units(primary_rank) - units(former_primary_rank)) * SHARD_GAP_MS;
            self.election.start += added;
            self.election.primary_rank = primary_rank;
            t.notice(|| {
                format!("Failed primary rank updated to #{primary_rank}, added {added} milliseconds of delay.")
            });
        }
        let earliest = t.now + units(primary_rank) * SHARD_GAP_MS;
        if self.election.start > earliest && self.is_best_ranked() {
            self.election.start = earliest;
            if primary_rank == 0 {
                t.notice(|| text::BECAME_BEST_RANKED.to_owned());
            }
        }
    }

    /// How many replicas of the same primary come first: by health, then by newer data, then by a smaller name.
    fn replica_rank(&self) -> usize {
        let me = self.nodes.myself();
        let Some(primary) = me.replica_of else { return 0 };
        let mine = (self.durability.own.is_impaired, std::cmp::Reverse(self.replication.offset), me.id);
        let better = |key: &&Key| {
            let node = &self.nodes[**key];
            let theirs = (self.participation_of(**key).is_impaired, std::cmp::Reverse(node.offset), node.id);
            **key != self.nodes.me && self.may_stand(**key) && theirs < mine
        };
        self.nodes[primary].replicas.iter().filter(better).count()
    }

    /// Whether another replica takes part in elections.
    pub(crate) fn may_stand(&self, replica: Key) -> bool {
        !self.nodes[replica].is(Flags::NOFAILOVER) && !self.is_outside_roster(replica)
    }

    /// How many other primaries have failed recently whose shards come before this one.
    fn failed_primary_rank(&self, now: i64) -> usize {
        let factor = i64::try_from(self.config.replica_validity_factor).unwrap_or(i64::MAX);
        let shard = self.nodes.myself().shard;
        let before = self.nodes.iter().filter(|(_, node)| {
            let is_recent = factor == 0 || now - node.failed_at <= self.config.timeout_ms().saturating_mul(factor);
            let is_down = if node.has_failed() { is_recent } else { node.process.refused.is_some() };
            is_down && node.owns_slots() && !node.replicas.is_empty() && node.shard < shard
        });
        before.count()
    }

    /// No replica of this shard has newer data, and all their offsets are final.
    fn is_best_ranked(&self) -> bool {
        let Some(primary) = self.nodes.myself().replica_of else { return false };
        self.replication.offset != 0
            && self.election.rank == 0
            && self.nodes[primary].replicas.iter().all(|key| self.nodes[*key].is(Flags::MY_PRIMARY_FAILED))
    }

    /// Whether voters need not know of the failure yet. By the time that they could have cleared a FAIL, one that sees the primary
    /// as up knows better than this replica, which may be the only node that cannot reach it.
    fn may_force(&self, now: i64) -> bool {
        let is_recent = |primary: Key| now - self.nodes[primary].failed_at <= self.config.timeout_ms() * UNDO_TIMEOUTS;
        self.is_best_ranked() && self.nodes.myself().replica_of.is_some_and(is_recent)
    }

    /// Asks in a new epoch, which is at least `least`. `is_forced`: voters need not know of the primary's failure yet.
    fn ask_for_votes(&mut self, t: &mut Turn<'_>, least: Epoch, is_forced: bool) {
        debug_assert!(
            self.manual.can_start() || !self.replication.hollow,
            "invariant 6: a flushed replica asks for votes"
        );
        debug_assert!(
            self.manual.can_start()
                || self.is_primary_behind()
                || self.my_primary().is_some_and(|key| self.nodes[key].has_failed())
                || self.may_replace_early(),
            "invariant 14: an election without a reason"
        );
        self.epochs.current = self.epochs.current.next().max(least);
        let own_vote = Some(self.nodes.me).filter(|me| self.is_voter(*me) && self.is_ready_to_vote(t.now));
        if own_vote.is_some() {
            self.epochs.last_vote = self.epochs.current;
        }
        let election = &mut self.election;
        (election.epoch, election.asked, election.reminded) = (self.epochs.current, true, t.now);
        (election.repeat_at, election.repeat_in) = (t.now + (REPEAT_MS << election.votes.len().min(2)), None);
        election.asked_at = t.now;
        election.votes.insert(election.epoch, BTreeSet::from_iter(own_vote));
        let config_epoch = self.nodes.epoch_of(self.nodes.me);
        t.notice(|| text::election_started(self.election.epoch.0, config_epoch.0));
        let mut header = self.header();
        if is_forced || self.manual.is_running() || self.is_primary_behind() || self.may_replace_early() {
            header.message_flags |= FORCE_ACK;
        }
        let bytes = packet::bare(Kind::AuthRequest, &header);
        self.broadcast(t, Kind::AuthRequest, &bytes);
        self.todo.save_surely();
        self.todo.state = true;
    }

    /// Asks again if the last request has lost votes to another shard, or came after a later epoch.
    fn repeat_if_split(&mut self, t: &mut Turn<'_>, is_manual: bool) {
        let Some(&first) = self.election.votes.keys().next().filter(|_| t.now >= self.election.repeat_at) else {
            return;
        };
        let (epoch, shard) = (self.election.epoch, self.nodes.myself().shard);
        let rivals = || self.nodes.iter().filter(|(_, node)| node.asked_in >= first);
        let is_split = self.epochs.current > epoch || rivals().any(|(_, node)| node.asked_in == epoch);
        if !is_split || self.yields(is_manual) {
            return;
        }
        if self.election.repeat_in.is_none() {
            let rank = rivals().filter(|(_, node)| node.is_replica() && node.shard < shard).count();
            self.election.repeat_in = Some(Epoch(self.epochs.current.0.saturating_add(1 + rank as u64)));
            self.election.repeat_at = t.now + units(rank) * SHARD_GAP_MS;
        }
        if let Some(least) = self.election.repeat_in.filter(|_| t.now >= self.election.repeat_at) {
            t.notice(|| format!("The failover election for epoch {epoch} was split. Repeating it."));
            self.ask_for_votes(t, least, self.may_force(t.now));
        }
    }

    /// Whether another replica of this shard may have won. A second winner would discard its writes.
    fn yields(&self, is_manual: bool) -> bool {
        let Some(&first) = self.election.votes.keys().next() else { return false };
        let (epoch, shard) = (self.election.epoch, self.nodes.myself().shard);
        // One that is down has lost its lease.
        let is_rival =
            |node: &Node| node.shard == shard && node.asked_in >= first && !node.is(Flags::FAIL | Flags::PFAIL);
        self.nodes.iter().filter(|(_, node)| is_rival(node)).any(|(_, sibling)| {
            is_manual || sibling.asked_in > epoch || sibling.asked_in == epoch && self.replica_rank() > 0
        })
    }

    /// Whether the last request has had no known winner for so long that it is repeated.
    fn is_unanswered(&self, now: i64, primary: Key) -> bool {
        let is_reachable = |key: Key, node: &Node| node.is(Flags::MYSELF) || node.is_normal() && self.is_linked(key);
        let (election, silent_ms) = (&self.election, now - self.nodes[primary].data_received);
        let has_resigned = self.nodes[primary].process.resigned_at >= self.nodes[primary].failed_at.max(1);
        election.asked
            && election.won_in.is_none()
            && now - election.asked_at >= UNANSWERED_MS
            && (silent_ms >= UNANSWERED_MS || has_resigned || self.is_primary_behind())
            && self.voters().filter(|(key, node)| is_reachable(*key, node)).count() >= self.quorum()
            && !self.yields(false)
    }

    /// The FAIL that this replica knows may be outdated by now, so each voter checks its own.
    fn repeat_unanswered(&mut self, t: &mut Turn<'_>) {
        t.notice(|| format!("The failover election for epoch {} had no winner. Repeating it.", self.election.epoch));
        self.ask_for_votes(t, Epoch(0), false);
    }

    /// A restarted primary does not vote in its first seconds, and a cluster of one or two shards needs its vote.
    fn remind_primary(&mut self, t: &mut Turn<'_>, primary: Key) {
        let is_due = t.now - self.election.reminded >= REMIND_MS;
        if is_due && self.is_primary_behind() && self.epochs.current == self.election.epoch {
            self.election.reminded = t.now;
            let mut header = self.header();
            header.message_flags |= FORCE_ACK;
            self.send_to(t, primary, Kind::AuthRequest, packet::bare(Kind::AuthRequest, &header));
        }
    }

    /// Becomes the primary under the epoch of an election.
    pub(crate) fn take_slots(&mut self, t: &mut Turn<'_>, epoch: Epoch) {
        t.notice(|| text::ELECTION_WON.to_owned());
        let me = self.nodes.myself_mut();
        if me.config_epoch < epoch {
            me.config_epoch = epoch;
            t.notice(|| format!("configEpoch set to {epoch} after successful failover"));
        }
        let crashed = self.my_primary().filter(|_| self.may_replace_early());
        self.replace_primary(t);
        if let Some(former) = crashed {
            self.announce_crash(t, former);
        }
    }

    /// Another replica asks for votes.
    pub(crate) fn note_rival(&mut self, t: &mut Turn<'_>, rival: Key, epoch: Epoch) {
        self.nodes[rival].asked_in = epoch;
        self.todo.failover = true;
        if self.nodes.same_shard(rival, self.nodes.me) {
            // It gets the time to win, and to announce that.
            (self.election.repeat_at, self.election.repeat_in) = (t.now + 4 * REPEAT_MS, None);
        }
    }

    /// A vote has arrived. Its header has the epoch in which it was given.
    pub(crate) fn hear_vote(&mut self, by: Key, header: &Header) {
        let counts = self.is_voter(by);
        if let Some(voters) = self.election.votes.get_mut(&header.current_epoch).filter(|_| counts) {
            voters.insert(by);
            self.todo.failover = true;
        }
    }

    /// The nodes that have voted in one epoch, and still are voters. The successor of a replaced primary may have voted for another
    /// candidate in the same epoch.
    fn votes(&self, epoch: Epoch) -> impl Iterator<Item = &Node> {
        let voters = self.election.votes.get(&epoch).into_iter().flatten();
        voters.filter(|key| self.nodes.contains(**key) && self.is_voter(**key)).map(|key| &self.nodes[*key])
    }

    /// Without a roster only the primaries can make a winner. A shard that copies a group has none, and must not take writes.
    fn has_majority(&self, epoch: Epoch) -> bool {
        let has_primaries = || self.votes(epoch).filter(|node| node.owns_slots()).count() > self.voters.owners / 2;
        self.votes(epoch).count() >= self.quorum() && (self.durability.own.is_active || has_primaries())
    }

    fn winning_epoch(&self) -> Option<Epoch> {
        // A claim under an epoch that is not newer than the primary's would lose.
        let newer = self.election.votes.keys().rev().filter(|epoch| **epoch > self.nodes.epoch_of(self.nodes.me));
        self.election.won_in.or_else(|| newer.copied().find(|epoch| self.has_majority(*epoch)))
    }

    /// A primary claims a new epoch. If it is of this shard, that ends an election in an earlier one.
    pub(crate) fn overtake_election(&mut self, t: &mut Turn<'_>, by: Key) {
        let (claimed, epoch) = (self.nodes[by].config_epoch, self.election.epoch);
        if self.election.start == 0 || !self.election.asked || claimed < epoch {
            return;
        }
        self.nodes[by].asked_in = claimed;
        self.todo.failover = true;
        if self.nodes.same_shard(by, self.nodes.me) {
            self.election.reset();
            t.warning(|| text::election_overtaken(epoch.0, &self.called(by), claimed.0));
        }
    }

    fn tell_obstacle(&mut self, t: &mut Turn<'_>, obstacle: Obstacle) {
        let pause = if obstacle == Obstacle::OldData { RELOG_MS * 10 } else { RELOG_MS };
        if let Some((last, at)) = self.election.obstacle
            && last == obstacle
            && t.now - at < pause
        {
            return;
        }
        self.election.obstacle = Some((obstacle, t.now));
        let own = self.durability.own;
        let why = match obstacle {
            Obstacle::OldData if own.is_active && !own.is_member => "This replica is not an in-sync copy of its shard.",
            _ => text::CANT_FAILOVER[obstacle as usize],
        };
        t.log(LogLevel::Notice, || text::cannot_failover(why));
        if matches!(obstacle, Obstacle::Votes | Obstacle::Expired) {
            let (needed, votes) = (self.quorum(), self.votes(self.election.epoch).count());
            t.notice(|| text::votes(needed, votes));
        }
    }
}

fn units(rank: usize) -> i64 {
    i64::try_from(rank).unwrap_or(i64::MAX / 4096).min(i64::MAX / 4096)
}

#[cfg(test)]
mod tests {
    use newtypes::Slot;

    use super::*;
    use crate::testing::with_another_primary;

    #[test]
    fn a_vote_counts_only_in_its_election_and_while_the_voter_has_slots() {
        let (mut cluster, id) = with_another_primary();
        let (me, voter, slot) = (cluster.nodes.me, cluster.nodes.find(&id).unwrap(), Slot::new(7).unwrap());
        cluster.slots.give(&mut cluster.nodes, slot, voter);
        for epoch in [Epoch(16), Epoch(19)] {
            cluster.election.votes.insert(epoch, BTreeSet::new());
            cluster.epochs.current = epoch;
            assert_eq!(cluster.votes(epoch).count(), 0);
            let header = cluster.header();
            cluster.hear_vote(voter, &header);
            assert_eq!(cluster.votes(epoch).count(), 1);
        }
        cluster.slots.give(&mut cluster.nodes, slot, me);
        assert_eq!(cluster.votes(Epoch(19)).count(), 0);
    }
}
