//! `cluster-spread-primaries`: planned failovers that return the cluster to a layout that survives any zone, or else any host.
//!
//! ```text
//!   idle ──► settled, and first in the plan ──► poll: ping every node ──► all settled, caught up ──► CLUSTER FAILOVER
//!    ▲                                            │ a node is unsettled: ask again soon                │ it fails:
//!    └────────────────────────────────────────────┴ distrusted, or lagging: withdraw the offer ────────┴ back off
//! ```
//!
//! 1. **The plan counts only on replicas that will act.** A replica that has the directive and could take over says so in its
//!    header. All of them give the same layout to the [planner](placement), and the one in its first failover goes on.
//!    A replica makes no offer if it might refuse the clients or their writes, or evict keys that its primary keeps.
//! 2. **One failover at a time**, even if their views differ. A node is unsettled from the start of its poll, and a poll needs
//!    an answer from every node to a ping sent after that. Of two overlapping polls, at least one therefore sees the other.
//! 3. **Any node can veto**, with or without the directive. It is unsettled for a quiet period after any change to `nodes.conf`, a
//!    slot migration, failover, sync or shutdown, and for longer after an operator's failover. Redis and Valkey cannot veto, but
//!    their changes unsettle the other nodes.
//! 4. **A node that keeps failing waits longer each time.** It forgets that when it restarts, so the others count, and distrust it.

use placement::{Layout, Replica, Shard, Voters};
use structures::crc64::crc64;

use crate::action::{FailoverMode, PrimaryLink};
use crate::cluster::Cluster;
use crate::codec::header::{DISTRUSTS, FORCE_ACK, KNOWS_PLACEMENT, MAY_MIGRATE, MAY_TAKE_OVER, UNSETTLED};
use crate::codec::{Flags, Header, Kind};
use crate::node::Key;
use crate::turn::Turn;

/// The quiet period is two node timeouts, and at least this long.
const LEAST_QUIET_MS: i64 = 5000;
/// An operator's failover stands for so many quiet periods, and at least [`LEAST_HOLD_MS`].
const HOLD_PERIODS: i64 = 10;
const LEAST_HOLD_MS: i64 = 60_000;
/// How long all nodes have to answer a poll, and this replica to reach the offset in its primary's answer.
const POLL_MS: i64 = 2000;
/// For so many quiet periods a replica leaves the plan to others when it is distrusted or lags.
const WITHDRAWN_PERIODS: i64 = 4;
/// The longest backoff, in quiet periods. Setbacks that are twice as far apart do not add up.
const LONGEST_PERIODS: i64 = 256;

#[derive(Default, Debug)]
pub(crate) struct Spread {
    stage: Stage,
    changed_at: i64,
    /// When an operator last asked for a failover.
    ordered_at: i64,
    /// When the plan is computed next. It stays the same until something changes.
    plan_at: i64,
    withdrawn_until: i64,
    failed_attempts: Setbacks,
    logged: Option<Obstacle>,
    /// Why the offer is withheld, as logged.
    defect: Option<&'static str>,
    /// The last [`Header::memory`] of this replica's primary.
    primary_memory: Option<(Key, u32)>,
}

#[derive(Clone, Copy, Default, Debug)]
enum Stage {
    #[default]
    Idle,
    /// `offset` is the one in the primary's answer.
    Polling {
        since: i64,
        offset: Option<u64>,
    },
    FailingOver,
}

/// Why the replica that is first in the plan does not take over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Obstacle {
    Unreachable(Key),
    Unsettled(Key),
    Distrusted(Key),
    Lagging,
}

/// Recent setbacks of one kind.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Setbacks {
    count: u32,
    last: i64,
}

impl Setbacks {
    /// Those within one quiet period count as one.
    pub fn add(&mut self, now: i64, quiet_ms: i64) {
        if self.count == 0 || now - self.last > quiet_ms * LONGEST_PERIODS * 2 {
            self.count = 1;
        } else if now - self.last > quiet_ms {
            self.count = self.count.saturating_add(1);
        }
        self.last = now;
    }

