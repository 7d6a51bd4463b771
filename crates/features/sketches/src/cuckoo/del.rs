//! `CF.DEL` and `CF.COMPACT`.

use command::context::{Context, Done};

use super::table::{Entry, Table};
use crate::call;
use crate::error::cuckoo;
use crate::filter::Filter;

pub fn del(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let Filter { shape, arrays, .. } = ctx.space.edit::<Filter<Table>>(&key)?.ok_or(cuckoo::NOT_FOUND)?;
    let is_removed = shape.remove(arrays, Entry::of(ctx.args.at(2)));
    if is_removed {
        call::changed(ctx, &key);
    }
    ctx.reply.bool(is_removed);
    Ok(())
}

pub fn compact(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let Filter { shape, arrays, .. } = ctx.space.edit::<Filter<Table>>(&key)?.ok_or(cuckoo::NOT_FOUND)?;
    shape.compact(arrays);
    call::changed(ctx, &key);
    ctx.reply.ok();
    Ok(())
}
