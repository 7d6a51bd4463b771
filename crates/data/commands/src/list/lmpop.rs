//! LMPOP, BLMPOP: elements from an end of the first of several lists that has any; BLMPOP waits if none has.
//!
//! Both are journalled as LPOP or RPOP of the key that they found, with the count of what there was.

use command::context::{Context, Done, Instead};
use resp::error::Error;
use structures::number;
use value::{End, List};

use super::{pop, popped, side};
use crate::options::{MultiPop, deadline};

pub(super) fn lmpop(ctx: &mut Context<'_, '_>) -> Done {
    let wanted = MultiPop::parse(&ctx.args, 1, side)?;
    if !pop_first(ctx, &wanted)? {
        ctx.reply.null_array();
    }
    Ok(())
}

pub(super) fn blmpop(ctx: &mut Context<'_, '_>) -> Done {
    let wanted = MultiPop::parse(&ctx.args, 2, side)?;
    let deadline = deadline(ctx, ctx.args.at(1))?;
    if pop_first(ctx, &wanted)? {
        return Ok(());
    }
    ctx.block(wanted.keys, deadline, Instead::NullArray)
}

/// Pops from the first key that is there; false if none is.
fn pop_first(ctx: &mut Context<'_, '_>, wanted: &MultiPop<End>) -> Result<bool, Error> {
    for index in wanted.keys.clone() {
        let key = ctx.key(index);
        let Some(list) = ctx.space.edit::<List>(&key)? else { continue };
        ctx.reply.array(2);
        ctx.reply.bulk(key.bytes);
        let count = pop::move_to_reply(list, wanted.end, wanted.count, ctx.reply, &ctx.env.limits);
        let emptied = list.is_empty();
        popped(ctx, &key, wanted.end, count, emptied);
        let db = ctx.space.db;
        let verb: &[u8] = if wanted.end == End::Front { b"LPOP" } else { b"RPOP" };
        ctx.effects.rewrite(db, &[verb, key.bytes, &number::unsigned(count as u64)]);
        return Ok(true);
    }
    Ok(false)
}
