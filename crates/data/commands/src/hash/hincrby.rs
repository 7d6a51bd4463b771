//! HINCRBY, HINCRBYFLOAT: a number in a field, counted in 64 bits or in 80-bit precision.
//!
//! A missing field counts as 0. The field's expiry stays. A sum of floats is journalled as its result, so that a
//! replica with other arithmetic has the same; so is every sum in a hash in which fields have times.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;
use structures::extended::Extended;
use structures::number;
use value::Hash;

use super::fields::{self, Times};
use super::present;
use crate::options::integer;

pub(super) fn hincrby(ctx: &mut Context<'_, '_>) -> Done {
    let (key, field) = (ctx.key(1), ctx.args.at(2));
    let by = integer(ctx.args.at(3))?;
    let (limits, moment) = (&ctx.env.limits, ctx.space.moment());
    let hash = ctx.space.edit_or_create::<Hash>(&key)?;
    let (former, at) = match hash.alive(moment).view(field) {
        Some(view) => (view.value.int().ok_or(error::hash::NOT_INTEGER)?, view.expire),
        None => (0, None),
    };
    let sum = former.checked_add(by).ok_or(error::common::OVERFLOW)?;
    let text = number::int(sum);
    let mut times = Times::of(hash);
    times.count(field, hash.update_at(moment, field, &text, limits));
    let (timed, left) = (times.were, hash.expiring());
    times.tell(ctx, &key, left);
    ctx.changed(&key, class::HASH, "hincrby", 1);
    ctx.name_fields([field]);
    if timed {
        fields::journal_result(ctx, &key, field, &text, at);
    }
    ctx.reply.integer(sum);
    Ok(())
}

pub(super) fn hincrbyfloat(ctx: &mut Context<'_, '_>) -> Done {
    let (key, field) = (ctx.key(1), ctx.args.at(2));
    let by = Extended::parse(ctx.args.at(3)).ok_or(error::common::NOT_FLOAT)?;
    if !by.is_finite() {
        return Err(error::hash::INCREMENT_NAN.into());
    }
    let moment = ctx.space.moment();
    let former = present(ctx, &key, field, |view| (view.value.with_bytes(Extended::parse), view.expire))?;
    let (former, at) = match former {
        Some((value, at)) => (value.ok_or(error::hash::NOT_FLOAT)?, at),
        None => (Extended::from(0.0), None),
    };
    let sum = former.plus(by).filter(Extended::is_finite).ok_or(error::common::NAN_OR_INFINITY)?;
    let text = sum.to_text();
    let limits = &ctx.env.limits;
    let hash = ctx.space.edit_or_create::<Hash>(&key)?;
    let mut times = Times::of(hash);
    times.count(field, hash.update_at(moment, field, &text, limits));
    let left = hash.expiring();
    times.tell(ctx, &key, left);
    ctx.changed(&key, class::HASH, "hincrbyfloat", 1);
    ctx.name_fields([field]);
    fields::journal_result(ctx, &key, field, &text, at);
    ctx.reply.bulk(&text);
    Ok(())
}
