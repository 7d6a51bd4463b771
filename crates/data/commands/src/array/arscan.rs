//! ARSCAN: the elements of a range with their indexes. Empty indexes cost nothing, so the range may be of any width.

use command::context::{Context, Done};
use resp::error;
use resp::reply::Reply;
use value::{Array, Item};

use super::{Span, answer_index, limit, wrong_arity};
use crate::options::is;

pub(super) fn arscan(ctx: &mut Context<'_, '_>) -> Done {
    let (key, span) = (ctx.key(1), Span::parse(ctx, 2)?);
    let most = match ctx.args.len() {
        4 => usize::MAX,
        6 if is(ctx.args.at(4), "LIMIT") => limit(ctx.args.at(5))?,
        6 => return Err(error::common::SYNTAX.into()),
        _ => return Err(wrong_arity(ctx).into()),
    };
    answer_found(ctx.reply, span.elements(ctx.space.read::<Array>(&key)?).take(most), true);
    Ok(())
}

/// Answers indexes, or pairs of index and value.
pub(super) fn answer_found<'a>(reply: &mut Reply, found: impl Iterator<Item = (u64, Item<'a>)>, with_values: bool) {
    let (head, mut count) = (reply.array_deferred(), 0);
    for (index, item) in found {
        if reply.overflows() {
            break;
        }
        if with_values {
            reply.array(2);
            answer_index(reply, index);
            reply.bulk(&item.text());
        } else {
            answer_index(reply, index);
        }
        count += 1;
    }
    reply.set_array_len(head, count);
}
