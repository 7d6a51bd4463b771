//! A replica's checks on its primary: whether it reached the right node, and whether that node still has the data.
//!
//! ```text
//!   connected ──► is it my primary? ──► full sync: is its offset behind my data? ──► load
//!                    │ no                               │ yes
//!                    ▼                                  ▼
//!              keep the data, retry           keep the data, start an election
//! ```
//!
//! A lower offset means lost data only if the primary is the node that this replica was last in sync with, under the same
//! config epoch. After a failover the new primary may rightly have less than a sibling. The replica then replaces it only if it
//! [yields](authority::dataset::Dataset::yields_to), and only once it holds its writes.
//!
//! The time of the last sync is kept in `nodes.conf`, so that a restarted replica is electable for as long as
//! `cluster-replica-validity-factor` allows. Redis never elects one.

use crate::action::{Action, PrimaryLink, Replication};
use crate::cluster::Cluster;
use crate::codec::Kind;
use crate::id::Epoch;
use crate::node::Key;
use crate::recovery::{Loaded, Recovery};
use crate::turn::Turn;
use log_text::cluster as text;
use newtypes::UnixMillis;

/// How old an answer on the bus may be to prove who is at an address.
const PROOF_MS: i64 = 1500;
/// How many times per validity period the time of the last sync is written to `nodes.conf`.
const SAVES_PER_VALIDITY: i64 = 4;

/// What a primary's `INFO` says about a replica with more data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Precedence {
    /// The primary forbids `INFO`, or has a roster and this uptime. The replica replaces it if its data or that start are recent.
    Recent(Option<i64>),
    /// The primary has settled, so the replica syncs.
    Settled,
    /// The replica syncs, unless it has already begun to replace the primary.
    Primary,
    /// The replica refuses to sync, and waits until its claim holds the primary's writes.
    Claim,
    /// The replica replaces the primary.
    Replica,
}

/// What a replica knows about its data in relation to its primary.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Upstream {
    synced: Synced,
    /// The replication link was checked against the current primary. Until then it may still be the link to the previous one.
    verified: bool,
    /// The primary has less data than this replica. Holds for as long as the primary has this config epoch.
    behind: Option<Epoch>,
    /// When `nodes.conf` was last refreshed.
    saved_at: Option<i64>,
}

/// Which node a replica was last in sync with, and until when on the monotonic clock.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
enum Synced {
    /// None that it could replace: its data are unknown, another shard's, or its own as a primary.
    #[default]
    Never,
    /// The predecessor of its primary.
    WithFormer(i64),
    /// Its primary, which had this config epoch.
    WithPrimary(i64, Epoch),
}

impl Upstream {
    /// The replica follows another primary; with `resync`, one of another shard.
    pub fn change_primary(&mut self, resync: bool) {
        let synced = self.fresh_until().filter(|_| !resync).map_or(Synced::Never, Synced::WithFormer);
        *self = Upstream { synced, ..Upstream::default() };
    }

    /// When this replica last had all the data of its shard, if it ever did.
    fn fresh_until(&self) -> Option<i64> {
        match self.synced {
            Synced::Never => None,
            Synced::WithFormer(at) | Synced::WithPrimary(at, _) => Some(at),
        }
    }

    /// The primary is no longer marked FAIL.
    pub fn primary_recovered(&mut self) {
        self.behind = None;
    }
}

impl Cluster {
    pub(crate) fn my_primary(&self) -> Option<Key> {
        self.nodes.myself().replica_of.filter(|_| self.nodes.myself().is_replica())
    }

    /// Records how the replication link stands. To be called before `self.replication` is updated.
    pub(crate) fn track_sync(&mut self, t: &mut Turn<'_>, now: Replication) {
        let Some(primary) = self.my_primary().filter(|_| self.upstream.verified) else { return };
        if now.link == PrimaryLink::Down {
            return;
        }
        // The link's own time is on the wall clock, so it only shows that more data have arrived.
        let at = match self.upstream.synced {
            Synced::WithPrimary(at, _) if now.link == self.replication.link => at,
            _ => t.now,
        };
        self.upstream.synced = Synced::WithPrimary(at, self.nodes[primary].config_epoch);
        self.upstream.behind = None;
        let period = self.validity_ms().map_or(i64::MAX, |validity| validity / SAVES_PER_VALIDITY);
        if self.upstream.saved_at.is_none_or(|at| t.now - at >= period) {
            self.upstream.saved_at = Some(t.now);
            t.out.push(Action::RefreshConfig);
        }
    }

    /// Whether this replica has received its present primary's stream at or after this time.
    pub(crate) fn was_in_sync_since(&self, since: i64) -> bool {
        matches!(self.upstream.synced, Synced::WithPrimary(at, _) if at >= since)
    }

    /// The time of the last sync, for `nodes.conf`.
    pub(crate) fn synced_at(&self) -> Option<UnixMillis> {
        let primary = self.my_primary()?;
        let is_up = matches!(self.replication.link, PrimaryLink::Up { .. });
        match (&self.recovery, self.upstream.synced) {
            (Recovery::Loading { synced_at, .. }, _) => *synced_at,
            (_, Synced::WithPrimary(at, epoch)) if is_up || epoch == self.nodes[primary].config_epoch => {
                Some(self.wall.unix(at))
            }
            _ => None,
        }
    }

