//! ARGET, ARMGET, ARGETRANGE: what is at some indexes, with null for the empty ones.

use command::context::{Context, Done};
use resp::error;
use smallvec::SmallVec;
use value::Array;

use super::{Span, answer_element, answer_elements, index};

/// The most indexes of a range: the answer is as long as the range, however little is in it.
const WIDEST: u64 = 1_000_000;

pub(super) fn arget(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let array = ctx.space.read::<Array>(&key)?;
    let index = index(ctx.args.at(2))?;
    answer_element(ctx.reply, array.and_then(|array| array.get(index)));
    Ok(())
}

pub(super) fn armget(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let array = ctx.space.read::<Array>(&key)?;
    let indexes: SmallVec<u64, 8> = ctx.args.from(2).iter().map(index).collect::<Result<_, _>>()?;
    answer_elements(ctx.reply, indexes.len(), indexes.iter().map(|index| array?.get(*index)));
    Ok(())
}

pub(super) fn argetrange(ctx: &mut Context<'_, '_>) -> Done {
    let (key, span) = (ctx.key(1), Span::parse(ctx, 2)?);
    let mut elements = span.elements(ctx.space.read::<Array>(&key)?).peekable();
    let width = span.from.abs_diff(span.to) + 1;
    if width > WIDEST {
        return Err(error::array::WIDE_RANGE.into());
    }
    let all = span.along(span.indexes()).map(|index| elements.next_if(|(at, _)| *at == index).map(|(_, item)| item));
    answer_elements(ctx.reply, width as usize, all);
    Ok(())
}
