//! XRANGE, XREVRANGE: the entries between two IDs, from either end.

use command::context::{Context, Done};
use resp::error;
use value::Stream;

use super::{answer_entries, end_of, start_of};
use crate::options::{integer, is};

pub(super) fn xrange(ctx: &mut Context<'_, '_>) -> Done {
    range(ctx, false)
}

pub(super) fn xrevrange(ctx: &mut Context<'_, '_>) -> Done {
    range(ctx, true)
}

fn range(ctx: &mut Context<'_, '_>, reverse: bool) -> Done {
    let args = ctx.args;
    let (first, last) = if reverse { (3, 2) } else { (2, 3) };
    let (from, to) = (start_of(args.at(first))?, end_of(args.at(last))?);
    let mut count = None;
    let mut at = 4;
    while let Some(word) = args.get(at) {
        match args.get(at + 1) {
            Some(number) if is(word, "COUNT") => count = Some(integer(number)?.max(0)),
            _ => return Err(error::common::SYNTAX.into()),
        }
        at += 2;
    }
    let key = ctx.key(1);
    match (ctx.space.read::<Stream>(&key)?, count) {
        (None, _) => ctx.reply.empty_array(),
        (Some(_), Some(0)) => ctx.reply.null_array(),
        (Some(stream), count) => {
            let most = count.unwrap_or(0).unsigned_abs();
            match reverse {
                false => answer_entries(ctx.reply, stream.log.range(from, to), most),
                true => answer_entries(ctx.reply, stream.log.range_back(from, to), most),
            };
        }
    }
    Ok(())
}
