//! Active expiry of hash fields. Commands only hide an expired field, because a peer may have extended its deadline.

use crate::crdt::{Cell, Kind};
use command::context::{Context, Done};
use command::effects::class;
use keyspace::{Key, Space, UnixMillis};
use value::Hash;

use crate::{Site, shadow};

/// Expired fields of one hash that are looked at in one step.
const PER_STEP: usize = 512;

/// How long a hash is left alone when all of its expired fields wait for a peer.
const RETRY_MS: i64 = 500;

impl Site {
    /// Up to `most` fields of a due hash that may be dropped now. The caller runs an `HDEL` of them with
    /// [`expire_fields`].
    pub fn due_fields(&self, space: &mut Space<'_>, key: &Key<'_>, most: usize) -> Vec<Vec<u8>> {
        // Each step begins elsewhere, so that fields that must wait do not hide the others.
        let draw = self.clock.tick().0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 1;
        let mut due = space.due_fields(key, draw, PER_STEP);
        let (found, expiry) = (due.len(), self.expiry(space.now));
        // The HDEL would delete an expired key, which has its own rule.
        let is_hidden = space.is_expired(key);
        let born = |field: &[u8]| {
            let cell = shadow::read::<Cell>(space, key, &Kind::Hash.cell_name(field)).state;
            cell.live_dots().min().unwrap_or_default().born
        };
        due.retain(|(field, at)| !is_hidden && expiry.limit(key.bytes, born(field)).is_past(*at));
        if found > 0 && due.is_empty() {
            space.postpone_fields(key, UnixMillis(space.now.0 + RETRY_MS));
        }
        due.into_iter().take(most).map(|(field, _)| field).collect()
    }
}

/// The handler of an `HDEL` whose fields have expired.
pub fn expire_fields(ctx: &mut Context<'_, '_>) -> Done {
    let (key, fields) = (ctx.key(1), ctx.args.from(2));
    let Some(hash) = ctx.space.edit::<Hash>(&key)? else { return Ok(()) };
    let count = fields.iter().filter(|field| hash.remove(field)).count() as u64;
    if hash.expiring() == 0 {
        ctx.space.untimed(&key);
    }
    report(ctx, &key, count, fields.iter());
    ctx.delete_if_empty::<Hash>(&key);
    Ok(())
}

/// Counts fields that were removed after their deadline, and raises their event.
pub(crate) fn report<'f>(ctx: &mut Context<'_, '_>, key: &Key<'_>, count: u64, fields: impl Iterator<Item = &'f [u8]>) {
    ctx.space.stats.expired_fields += count;
    ctx.changed(key, if ctx.env.tells_fields() { class::HASH } else { class::EXPIRED }, "hexpired", count);
    ctx.name_fields(fields);
}
