//! VGETATTR: what is known of an element.

use command::context::{Context, Done};
use value::VectorSet;

use super::{answer_attributes, count_args};

pub(super) fn vgetattr(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 3..=3)?;
    let (key, name) = (ctx.key(1), ctx.args.at(2));
    let set = ctx.space.read::<VectorSet>(&key)?;
    answer_attributes(ctx.reply, set.and_then(|set| set.attributes(set.find(name)?)));
    Ok(())
}