    /// A replica that was in sync until `synced_at` has loaded its files.
    pub(crate) fn restore_sync(&mut self, t: &mut Turn<'_>, synced_at: UnixMillis, loaded: Loaded<'_>) {
        let Some(primary) = self.my_primary().map(|key| &self.nodes[key]) else { return };
        // A diskless sync leaves an older snapshot in place, which may be from another shard.
        let is_of_shard = loaded.slots.is_empty() || loaded.slots.iter().any(|slot| primary.slots.contains(slot));
        if loaded.offset > 0 && is_of_shard && self.upstream.synced == Synced::Never {
            let at = self.wall.timer(loaded.saved_at.map_or(synced_at, |saved_at| saved_at.min(synced_at)));
            // A time in the future would make the data seem recent for too long.
            let at = at.min(t.now);
            self.upstream.synced = Synced::WithPrimary(at, primary.config_epoch);
            let age_s = (t.now - at) / 1000;
            t.notice(|| text::restored_sync(loaded.offset, age_s));
        }
    }

    /// The offset that this replica shows its primary, which compares it with its own after a restart ([`crate::recovery`]).
    pub(crate) fn offset_for_primary(&self) -> u64 {
        match (self.replication.link, self.upstream.synced) {
            (PrimaryLink::Up { .. }, _) => self.replication.offset,
            // An empty primary waits for the data that are being loaded.
            _ if self.recovery.is_loading() && self.synced_at().is_some() => self.replication.offset.max(1),
            // 0 while a full sync is loaded, which `CLUSTER SHARDS` shows as `loading`.
            _ if self.replication.offset == 0 => 0,
            // The offset of an unknown history only says that there are data.
            (_, Synced::Never) => self.replication.data_offset.min(1),
            _ => self.replication.data_offset,
        }
    }

    /// Whether the primary has lost data that this replica holds, or cannot lead under its roster.
    pub(crate) fn is_primary_behind(&self) -> bool {
        let is_behind = |primary: Key| self.upstream.behind == Some(self.nodes[primary].config_epoch);
        self.my_primary().is_some_and(|primary| is_behind(primary) || self.is_deposed(primary))
    }

    /// A restarted primary has announced its own failure, with the offset of its data.
    pub(crate) fn hear_step_down(&mut self, sender: Key, offset: u64) {
        if self.my_primary() == Some(sender) && offset < self.offset_for_primary() {
            self.upstream.behind = Some(self.nodes[sender].config_epoch);
            self.todo.failover = true;
        }
    }

    /// Checks the node ID that the server at the other end of the replication link reports.
    pub(crate) fn check_primary(&mut self, t: &mut Turn<'_>, reached: Option<&[u8]>) -> Result<(), String> {
        let primary = self.my_primary().ok_or(text::NO_PRIMARY)?;
        let node = &self.nodes[primary];
        match reached {
            Some(id) if id == node.id.as_bytes() => {}
            Some(id) => return Err(text::wrong_primary(&id.escape_ascii().to_string(), node.id.as_str())),
            // The replication user may not ask, so the bus has to show that the primary is still at its address.
            None if self.is_linked(primary) && t.now - node.reached <= PROOF_MS => {}
            None => {
                let why = text::unverified_primary(node.id.as_str());
                if let Some(link) = node.link.filter(|_| node.ping_sent == 0) {
                    self.send_ping(t, link, Kind::Ping);
                }
                return Err(why);
            }
        }
        self.upstream.verified = true;
        Ok(())
    }

    /// Checks the offset of the primary before its data set replaces this replica's. Returns whether it has synced from that primary before.
    pub(crate) fn check_full_sync(&mut self, t: &mut Turn<'_>, offset: u64, first: Precedence) -> Result<bool, String> {
        let Some(primary) = self.my_primary() else { return Ok(false) };
        let (node, mine) = (&self.nodes[primary], self.replication.data_offset);
        let has_less = offset < mine;
        if self.recovery.is_loading() && has_less {
            return Err(text::STILL_LOADING.to_owned());
        }
        let is_same_history =
            matches!(self.upstream.synced, Synced::WithPrimary(_, epoch) if epoch == node.config_epoch);
        let is_loss = has_less && node.owns_slots() && is_same_history;
        let replaces = match first {
            Precedence::Recent(uptime_ms) => {
                let has_just_started = uptime_ms.zip(self.validity_ms()).is_some_and(|(uptime, limit)| uptime < limit);
                self.is_primary_behind() || has_just_started || !self.is_too_old(t.now)
            }
            Precedence::Settled => false,
            Precedence::Primary | Precedence::Claim => self.is_primary_behind(),
            Precedence::Replica => true,
        };
        self.upstream.behind = (is_loss && replaces).then_some(node.config_epoch);
        self.todo.failover |= is_loss && replaces;
        match is_loss && (replaces || first == Precedence::Claim) {
            true => Err(text::primary_behind(&self.called(primary), offset, mine)),
            false => Ok(is_same_history),
        }
    }

    /// How old the data of an electable replica may be; `None` without a limit.
    fn validity_ms(&self) -> Option<i64> {
        let factor = i64::try_from(self.config.replica_validity_factor).unwrap_or(i64::MAX);
        let period = i64::try_from(self.config.repl_ping_period_ms).unwrap_or(i64::MAX);
        (factor > 0).then(|| self.config.timeout_ms().saturating_mul(factor).saturating_add(period))
    }

    /// Whether `cluster-replica-validity-factor` forbids a failover.
    pub(crate) fn is_too_old(&self, now: i64) -> bool {
        let Some(validity) = self.validity_ms() else { return false };
        let Some(last) = self.upstream.fresh_until() else { return true };
        let (age, timeout) = (now - last, self.config.timeout_ms());
        // The time that failure detection took does not count.
        (if age > timeout { age - timeout } else { age }) > validity
    }
}
