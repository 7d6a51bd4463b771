//! TS.GET and TS.MGET.

use command::context::{Context, Done};
use resp::error::common::wrong_arity;

use super::found::Wanted;
use super::select::Selection;
use super::{links, reply, words};
use crate::error;

pub fn get(ctx: &mut Context<'_, '_>) -> Done {
    if ctx.args.len() > 3 {
        return Err(wrong_arity(ctx.row.fullname).into());
    }
    let key = ctx.key(1);
    let series = links::read(ctx, &key)?.clone();
    let latest = match ctx.args.get(2) {
        None => None,
        Some(word) if words::is(word, "LATEST") => links::latest(ctx, &key, &series),
        Some(_) => return Err(error::THIRD_ARGUMENT.into()),
    };
    reply::last(ctx.reply, series.view().with_latest(latest).last());
    Ok(())
}

pub fn mget(ctx: &mut Context<'_, '_>) -> Done {
    let (mut selection, mut words, mut with_latest) = (Selection::new(ctx)?, words::from(ctx, 1), false);
    while let Some(word) = words.next() {
        if words::is(word, "LATEST") {
            with_latest = true;
        } else {
            selection.take(word, &mut words)?;
        }
    }
    let Some((selected, shown)) = selection.run(ctx, Wanted::Last, with_latest)? else { return Ok(()) };
    reply::entries(ctx.reply, selected.len());
    for one in &selected {
        if ctx.reply.overflows() {
            break;
        }
        reply::entry(ctx.reply, &one.name, 2);
        reply::labels(ctx.reply, &one.labels, &shown);
        reply::last(ctx.reply, one.last());
    }
    Ok(())
}
