//! ARINSERT, ARNEXT, ARSEEK: elements at the cursor of an array, and the cursor itself.
//!
//! The cursor knows nothing of what ARSET does: an insertion replaces what it finds. Behind the last index there is no next one.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;
use value::{Array, Item};

use super::{answer_index, position};

pub(super) fn arinsert(ctx: &mut Context<'_, '_>) -> Done {
    let (key, values) = (ctx.key(1), ctx.args.from(2));
    let array = ctx.space.edit_or_create::<Array>(&key)?;
    // A new array begins at 0, so this leaves no empty one behind.
    let end = array.cursor().checked_add(values.len() as u64).ok_or(error::array::INSERT_OVERFLOW)?;
    for (index, value) in (array.cursor()..end).zip(values.iter()) {
        array.set(index, Item::Bytes(value));
    }
    array.seek(end);
    ctx.changed(&key, class::ARRAY, "arinsert", values.len() as u64);
    answer_index(ctx.reply, end - 1);
    Ok(())
}

pub(super) fn arnext(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    match ctx.space.read::<Array>(&key)?.map_or(0, Array::cursor) {
        next @ ..=Array::LAST => answer_index(ctx.reply, next),
        _ => ctx.reply.null(),
    }
    Ok(())
}

pub(super) fn arseek(ctx: &mut Context<'_, '_>) -> Done {
    let (key, cursor) = (ctx.key(1), position(ctx.args.at(2))?);
    let Some(array) = ctx.space.edit::<Array>(&key)? else {
        ctx.reply.integer(0);
        return Ok(());
    };
    array.seek(cursor);
    ctx.changed(&key, class::ARRAY, "arseek", 1);
    ctx.reply.integer(1);
    Ok(())
}
