//! VSETATTR: what is known of an element, for filters. An empty text removes it.
//!
//! It should be a JSON object, and is taken as it is: filters find nothing in one that is none.

use command::context::{Context, Done};
use value::VectorSet;

use super::count_args;

pub(super) fn vsetattr(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 4..=4)?;
    let args = ctx.args;
    let (key, text) = (ctx.key(1), Some(args.at(3)).filter(|text| !text.is_empty()));
    let is_there = ctx.space.edit::<VectorSet>(&key)?.is_some_and(|set| set.describe(args.at(2), text));
    if is_there {
        ctx.changed(&key, 0, "vsetattr", 1);
    }
    ctx.reply.bool(is_there);
    Ok(())
}