    /// The end of a backoff that grows fourfold with each setback after the `tolerated` ones.
    fn backoff_until(self, tolerated: u32, quiet_ms: i64) -> i64 {
        match self.count.saturating_sub(tolerated) {
            0 => 0,
            count => self.last + quiet_ms * 4i64.saturating_pow(count).min(LONGEST_PERIODS),
        }
    }
}

impl Spread {
    /// Starts a new quiet period.
    pub fn unsettle(&mut self, now: i64) {
        (self.changed_at, self.plan_at) = (now, 0);
    }

    /// An operator has asked for a failover.
    pub fn hold(&mut self, now: i64) {
        self.ordered_at = now;
    }

    /// Turning the directive on is a later order than any failover.
    pub fn enable(&mut self) {
        self.ordered_at = 0;
    }
}

impl Cluster {
    pub(crate) fn quiet_ms(&self) -> i64 {
        (self.config.timeout_ms() * 2).max(LEAST_QUIET_MS)
    }

    fn is_busy(&self) -> bool {
        let is_syncing = self.nodes.myself().is_replica() && self.replication.link == PrimaryLink::Down;
        let has_open_slots = !self.slots.migrating.is_empty() || !self.slots.importing.is_empty();
        !self.health.ok
            || is_syncing
            || self.recovery.is_loading()
            || self.replication.is_shutting_down
            || self.manual.is_running()
            || has_open_slots
            || self.has_unsettled_slots()
            || self.migrations.is_active()
    }

    fn is_settled(&self, now: i64) -> bool {
        let hold_ms = (self.quiet_ms() * HOLD_PERIODS).max(LEAST_HOLD_MS);
        !self.is_busy() && now - self.spread.changed_at >= self.quiet_ms() && now - self.spread.ordered_at >= hold_ms
    }

    /// [`Header::placement`], without the bit that depends on the receiver.
    pub(crate) fn placement_bits(&self) -> u8 {
        let is_settled = matches!(self.spread.stage, Stage::Idle) && self.is_settled(self.last_turn);
        KNOWS_PLACEMENT | self.nodes.myself().placement | if is_settled { 0 } else { UNSETTLED }
    }

    /// [`Header::users`], where 0 stands for none.
    pub(crate) fn users_digest(&self) -> u16 {
        self.replication.users.max(1)
    }

    /// [`Header::memory`], where 0 stands for none.
    pub(crate) fn memory_digest(&self) -> u32 {
        let fitness = self.replication.fitness;
        crc64(crc64(0, &fitness.memory_limit.to_be_bytes()), &[fitness.memory_policy]) as u32 | 1
    }

