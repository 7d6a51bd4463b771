//! SMEMBERS, SCARD: all members of a set, and how many there are. As in Redis, SCARD counts expired members until they are removed.

use command::context::{Context, Done};
use value::Set;

use super::answer_all;

pub(super) fn smembers(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    match ctx.space.read::<Set>(&key)? {
        Some(set) => answer_all(ctx.reply, set.alive(moment)),
        None => ctx.reply.set(0),
    }
    Ok(())
}

pub(super) fn scard(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let len = ctx.space.read::<Set>(&key)?.map_or(0, Set::len);
    ctx.reply.length(len);
    Ok(())
}
