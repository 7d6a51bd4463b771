//! XLEN: how many entries a stream has.

use command::context::{Context, Done};
use value::Stream;

pub(super) fn xlen(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let len = ctx.space.read::<Stream>(&key)?.map_or(0, Stream::len);
    ctx.reply.length(len);
    Ok(())
}
