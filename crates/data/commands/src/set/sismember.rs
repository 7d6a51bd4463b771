//! SISMEMBER, SMISMEMBER: whether members are in a set.

use command::context::{Context, Done};
use value::Set;

pub(super) fn sismember(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let found = ctx.space.read::<Set>(&key)?.is_some_and(|set| set.alive(moment).contains(ctx.args.at(2)));
    ctx.reply.integer(i64::from(found));
    Ok(())
}

pub(super) fn smismember(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let members = ctx.args.from(2);
    let set = ctx.space.read::<Set>(&key)?.map(|set| set.alive(moment));
    ctx.reply.array(members.len());
    for member in members {
        ctx.reply.integer(i64::from(set.is_some_and(|set| set.contains(member))));
    }
    Ok(())
}
