//! `SCANDUMP` and `LOADCHUNK` of both filters.
//!
//! ```text
//!   chunks      header │ array 0 … │ … array 0 │ array 1 │ end
//!   iterator         1     1 + the bytes of arrays so far     0
//! ```
//!
//! No chunk spans two arrays.

use command::context::{Context, Done};

use super::value::{Filter, Shape};
use crate::call::{self, integer_in};
use crate::error::filter as error;
use crate::limit;

/// The lowest `proto-max-bulk-len`, so that any server takes the chunk back.
const CHUNK_BYTES: usize = 1 << 20;

pub fn scandump<S: Shape>(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let filter = ctx.space.read::<Filter<S>>(&key)?.ok_or(error::NOT_FOUND)?;
    let iterator: usize = integer_in(ctx.args.at(2), ..).ok_or(error::SCAN_ITERATOR)?;
    ctx.reply.array(2);
    if iterator == 0 {
        ctx.reply.integer(1);
        ctx.reply.bulk(&filter.shape.header());
    } else if let Some((index, start)) = locate(filter, iterator - 1) {
        let array = &filter.arrays[index];
        let chunk = array.slices(start..array.len().min(start + CHUNK_BYTES)).collect::<Vec<_>>().concat();
        ctx.reply.length(iterator + chunk.len());
        ctx.reply.bulk(&chunk);
    } else {
        ctx.reply.integer(0);
        match S::LAST_CHUNK {
            Some(chunk) => ctx.reply.bulk(chunk),
            None => ctx.reply.null(),
        }
    }
    Ok(())
}

pub fn loadchunk<S: Shape>(ctx: &mut Context<'_, '_>) -> Done {
    let (key, chunk) = (ctx.key(1), ctx.args.at(3));
    let iterator: usize = integer_in(ctx.args.at(2), ..).ok_or(error::LOAD_ITERATOR)?;
    let filter = call::find::<Filter<S>>(ctx, &key)?;
    if iterator == 1 {
        let shape = S::from_header(chunk).ok_or(error::BAD_HEADER)?;
        limit::check_new(ctx, shape.size())?;
        call::store(ctx, &key, Filter::new(shape));
        return Ok(());
    }
    let filter = filter.ok_or(error::NOT_FOUND)?;
    let (index, start) = iterator
        .checked_sub(chunk.len() + 1)
        .and_then(|offset| locate(filter, offset))
        .filter(|(index, start)| start + chunk.len() <= filter.arrays[*index].len())
        .ok_or(error::BAD_OFFSET)?;
    ctx.space.edit::<Filter<S>>(&key)?.ok_or(error::NOT_FOUND)?.arrays[index].write(start, chunk);
    call::changed(ctx, &key);
    ctx.reply.ok();
    Ok(())
}

/// The array that holds a byte of all the arrays' concatenation, and its position there.
fn locate<S>(filter: &Filter<S>, mut offset: usize) -> Option<(usize, usize)> {
    for (index, array) in filter.arrays.iter().enumerate() {
        match offset.checked_sub(array.len()) {
            Some(rest) => offset = rest,
            None => return Some((index, offset)),
        }
    }
    None
}
