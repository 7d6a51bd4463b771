//! HTTL, HPTTL, HEXPIRETIME, HPEXPIRETIME: when fields of a hash expire.

use command::context::{Context, Done};
use resp::error::common::{NOT_INTEGER, SYNTAX};
use value::Hash;

use crate::element_ttl::{self, ListErrors};

const ERRORS: ListErrors =
    ListErrors { keyword: SYNTAX, not_integer: NOT_INTEGER, not_positive: SYNTAX, mismatch: SYNTAX };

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
    let named = element_ttl::listed::<Hash>(&ctx.args, 2, 1, ERRORS)?;
    element_ttl::times::<Hash>(ctx, named, base, millis)
}
