//! ZMPOP, BZMPOP: members from an end of the first of several sorted sets that has any; BZMPOP waits if none has.
//!
//! The answer is the key and an array of pairs, in either protocol. Both are journalled as ZPOPMIN or ZPOPMAX of the key
//! that they found, with the count of what there was.

use command::context::{Context, Done, Instead};
use resp::error::Error;
use structures::number;
use value::Zset;

use super::zpop::{Extreme, pop_many, popped};
use crate::options::{MultiPop, deadline};

pub(super) fn zmpop(ctx: &mut Context<'_, '_>) -> Done {
    let wanted = MultiPop::parse(&ctx.args, 1, Extreme::parse)?;
    if !pop_first(ctx, &wanted)? {
        ctx.reply.null_array();
    }
    Ok(())
}

pub(super) fn bzmpop(ctx: &mut Context<'_, '_>) -> Done {
    let wanted = MultiPop::parse(&ctx.args, 2, Extreme::parse)?;
    let deadline = deadline(ctx, ctx.args.at(1))?;
    if pop_first(ctx, &wanted)? {
        return Ok(());
    }
    ctx.block(wanted.keys, deadline, Instead::NullArray)
}

/// Pops from the first key that is there; false if none is.
fn pop_first(ctx: &mut Context<'_, '_>, wanted: &MultiPop<Extreme>) -> Result<bool, Error> {
    for index in wanted.keys.clone() {
        let key = ctx.key(index);
        let Some(zset) = ctx.space.edit::<Zset>(&key)? else { continue };
        let count = wanted.count.min(zset.len());
        ctx.reply.array(2);
        ctx.reply.bulk(key.bytes);
        ctx.reply.array(count);
        pop_many(zset, wanted.end, count, ctx.reply, true);
        let emptied = zset.is_empty();
        popped(ctx, &key, wanted.end, count, emptied);
        let db = ctx.space.db;
        ctx.effects.rewrite(db, &[wanted.end.verb(), key.bytes, &number::unsigned(count as u64)]);
        return Ok(true);
    }
    Ok(false)
}
