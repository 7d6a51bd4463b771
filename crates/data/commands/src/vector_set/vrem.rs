//! VREM: an element less. The key goes with the last one.

use command::context::{Context, Done};
use value::VectorSet;

use super::count_args;

pub(super) fn vrem(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 3..=3)?;
    let (key, name) = (ctx.key(1), ctx.args.at(2));
    let removed = ctx.space.edit::<VectorSet>(&key)?.is_some_and(|set| set.remove(name));
    if removed {
        ctx.space.remove_if_empty::<VectorSet>(&key);
        ctx.changed(&key, 0, "vrem", 1);
    }
    ctx.reply.bool(removed);
    Ok(())
}
