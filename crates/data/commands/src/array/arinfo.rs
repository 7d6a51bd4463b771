//! ARCOUNT, ARLEN, ARINFO: how many elements an array has, where it ends, and how it is stored.
//!
//! ARINFO has the fields of Redis. Those about slices tell of ours ([`value::array`]), which have one directory and no empty places.

use command::context::{Context, Done};
use resp::error;
use value::Array;
use value::array::Slice;

use super::answer_index;
use crate::options::is;

pub(super) fn arcount(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    ctx.reply.length(ctx.space.read::<Array>(&key)?.map_or(0, Array::len));
    Ok(())
}

pub(super) fn arlen(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    answer_index(ctx.reply, ctx.space.read::<Array>(&key)?.map_or(0, Array::end));
    Ok(())
}

pub(super) fn arinfo(ctx: &mut Context<'_, '_>) -> Done {
    let is_full = match ctx.args.len() {
        2 => false,
        3 if is(ctx.args.at(2), "FULL") => true,
        _ => return Err(error::common::SYNTAX.into()),
    };
    let key = ctx.key(1);
    let array = ctx.space.read::<Array>(&key)?.ok_or(error::common::NO_SUCH_KEY)?;
    let (count, slices) = (array.len() as u64, array.free_effort() as u64);
    let mut numbers = vec![
        ("count", count),
        ("len", array.end()),
        ("next-insert-index", if array.cursor() <= Array::LAST { array.cursor() } else { 0 }),
        ("slices", slices),
        ("directory-size", slices),
        ("super-dir-entries", 0),
        ("slice-size", Slice::ELEMENTS as u64),
    ];
    let mut averages = Vec::new();
    if is_full {
        let sizes = array.slices().filter(|slice| slice.is_dense()).map(|slice| slice.count() as u64);
        let (dense, in_dense) = sizes.fold((0, 0), |(slices, elements), size| (slices + 1, elements + size));
        numbers.extend([("dense-slices", dense), ("sparse-slices", slices - dense)]);
        averages.extend([
            ("avg-dense-size", in_dense, dense),
            ("avg-dense-fill", in_dense, dense * Slice::ELEMENTS as u64),
            ("avg-sparse-size", count - in_dense, slices - dense),
        ]);
    }
    ctx.reply.map(numbers.len() + averages.len());
    for (name, number) in numbers {
        ctx.reply.bulk(name.as_bytes());
        answer_index(ctx.reply, number);
    }
    for (name, sum, over) in averages {
        ctx.reply.bulk(name.as_bytes());
        ctx.reply.double(sum as f64 / over.max(1) as f64);
    }
    Ok(())
}
