//! SISMEMBER, SMISMEMBER: whether members are in a set. With `XX`, `SISMEMBER` answers -1 for a missing key.

use command::context::{Context, Done};
use value::{Prefetch, Set};

use crate::options::trailing;

pub(super) fn sismember(ctx: &mut Context<'_, '_>) -> Done {
    let (key, if_missing) = (ctx.key(1), if trailing(&ctx.args, 3, "XX")? { -1 } else { 0 });
    let moment = ctx.space.moment();
    let found = ctx.space.read::<Set>(&key)?.map(|set| set.alive(moment).contains(ctx.args.at(2)));
    ctx.reply.integer(found.map_or(if_missing, i64::from));
    Ok(())
}

pub(super) fn smismember(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let members = ctx.args.from(2);
    let set = ctx.space.read::<Set>(&key)?.map(|set| set.alive(moment));
    ctx.reply.array(members.len());
    for (at, member) in members.iter().enumerate() {
        set.inspect(|set| set.stored.look_ahead(at..members.len(), |at| members.at(at).into()));
        ctx.reply.integer(i64::from(set.is_some_and(|set| set.contains(member))));
    }
    Ok(())
}
