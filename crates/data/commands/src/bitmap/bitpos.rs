//! BITPOS: the first bit that is set, or clear, in a string or a range of it; -1 when there is none.
//!
//! Behind its end a string goes on with zeros as far as one looks, so there is always a clear bit, at the latest the first
//! one behind the end; unless the range was given an end, beyond which nobody looks. An empty range has no bits of either kind.

use command::context::{Context, Done};
use resp::error;

use super::range::Given;
use crate::options::integer;

pub(super) fn bitpos(ctx: &mut Context<'_, '_>) -> Done {
    let on = match integer(ctx.args.at(2))? {
        0 => false,
        1 => true,
        _ => return Err(error::bitmap::BIT_ARGUMENT.into()),
    };
    let given = Given::parse(&ctx.args, 3)?;
    let key = ctx.key(1);
    let position = match ctx.space.read_string(&key)? {
        None => (!on).then_some(0),
        Some(value) => given.bits(value.len()).and_then(|(first, last)| {
            let behind = (!on && !given.has_end()).then_some(last + 1);
            value.bitmap().position(on, first, last).or(behind)
        }),
    };
    ctx.reply.integer(position.map_or(-1, |bit| bit as i64));
    Ok(())
}
