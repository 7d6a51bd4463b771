//! `TOPK.LIST`, `TOPK.QUERY`, `TOPK.COUNT` and `TOPK.INFO`.

use command::context::{Context, Done};
use resp::reply::Reply;

use super::keeper::TopK;
use crate::call::{self, field, is};
use crate::error::topk as error;

pub fn list(ctx: &mut Context<'_, '_>) -> Done {
    let with_counts = match ctx.args.len() {
        2 => false,
        3 if is(ctx.args.at(2), "WITHCOUNT") => true,
        3 => return Err(error::WITHCOUNT.into()),
        _ => return Err(call::wrong_arity(ctx)),
    };
    let key = ctx.key(1);
    let list = ctx.space.read::<TopK>(&key)?.ok_or(error::NO_KEY)?.list();
    ctx.reply.array(list.len() * if with_counts { 2 } else { 1 });
    for (name, count) in list {
        ctx.reply.bulk(name);
        if with_counts {
            ctx.reply.integer(count.into());
        }
    }
    Ok(())
}

pub fn query(ctx: &mut Context<'_, '_>) -> Done {
    for_each_item(ctx, |sketch, item, reply| reply.bool(sketch.is_listed(item)))
}

pub fn count(ctx: &mut Context<'_, '_>) -> Done {
    for_each_item(ctx, |sketch, item, reply| reply.integer(sketch.count(item).into()))
}

fn for_each_item(ctx: &mut Context<'_, '_>, reply: fn(&TopK, &[u8], &mut Reply)) -> Done {
    let key = ctx.key(1);
    let sketch = ctx.space.read::<TopK>(&key)?.ok_or(error::NO_KEY)?;
    ctx.reply.array(ctx.args.len() - 2);
    for item in ctx.args.from(2) {
        reply(sketch, item, ctx.reply);
    }
    Ok(())
}

pub fn info(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let sketch = ctx.space.read::<TopK>(&key)?.ok_or(error::NO_KEY)?;
    ctx.reply.map(4);
    field(ctx.reply, "k", sketch.heap().len() as u64);
    field(ctx.reply, "width", sketch.grid.width.into());
    field(ctx.reply, "depth", sketch.grid.depth.into());
    ctx.reply.status("decay");
    ctx.reply.double(sketch.decay);
    Ok(())
}