    /// Why this replica would serve worse than its primary, for the log.
    fn defect(&self, primary: Key) -> Option<&'static str> {
        let fitness = self.replication.fitness;
        let is_alike = self.spread.primary_memory == Some((primary, self.memory_digest()));
        if ![0, self.users_digest()].contains(&self.nodes[primary].users) {
            Some("its ACL users differ from its primary's")
        } else if placement::is_too_full(fitness.memory_used, fitness.memory_limit, is_alike) {
            Some("its maxmemory is too low for its data")
        } else if fitness.has_disk_error {
            Some("it cannot write its snapshot or AOF")
        } else if fitness.min_replicas > self.nodes[primary].replicas.len() {
            Some("its min-replicas-to-write exceeds the replicas of its shard")
        } else {
            None
        }
    }

    pub(crate) fn distrusts(&self, key: Key, now: i64) -> bool {
        now < self.nodes[key].outages.backoff_until(1, self.quiet_ms())
    }

    pub(crate) fn hear_placement(&mut self, t: &mut Turn<'_>, sender: Key, header: &Header) {
        let bits = if header.durability == 0 { 0 } else { header.placement };
        if bits & KNOWS_PLACEMENT == 0 {
            self.nodes[sender].users = 0;
        } else if header.users != 0 {
            self.nodes[sender].users = header.users;
        }
        if header.users != 0 && self.my_primary() == Some(sender) {
            self.spread.primary_memory = Some((sender, header.memory));
        }
        if (std::mem::replace(&mut self.nodes[sender].placement, bits) ^ bits) & MAY_TAKE_OVER != 0 {
            self.spread.unsettle(t.now);
        }
        match self.spread.stage {
            Stage::Polling { .. } if bits & DISTRUSTS != 0 => self.postpone_spread(t, Obstacle::Distrusted(sender)),
            Stage::Polling { .. } if bits & UNSETTLED != 0 => self.postpone_spread(t, Obstacle::Unsettled(sender)),
            _ => {}
        }
    }

    /// A node that cannot veto asks for votes. If its primary is up, that is an operator's failover.
    pub(crate) fn note_foreign_failover(&mut self, now: i64, candidate: Key, header: &Header) {
        let node = &self.nodes[candidate];
        let is_primary_up =
            !node.is(Flags::MY_PRIMARY_FAILED) && node.replica_of.is_some_and(|key| self.nodes[key].is_normal());
        if node.placement & KNOWS_PLACEMENT == 0 && header.message_flags & FORCE_ACK != 0 && is_primary_up {
            self.spread.hold(now);
        }
    }

    /// Announces changes in what this node is willing to do.
    pub(crate) fn update_offers(&mut self, t: &mut Turn<'_>) {
        let now = t.now;
        let primary = self.nodes.myself().replica_of.filter(|_| self.config.spread_primaries);
        let defect = primary.and_then(|key| self.defect(key));
        if let Some(why) = defect.filter(|_| self.spread.defect != defect) {
            t.notice(|| format!("This replica will not take over to spread the primaries while {why}."));
        }
        self.spread.defect = defect;
        let may_take_over = self.config.spread_primaries
            && defect.is_none()
            && self.nodes.myself().is_replica()
            && !self.config.replica_no_failover
            && now >= self.spread.withdrawn_until
            && self.is_electable(now)
            && !self.is_outside_roster(self.nodes.me);
        let offers = if may_take_over { MAY_TAKE_OVER } else { 0 } | if self.may_migrate() { MAY_MIGRATE } else { 0 };
        let changed = std::mem::replace(&mut self.nodes.myself_mut().placement, offers) ^ offers;
        self.todo.broadcast |= changed != 0;
        if changed & MAY_TAKE_OVER != 0 || self.is_busy() {
            self.spread.unsettle(now);
        }
    }

    pub(crate) fn spread_if_needed(&mut self, t: &mut Turn<'_>) {
        let may_start = self.nodes.myself().placement & MAY_TAKE_OVER != 0 && self.is_settled(t.now);
        match self.spread.stage {
            Stage::Idle if may_start && t.now >= self.spread.plan_at => {
                self.spread.plan_at = i64::MAX;
                if self.reason_to_take_over().is_some() {
                    self.poll(t, t.now, None);
                }
            }
            Stage::Polling { since, offset } if may_start => self.poll(t, since, offset),
            Stage::FailingOver if self.manual.is_running() => {}
            Stage::FailingOver if self.nodes.myself().is_replica() => self.back_off(t),
            Stage::Idle | Stage::Polling { .. } | Stage::FailingOver => self.spread.stage = Stage::Idle,
        }
    }

    /// What the plan repairs, for the log, if it starts with this replica.
    fn reason_to_take_over(&self) -> Option<String> {
        let primaries = self.nodes.primaries_by_slot();
        let shards = primaries.iter().map(|key| {
            let primary = &self.nodes[*key];
            // As a replica, it would not protect its successor.
            let may_step_down = !primary.is(Flags::NOFAILOVER);
            let replicas = primary.replicas.iter().map(|key| &self.nodes[*key]).map(|node| Replica {
                place: node.place(),
                can_take_over: may_step_down && node.placement & MAY_TAKE_OVER != 0 && node.is_normal(),
            });
            Shard { primary: primary.place(), replicas: replicas.collect() }
        });
        let mut layout = Layout { shards: shards.collect(), voters: Voters::Primaries };
        let plan = layout.spread_primaries();
        plan.first().filter(|first| self.nodes[primaries[first.shard]].replicas[first.replica] == self.nodes.me)?;
        let losses = layout.losses();
        plan.iter().for_each(|failover| layout.apply(*failover));
        losses.iter().find_map(|loss| {
            let (remaining, _) = loss.missing_majority?;
            let is_repaired = layout.without(loss.domain).is_none_or(|after| after.missing_majority.is_none());
            let (domain, all) = (loss.domain, primaries.len());
            is_repaired.then(|| match self.voters.counts_all {
                true => format!("{domain} has {} of {all} primaries", all - remaining),
                false => format!("without {domain}, only {remaining} of {all} primaries could vote"),
            })
        })
    }

    fn poll(&mut self, t: &mut Turn<'_>, since: i64, offset: Option<u64>) {
        let Some(primary) = self.nodes.myself().replica_of else { return };
        let peers = || self.nodes.iter().filter(|(_, node)| !node.is(Flags::MYSELF | Flags::HANDSHAKE));
        let unreachable = peers().find(|(key, node)| !node.is_normal() || !self.is_linked(*key));
        if let Some((key, _)) = unreachable {
            return self.postpone_spread(t, Obstacle::Unreachable(key));
        }
        let silent = Vec::from_iter(peers().filter(|(_, node)| node.reached < since).map(|(key, _)| key));
        let offset = offset.or((!silent.contains(&primary)).then_some(self.nodes[primary].offset));
        if t.now - since > POLL_MS {
            return self
                .postpone_spread(t, silent.first().map_or(Obstacle::Lagging, |key| Obstacle::Unreachable(*key)));
        }
        if silent.is_empty() && offset.is_some_and(|offset| self.replication.offset >= offset) {
            return self.start_spread_failover(t, primary);
        }
        self.spread.stage = Stage::Polling { since, offset };
        for key in silent {
            if let Some(link) = self.nodes[key].link.filter(|_| self.nodes[key].ping_sent == 0) {
                self.send_gossip(t, link, Kind::Ping, true);
            }
        }
    }

    fn start_spread_failover(&mut self, t: &mut Turn<'_>, primary: Key) {
        self.spread.stage = Stage::Idle;
        let Some(reason) = self.reason_to_take_over() else { return };
        t.notice(|| format!("Starting a failover from {} to spread the primaries: {reason}.", self.called(primary)));
        debug_assert!(self.defect(primary).is_none(), "spread invariant 1: an unfit replica takes over");
        debug_assert!(self.is_settled(t.now), "spread invariant 3: a failover in a quiet period");
        (self.spread.stage, self.spread.logged) = (Stage::FailingOver, None);
        if self.begin_failover(t, FailoverMode::Plain, None).is_err() {
            self.back_off(t);
        }
    }

    fn back_off(&mut self, t: &mut Turn<'_>) {
        let (quiet_ms, spread) = (self.quiet_ms(), &mut self.spread);
        spread.failed_attempts.add(t.now, quiet_ms);
        (spread.stage, spread.withdrawn_until) = (Stage::Idle, spread.failed_attempts.backoff_until(0, quiet_ms));
        let seconds = (spread.withdrawn_until - t.now) / 1000;
        t.warning(|| {
            format!("The failover to spread the primaries has failed. Not trying again for {seconds} seconds.")
        });
    }

    fn postpone_spread(&mut self, t: &mut Turn<'_>, obstacle: Obstacle) {
        let quiet_ms = self.quiet_ms();
        // The random part separates two replicas whose polls have vetoed each other.
        let pause = quiet_ms / 8 + self.random.modulo(quiet_ms as u64 / 8) as i64;
        (self.spread.stage, self.spread.plan_at) = (Stage::Idle, t.now + pause);
        if matches!(obstacle, Obstacle::Distrusted(_) | Obstacle::Lagging) {
            self.spread.withdrawn_until = t.now + quiet_ms * WITHDRAWN_PERIODS;
        }
        // Which node answers first is chance.
        let logged = self.spread.logged.replace(obstacle);
        if logged.as_ref().map(std::mem::discriminant) == Some(std::mem::discriminant(&obstacle)) {
            return;
        }
        t.notice(|| {
            let why = match obstacle {
                Obstacle::Unreachable(key) => format!("node {} is unreachable", self.called(key)),
                Obstacle::Unsettled(key) => {
                    format!("node {} reports a recent failover, slot migration, sync or shutdown", self.called(key))
                }
                Obstacle::Distrusted(key) => format!("node {} has seen this node fail repeatedly", self.called(key)),
                Obstacle::Lagging => "this replica lags behind its primary".to_owned(),
            };
            format!("Postponing a failover to spread the primaries: {why}.")
        });
    }
}
