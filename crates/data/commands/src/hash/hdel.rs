//! HDEL: fields removed; the key goes with the last one.
//!
//! A field whose time has come counts as absent, and is left to the expiry cycle, which tells of its end.

use command::context::{Context, Done};
use command::effects::class;
use value::Hash;

use super::fields::{self, Times};

pub(super) fn hdel(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let Some(hash) = ctx.space.edit::<Hash>(&key)? else {
        ctx.reply.integer(0);
        return Ok(());
    };
    let times = Times::of(hash);
    let there = |hash: &Hash, field: &[u8]| !times.were || hash.alive(moment).contains(field);
    // A replica would delete such a field, and perhaps the key with its TTL.
    let has_expired = times.were && ctx.args.from(2).iter().any(|field| hash.contains(field) && !there(hash, field));
    let (mut removed, mut told) = (0, Vec::new());
    for field in ctx.args.from(2) {
        if there(hash, field) && hash.remove(field) {
            removed += 1;
            if has_expired || ctx.env.tells_fields() {
                told.push(field);
            }
        }
    }
    let (emptied, left) = (hash.is_empty(), hash.expiring());
    if removed > 0 {
        times.tell(ctx, &key, left);
        ctx.changed(&key, class::HASH, "hdel", removed as u64);
        if has_expired {
            fields::journal(ctx, &[b"HDEL", key.bytes], &told);
        }
        ctx.name_fields(told);
    }
    if emptied {
        ctx.delete_if_empty::<Hash>(&key);
    }
    ctx.reply.length(removed);
    Ok(())
}
