//! `TOPK.RESERVE`, `TOPK.ADD` and `TOPK.INCRBY`.

use command::context::{Context, Done};
use resp::reply::Reply;
use smallvec::SmallVec;
use structures::number;

use super::keeper::TopK;
use crate::call::{self, integer_in};
use crate::error::topk as error;
use crate::grid::Grid;
use crate::limit;

/// Decay takes time in proportion to the increment.
const HIGHEST_INCREMENT: u32 = 100_000;

pub fn reserve(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(1), ctx.args);
    if !matches!(args.len(), 3 | 6) {
        return Err(call::wrong_arity(ctx));
    }
    if ctx.space.exists(&key) {
        return Err(error::EXISTS.into());
    }
    let k = integer_in(args.at(2), 1..).ok_or(error::K)?;
    let (mut grid, mut decay) = (Grid { width: 8, depth: 7 }, 0.9);
    if args.len() == 6 {
        grid.width = integer_in(args.at(3), 1..).ok_or(error::WIDTH)?;
        grid.depth = integer_in(args.at(4), 1..).ok_or(error::DEPTH)?;
        decay = number::parse_f64(args.at(5)).filter(|decay| *decay > 0.0 && *decay <= 1.0).ok_or(error::DECAY)?;
    }
    limit::check_new(ctx, TopK::size(k, grid))?;
    call::store(ctx, &key, TopK::new(k, grid, decay));
    Ok(())
}

pub fn add(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let sketch = ctx.space.edit::<TopK>(&key)?.ok_or(error::NO_KEY)?;
    ctx.reply.array(ctx.args.len() - 2);
    for item in ctx.args.from(2) {
        add_and_reply(sketch, item, 1, ctx.reply);
    }
    call::changed(ctx, &key);
    Ok(())
}

pub fn incrby(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(1), ctx.args);
    if !args.len().is_multiple_of(2) {
        return Err(call::wrong_arity(ctx));
    }
    let sketch = ctx.space.edit::<TopK>(&key)?.ok_or(error::NO_KEY)?;
    let increments = args.from(3).iter().step_by(2).map(|by| integer_in(by, ..=HIGHEST_INCREMENT));
    let increments: SmallVec<u32, 8> = increments.collect::<Option<_>>().ok_or(error::INCREMENT)?;
    ctx.reply.array(increments.len());
    for (item, by) in args.from(2).iter().step_by(2).zip(increments) {
        add_and_reply(sketch, item, by, ctx.reply);
    }
    call::changed(ctx, &key);
    Ok(())
}

fn add_and_reply(sketch: &mut TopK, item: &[u8], by: u32, reply: &mut Reply) {
    match sketch.add(item, by) {
        Some(expelled) => reply.bulk(&expelled),
        None => reply.null(),
    }
}
