//! VCARD, VDIM: how many elements a vector set has, and how many components their vectors.

use command::context::{Context, Done};
use resp::error;
use value::VectorSet;

use super::count_args;

pub(super) fn vcard(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 2..=2)?;
    let key = ctx.key(1);
    let len = ctx.space.read::<VectorSet>(&key)?.map_or(0, VectorSet::len);
    ctx.reply.length(len);
    Ok(())
}

pub(super) fn vdim(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 2..=2)?;
    let key = ctx.key(1);
    let set = ctx.space.read::<VectorSet>(&key)?.ok_or(error::vector_set::NO_KEY)?;
    ctx.reply.length(set.dim());
    Ok(())
}
