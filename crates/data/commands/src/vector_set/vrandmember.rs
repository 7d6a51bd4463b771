//! VRANDMEMBER: random elements of a vector set.
//!
//! As SRANDMEMBER: a positive count draws different elements, at most all; a negative one draws that many times.

use command::context::{Context, Done};
use resp::error;
use structures::number;
use value::VectorSet;

use super::count_args;

pub(super) fn vrandmember(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 2..=3)?;
    let count = match ctx.args.get(2) {
        Some(text) => Some(number::parse_i64(text).ok_or(error::vector_set::RANDOM_COUNT)?),
        None => None,
    };
    if count == Some(i64::MIN) {
        return Err(error::common::out_of_range_between(-i64::MAX, i64::MAX).into());
    }
    let (key, limit) = (ctx.key(1), ctx.repetition_limit());
    let set = ctx.space.read::<VectorSet>(&key)?;
    let (reply, random) = (&mut *ctx.reply, &mut *ctx.random);
    let mut draw = |set: &VectorSet| random.below(set.len());
    match (set, count) {
        (None, None) => reply.null(),
        (None, Some(_)) => reply.empty_array(),
        (Some(set), None) => reply.bulk(set.nth(draw(set)).unwrap_or_default()),
        (Some(set), Some(count @ ..0)) => {
            let header = reply.deferred();
            let mut given = 0;
            while given < count.unsigned_abs() as usize && limit.allows_more(reply)? {
                reply.bulk(set.nth(draw(set)).unwrap_or_default());
                given += 1;
            }
            reply.set_array_len(header, given);
        }
        (Some(set), Some(count)) => {
            let mut left = set.len();
            let mut wanted = left.min(count as usize);
            reply.array(wanted);
            // Each one that passes by is taken with the chance that makes every choice equally likely.
            for name in set.names_from(std::ops::Bound::Unbounded) {
                if wanted == 0 {
                    break;
                }
                if random.below(left) < wanted {
                    reply.bulk(name);
                    wanted -= 1;
                }
                left -= 1;
            }
        }
    }
    Ok(())
}
