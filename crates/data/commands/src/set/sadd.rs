//! SADD: members into a set, which is made if it is absent.
//!
//! The count of all members to come, new or not, chooses the encoding before the first is added, so that a big SADD does
//! not build a listpack only to convert it. A member that exists keeps its TTL.

use command::context::{Context, Done};
use command::effects::class;
use value::{Prefetch, Set};

use super::expired;

pub(super) fn sadd(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let (limits, moment) = (&ctx.env.limits, ctx.space.moment());
    let members = ctx.args.from(2);
    let set = ctx.space.edit_or_create::<Set>(&key)?;
    if expired::is_any(set, moment, members) {
        return expired::remove_and_retry(ctx, 2, sadd);
    }
    set.prepare(members.at(0), members.len(), limits);
    let mut added = 0;
    for (at, member) in members.iter().enumerate() {
        set.look_ahead(at..members.len(), |at| members.at(at).into());
        added += u64::from(set.add(member, limits));
    }
    if added > 0 {
        ctx.changed(&key, class::SET, "sadd", added);
    }
    ctx.reply.integer(added as i64);
    Ok(())
}
