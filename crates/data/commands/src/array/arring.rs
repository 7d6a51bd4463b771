//! ARRING, ARLASTITEMS: an array as a ring of the latest elements.
//!
//! ```text
//!   size 3:  d │ b c        size 5:  b c d │ _ _        size 2:  c d │          │ is the cursor
//! ```
//!
//! The size is not stored. When the array is longer than the size that is named, or shorter and has wrapped around, the latest
//! elements up to the first empty index are laid out anew, the oldest first, and the others go.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Expiry;
use resp::error;
use structures::number;
use value::{Array, Item};

use super::{answer_elements, answer_index, wrong_arity};
use crate::options::is;

pub(super) fn arring(ctx: &mut Context<'_, '_>) -> Done {
    let (key, values) = (ctx.key(1), ctx.args.from(3));
    let size = number::parse_i64(ctx.args.at(2)).ok_or(error::array::SIZE)?;
    let size = u64::try_from(size).ok().filter(|size| *size > 0).ok_or(error::array::SIZE_NOT_POSITIVE)?;
    let mut array = ctx.space.edit_or_create::<Array>(&key)?;
    let has_wrapped = (1..array.end()).contains(&array.cursor());
    if size < array.end() || size > array.end() && has_wrapped {
        // The keyspace replaces the value, so that a rollback finds the former one.
        let ring = resized(array, size);
        ctx.space.insert_value(&key, ring.into(), Expiry::Keep);
        array = ctx.space.edit_or_create::<Array>(&key)?;
    }
    for value in values.iter() {
        let index = array.cursor() % size;
        array.set(index, Item::Bytes(value));
        array.seek(index + 1);
    }
    answer_index(ctx.reply, array.cursor() - 1);
    ctx.changed(&key, class::ARRAY, "arring", values.len() as u64);
    Ok(())
}

fn resized(array: &Array, size: u64) -> Array {
    let latest = |age| before(array, array.cursor() % array.end(), age);
    let kept = (0..size.min(array.end())).map_while(latest).count() as u64;
    let mut ring = Array::new();
    for (item, index) in (0..kept).rev().filter_map(latest).zip(0..) {
        ring.set(index, item);
    }
    ring.seek(kept);
    ring
}

/// What stands `age` indexes before the one before a cursor; before the first index comes the last. `age` is below the array's end.
fn before(array: &Array, cursor: u64, age: u64) -> Option<Item<'_>> {
    array.get(if age < cursor { cursor - 1 - age } else { array.end() - 1 - (age - cursor) })
}

pub(super) fn arlastitems(ctx: &mut Context<'_, '_>) -> Done {
    let (key, wanted) = (ctx.key(1), number::parse_i64(ctx.args.at(2)).ok_or(error::array::COUNT)?);
    let Ok(wanted @ 1..) = usize::try_from(wanted) else {
        ctx.reply.empty_array();
        return Ok(());
    };
    let latest_first = match ctx.args.len() {
        3 => false,
        4 if is(ctx.args.at(3), "REV") => true,
        4 => return Err(error::common::SYNTAX.into()),
        _ => return Err(wrong_arity(ctx).into()),
    };
    let array = ctx.space.read::<Array>(&key)?;
    let count = wanted.min(array.map_or(0, Array::len));
    let ages = (0..count).map(|i| if latest_first { i } else { count - 1 - i });
    answer_elements(ctx.reply, count, ages.map(|age| before(array?, array?.cursor(), age as u64)));
    Ok(())
}
