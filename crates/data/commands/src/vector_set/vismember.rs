//! VISMEMBER: whether a vector set has an element.

use command::context::{Context, Done};
use value::VectorSet;

use super::count_args;

pub(super) fn vismember(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 3..=3)?;
    let (key, name) = (ctx.key(1), ctx.args.at(2));
    let is_there = ctx.space.read::<VectorSet>(&key)?.is_some_and(|set| set.find(name).is_some());
    ctx.reply.bool(is_there);
    Ok(())
}
