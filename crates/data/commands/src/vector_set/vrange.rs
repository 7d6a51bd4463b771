//! VRANGE: the elements between two others, in the order of their bytes.
//!
//! Who has read some elements goes on behind the last of them, without a cursor, and misses none that is there all the time.

use std::ops::Bound;

use command::context::{Context, Done};
use resp::error;
use structures::number;
use value::VectorSet;

use super::count_args;

/// An end of the range.
fn limit(text: &[u8]) -> Option<Bound<&[u8]>> {
    match text {
        [b'[', name @ ..] => Some(Bound::Included(name)),
        [b'(', name @ ..] => Some(Bound::Excluded(name)),
        b"-" | b"+" => Some(Bound::Unbounded),
        _ => None,
    }
}

pub(super) fn vrange(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 4..=5)?;
    let args = ctx.args;
    let most = match args.get(4).map(number::parse_i64) {
        None => usize::MAX,
        Some(Some(count)) => usize::try_from(count).unwrap_or(usize::MAX),
        Some(None) => return Err(error::vector_set::RANGE_COUNT.into()),
    };
    let start = limit(args.at(2)).ok_or(error::vector_set::RANGE_START)?;
    let end = limit(args.at(3)).ok_or(error::vector_set::RANGE_END)?;
    if args.at(2) == b"+" || args.at(3) == b"-" {
        return Err(error::vector_set::RANGE_ENDS.into());
    }
    let key = ctx.key(1);
    let Some(set) = ctx.space.read::<VectorSet>(&key)? else {
        ctx.reply.empty_array();
        return Ok(());
    };
    let within = |name: &&[u8]| match end {
        Bound::Included(end) => **name <= *end,
        Bound::Excluded(end) => **name < *end,
        Bound::Unbounded => true,
    };
    let header = ctx.reply.deferred();
    let mut given = 0;
    for name in set.names_from(start).take_while(within).take(most) {
        ctx.reply.bulk(name);
        given += 1;
        if ctx.reply.overflows() {
            break;
        }
    }
    ctx.reply.set_array_len(header, given);
    Ok(())
}
