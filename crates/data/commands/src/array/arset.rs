//! ARSET, ARMSET: elements from one index on, or each at its own. The answer is how many of the indexes were empty.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;
use smallvec::SmallVec;
use value::{Array, Item};

use super::{index, wrong_arity};

pub(super) fn arset(ctx: &mut Context<'_, '_>) -> Done {
    let (first, values) = (index(ctx.args.at(2))?, ctx.args.from(3));
    let end = first.checked_add(values.len() as u64).ok_or(error::array::OVERFLOW)?;
    store(ctx, "arset", (first..end).zip(values.iter()))
}

pub(super) fn armset(ctx: &mut Context<'_, '_>) -> Done {
    let pairs = ctx.args.from(2);
    if !pairs.len().is_multiple_of(2) {
        return Err(wrong_arity(ctx).into());
    }
    let indexes: SmallVec<u64, 8> = pairs.iter().step_by(2).map(index).collect::<Result<_, _>>()?;
    store(ctx, "armset", indexes.into_iter().zip(pairs.iter().skip(1).step_by(2)))
}

fn store<'v>(ctx: &mut Context<'_, '_>, event: &'static str, elements: impl Iterator<Item = (u64, &'v [u8])>) -> Done {
    let key = ctx.key(1);
    let array = ctx.space.edit_or_create::<Array>(&key)?;
    let (mut all, mut new) = (0, 0);
    for (index, value) in elements {
        new += usize::from(array.set(index, Item::Bytes(value)));
        all += 1;
    }
    ctx.changed(&key, class::ARRAY, event, all);
    ctx.reply.length(new);
    Ok(())
}
