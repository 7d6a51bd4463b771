//! HTTL, HPTTL, HEXPIRETIME, HPEXPIRETIME: when fields of a hash end.
//!
//! -2 stands for no field (or no key), -1 for a field without an end. Seconds are rounded to the nearest.

use command::context::{Context, Done};
use resp::error;
use value::Hash;

use super::fields;

pub(super) fn httl(ctx: &mut Context<'_, '_>) -> Done {
    let now = ctx.now().0;
    answer(ctx, now, 1000)
}

pub(super) fn hpttl(ctx: &mut Context<'_, '_>) -> Done {
    let now = ctx.now().0;
    answer(ctx, now, 1)
}

pub(super) fn hexpiretime(ctx: &mut Context<'_, '_>) -> Done {
    answer(ctx, 0, 1000)
}

pub(super) fn hpexpiretime(ctx: &mut Context<'_, '_>) -> Done {
    answer(ctx, 0, 1)
}

/// Answers the times from `base` to the ends of the fields, in units of `millis` milliseconds.
fn answer(ctx: &mut Context<'_, '_>, base: i64, millis: i64) -> Done {
    let named =
        fields::plain(&ctx.args).map_err(|e| if e == error::hash::NUMFIELDS { error::common::SYNTAX } else { e })?;
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let hash = ctx.space.read::<Hash>(&key)?.map(|hash| hash.alive(moment));
    ctx.reply.array(named.len());
    for field in named {
        ctx.reply.integer(match hash.and_then(|hash| hash.view(field)).map(|view| view.expire) {
            None => -2,
            Some(None) => -1,
            Some(Some(at)) => at.saturating_sub(base).max(0).saturating_add(millis / 2) / millis,
        });
    }
    Ok(())
}
