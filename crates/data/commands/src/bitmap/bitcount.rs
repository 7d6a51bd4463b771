//! BITCOUNT: how many bits are set in a string, or in a range of it.

use command::context::{Context, Done};

use super::range::Given;

pub(super) fn bitcount(ctx: &mut Context<'_, '_>) -> Done {
    let given = Given::parse(&ctx.args, 2)?;
    let key = ctx.key(1);
    let bitmap = ctx.space.read_string(&key)?.map(|value| value.bitmap()).unwrap_or_default();
    let range = if given.is_reversed() { None } else { given.bits(bitmap.len()) };
    let count = range.map_or(0, |(first, last)| bitmap.count(first, last));
    ctx.reply.integer(count as i64);
    Ok(())
}
