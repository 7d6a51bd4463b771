//! HTTL, HPTTL, HEXPIRETIME, HPEXPIRETIME: when fields of a hash expire.

use command::context::{Context, Done};
use resp::error;
use value::Hash;

use super::fields;
use crate::element_ttl;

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
    element_ttl::times::<Hash>(ctx, named, base, millis)
}
