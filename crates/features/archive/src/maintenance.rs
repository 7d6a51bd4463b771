//! The slow work of a shard's writer, beside its uploads: finding and auditing the chain of logs, and retention.

use crate::clock::{self, Clock, HOLD_MS};
use crate::format::{Base, GRACE_MS, HEARTBEAT_MS};
use crate::retention::Keeper;
use crate::time::AHEAD_MS;
use crate::{Archiver, Error, Store, StoreError, listing};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// The age from which another process's upload counts as abandoned. Only the writer uploads bases.
const ABANDONED_MS: i64 = 60_000;
/// A writer whose clock is further behind its predecessor's stores a new base instead of waiting.
const SKEW_MS: i64 = 5000;

/// The directives that maintenance follows, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Policy {
    /// `archive-retention`.
    pub retention: i64,
    /// `archive-interval`.
    pub interval: i64,
    /// `archive-base-interval`.
    pub base_interval: i64,
}

/// The result of a run of retention.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Expired {
    /// The number of deleted objects.
    pub deleted: usize,
    /// The milliseconds by which the clock has jumped ahead while the server ran. They do not count as age yet.
    pub jumped: i64,
    /// The milliseconds without logs before it became the writer, which do not count either.
    pub silent: i64,
}

/// When the chain was last audited, and when a base or retention is due. All times are monotonic.
#[derive(Default)]
pub struct Maintenance {
    clock: Clock,
    /// The time of the last audit, and the offset that it reached.
    audited: (i64, u64),
    /// The newest base, and when it was taken.
    base: Option<(Base, i64)>,
    /// What the last run of retention has depended on: the keeper, the base, the period, and whether the clock had jumped.
    applied: Option<(Keeper, Option<Base>, i64, bool)>,
    /// With the same, nothing expires before this time.
    expires_at: i64,
    /// Before this time retention runs again only to make room for a base.
    rests_until: i64,
    /// Whether the store has refused the last run.
    is_denied: bool,
}

impl Maintenance {
    /// Whether the newest base is older than the interval, in elapsed time.
    pub fn is_base_due(&mut self, archiver: &Archiver, time: (i64, i64), policy: Policy) -> bool {
        let (now, monotonic) = (self.clock.read(time), time.1);
        let Some(base) = archiver.status().base else { return true };
        self.base.take_if(|(seen, _)| *seen != base);
        let (_, taken) = *self.base.get_or_insert((base, monotonic - (now - base.time).max(0)));
        monotonic - taken >= policy.base_interval
    }

    /// Looks for the base that a new writer continues. Later it checks each hour, unless the server was idle, that no log since the
    /// base has disappeared. Returns whether anything was due.
    pub fn audit(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        (now, monotonic): (i64, i64),
    ) -> Result<bool, Error> {
        let status = archiver.status();
        let Some(timeline) = &status.timeline else { return Ok(false) };
        let is_due = status.covers(0) && status.offset != self.audited.1 && monotonic - self.audited.0 >= HOUR_MS;
        if status.is_surveyed && !is_due {
            return Ok(false);
        }
        let base = listing::usable_base(store, &timeline.shard, &timeline.id, status.offset)?;
        self.audited = (monotonic, status.offset);
        if !status.is_surveyed {
            archiver.surveyed(timeline, base.filter(|base| base.inherited_until <= now + SKEW_MS));
        } else if base.is_none() {
            archiver.lose_base(&status)?;
        }
        Ok(true)
    }

    /// Deletes what no time within the retention needs, if any object may have expired. It needs no upload to succeed.
    pub fn expire(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        time: (i64, i64),
        policy: Policy,
    ) -> Option<Result<Expired, Error>> {
        let (now, monotonic, period) = (self.clock.read(time), time.1, policy.retention);
        let (needs_room, status) = (self.is_base_due(archiver, time, policy), archiver.status());
        let mut keeper = status.keeper.filter(|it| monotonic >= it.probation_end)?;
        // The status has an epoch from the first log on.
        (keeper.epoch, keeper.has_log) = (keeper.epoch.max(status.epoch), status.epoch > 0);
        let jumped = Some(time.0 - now).filter(|jumped| *jumped > AHEAD_MS);
        let inputs = Some((keeper.clone(), status.base, period, jumped.is_some()));
        let is_early = monotonic < self.expires_at || monotonic < self.rests_until && !needs_room;
        // The data that a takeover has displaced stay for a whole period, however old they are.
        if keeper.takeover.is_some_and(|since| now - period < since) || self.applied == inputs && is_early {
            return None;
        }
        let result = self.apply(store, &keeper, (now, monotonic), policy);
        self.is_denied = matches!(result, Err(Error::Store { cause: StoreError::Denied(_), .. }));
        let pause = match &result {
            Ok((_, pause)) if *pause > 0 => DAY_MS.min(*pause),
            _ if self.is_denied => DAY_MS,
            _ => period.min(HOUR_MS),
        };
        (self.applied, self.expires_at, self.rests_until) =
            (inputs, monotonic + pause, monotonic + period.min(HOUR_MS));
        Some(result.map(|(expired, _)| Expired { jumped: jumped.unwrap_or(0), ..expired }))
    }

    /// Also returns the time after which more may expire.
    fn apply(
        &self,
        store: &dyn Store,
        keeper: &Keeper,
        (now, monotonic): (i64, i64),
        policy: Policy,
    ) -> Result<(Expired, i64), Error> {
        if self.is_denied {
            // No such object exists. An append-only archive never shrinks, so it is not listed in vain.
            store.delete(&format!("{}/none", keeper.shard)).map_err(Error::store("delete from", &keeper.shard))?;
        }
        let (shard, tenure, cutoff) = (keeper.outline(store)?, monotonic - keeper.since, now - policy.retention);
        let has_old_base = shard.histories.values().flat_map(|it| &it.bases).any(|base| base.time < cutoff);
        let unproven = if has_old_base { policy.retention.min(HOLD_MS) - tenure } else { 0 };
        let longest = policy.interval.max(HEARTBEAT_MS) + GRACE_MS;
        let silent = clock::silences(store, &shard, now - tenure, unproven, longest)?;
        let (deleted, next) = keeper.expire(store, &shard, cutoff - silent)?;
        let pause = next.saturating_sub(cutoff - silent).min(if silent > 0 { unproven } else { i64::MAX });
        // Many stores and credentials cannot list uploads, and no restore depends on their removal.
        let abandoned = store.remove_abandoned(&keeper.shard, now - silent - ABANDONED_MS).unwrap_or(0);
        Ok((Expired { deleted: deleted + abandoned, jumped: 0, silent }, pause))
    }
}
