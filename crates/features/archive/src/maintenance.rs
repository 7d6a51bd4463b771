//! The slow work of a shard's writer, beside its uploads: finding and auditing the chain of logs, and retention.

use crate::catalog::Shard;
use crate::format::Base;
use crate::lineage::claim;
use crate::{Archiver, Error, Status, Store, StoreError, Timeline, listing, retention};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// The age from which another process's upload counts as abandoned. Only the writer uploads bases.
const ABANDONED_MS: i64 = 60_000;
/// A writer whose clock is further behind its predecessor's stores a new base instead of waiting.
const SKEW_MS: i64 = 5000;

/// When the chain was last audited, and when retention has work again.
#[derive(Default)]
pub struct Maintenance {
    /// The monotonic time of the last audit, and the offset that it reached.
    audited: (i64, u64),
    /// The base and the retention period of the last run of retention.
    applied: (Option<Base>, i64),
    /// With the same two, nothing expires before this time.
    expires_at: i64,
}

impl Maintenance {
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

    /// Deletes what no time within `period` needs, if any object may have expired. Returns the number of objects then.
    pub fn expire(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        (now, monotonic): (i64, i64),
        period: i64,
    ) -> Option<Result<usize, Error>> {
        let status = archiver.status();
        let timeline = status.timeline.as_ref().filter(|it| status.covers(0) && monotonic >= it.probation_end)?;
        // The data that a takeover has displaced stay for a whole period, however old they are.
        if timeline.is_takeover && now - period < timeline.first.1
            || self.applied == (status.base, period) && now < self.expires_at
        {
            return None;
        }
        let result = apply(archiver, store, &status, timeline, now - period);
        let pause = match &result {
            Ok((_, next)) => next.saturating_sub(now - period).clamp(period.min(HOUR_MS), period.max(DAY_MS)),
            Err(Error::Store { cause: StoreError::Denied(_), .. }) => DAY_MS,
            Err(_) => period.min(HOUR_MS),
        };
        (self.applied, self.expires_at) = ((status.base, period), now + pause);
        // Many stores and credentials cannot list uploads, and no restore depends on their removal.
        let abandoned = || store.remove_abandoned(&timeline.shard, now - ABANDONED_MS).unwrap_or(0);
        Some(result.map(|(deleted, _)| deleted + abandoned()))
    }
}

/// Returns the number of deleted objects, and the next cutoff at which more may expire.
fn apply(
    archiver: &Archiver,
    store: &dyn Store,
    status: &Status,
    timeline: &Timeline,
    cutoff: i64,
) -> Result<(usize, i64), Error> {
    let (shard, objects) = Shard::read(store, &timeline.shard)?;
    let chains = shard.chains();
    if !chains.iter().any(|chain| chain.id == timeline.id && chain.to >= status.offset) {
        return archiver.lose_base(status).map(|()| (0, cutoff));
    }
    let mut deleted = 0;
    for keys in retention::expired(&shard, &chains, &objects, &timeline.id, cutoff) {
        if crate::format::exists(store, &claim::key(&timeline.shard, status.epoch + 1))? {
            return Ok((deleted, cutoff));
        }
        store.delete_all(&keys).map_err(Error::store("delete from", &timeline.shard))?;
        deleted += keys.len();
    }
    Ok((deleted, retention::next_cutoff(&shard, &timeline.id, cutoff)))
}
