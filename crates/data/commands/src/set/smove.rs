//! SMOVE: a member from one set to another, with its TTL.
//!
//! A member that the target has already is removed from the source all the same, and takes the source's TTL or lack of one.
//! From a set to itself nothing moves, and the answer is whether the member is there. What is under the target matters only if
//! there is a source.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{FieldTtl, UnixMillis};
use value::{Expiring, Set};

use super::{Removal, expired};
use crate::element_ttl;

pub(super) fn smove(ctx: &mut Context<'_, '_>) -> Done {
    let (source, target, moment) = (ctx.key(1), ctx.key(2), ctx.space.moment());
    let (member, named) = (ctx.args.at(3), ctx.args.from(3));
    let Some(view) = ctx.space.find_to_write(&source) else {
        // Both keys are asked for, whatever comes of it.
        ctx.space.find_to_write(&target);
        ctx.reply.integer(0);
        return Ok(());
    };
    let mut has_expired = expired::is_any(view.collection()?, moment, named);
    if let Some(view) = ctx.space.find_to_write(&target) {
        has_expired |= expired::is_any(view.collection()?, moment, named);
    }
    if has_expired {
        return expired::remove_and_retry(ctx, 3, smove);
    }
    let moved = match ctx.space.edit::<Set>(&source)? {
        Some(set) if source.bytes == target.bytes => {
            ctx.reply.integer(i64::from(set.contains(member)));
            return Ok(());
        }
        Some(set) => {
            let expire = if set.expiring() > 0 { set.expire_at(moment, member).flatten() } else { None };
            set.remove(member).then(|| (Removal::of(set, expire.is_some()), expire))
        }
        None => None,
    };
    ctx.reply.integer(i64::from(moved.is_some()));
    let Some((removal, expire)) = moved else { return Ok(()) };
    removal.report(ctx, &source, "srem", 1);
    let set = ctx.space.edit_or_create::<Set>(&target)?;
    let is_new = set.add(member, &ctx.env.limits);
    let changes_ttl = expire.is_some() || set.expiring() > 0 && set.expire_at(moment, member) != Some(None);
    let left = changes_ttl.then(|| {
        set.set_expire(member, expire);
        set.expiring()
    });
    if is_new {
        ctx.changed(&target, class::SET, "sadd", 1);
    }
    if let Some(left) = left {
        let ttl = expire.map(UnixMillis).map_or(FieldTtl::None, FieldTtl::At);
        element_ttl::report::<Set>(ctx, &target, &[member], ttl, left);
    }
    Ok(())
}
