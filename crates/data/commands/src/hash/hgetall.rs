//! HGETALL, HKEYS, HVALS: everything in a hash, in the order of the fields' coming while it is small.
//!
//! HGETALL answers a map in RESP3; the others arrays in either protocol.

use command::context::{Context, Done};
use value::Hash;

use super::answer;

pub(super) fn hgetall(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let hash = ctx.space.read::<Hash>(&key)?.map(|hash| hash.alive(moment));
    let reply = &mut *ctx.reply;
    reply.map(hash.map_or(0, |hash| hash.len()));
    hash.into_iter().flat_map(|hash| hash.iter()).for_each(|view| {
        answer(reply, view.field);
        answer(reply, view.value);
    });
    Ok(())
}

pub(super) fn hkeys(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let hash = ctx.space.read::<Hash>(&key)?.map(|hash| hash.alive(moment));
    let reply = &mut *ctx.reply;
    reply.array(hash.map_or(0, |hash| hash.len()));
    hash.into_iter().flat_map(|hash| hash.iter()).for_each(|view| answer(reply, view.field));
    Ok(())
}

pub(super) fn hvals(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let hash = ctx.space.read::<Hash>(&key)?.map(|hash| hash.alive(moment));
    let reply = &mut *ctx.reply;
    reply.array(hash.map_or(0, |hash| hash.len()));
    hash.into_iter().flat_map(|hash| hash.iter()).for_each(|view| answer(reply, view.value));
    Ok(())
}
