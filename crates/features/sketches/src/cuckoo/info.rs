//! `CF.COUNT`, `CF.INFO` and `CF.DEBUG`.

use command::context::{Context, Done};

use super::table::{Entry, Table};
use crate::filter::{Filter, Shape};
use crate::{call, error};

pub fn count(ctx: &mut Context<'_, '_>) -> Done {
    let (key, entry) = (ctx.key(1), Entry::of(ctx.args.at(2)));
    let filter = ctx.space.read::<Filter<Table>>(&key)?;
    ctx.reply.length(filter.map_or(0, |filter| filter.shape.count(&filter.arrays, entry)));
    Ok(())
}

pub fn info(ctx: &mut Context<'_, '_>) -> Done {
    let table = table(ctx)?;
    let fields = [
        ("Size", table.size() as u64),
        ("Number of buckets", table.buckets),
        ("Number of filters", table.sub_filters.into()),
        ("Number of items inserted", table.items),
        ("Number of items deleted", table.deletions),
        ("Bucket size", table.bucket_size.into()),
        ("Expansion rate", table.expansion.into()),
        ("Max iterations", table.max_iterations.into()),
    ];
    call::fields(ctx.reply, &fields);
    Ok(())
}

pub fn debug(ctx: &mut Context<'_, '_>) -> Done {
    let Table { buckets, bucket_size, max_iterations, expansion, sub_filters, items, deletions } = table(ctx)?;
    let text = format!(
        "bktsize:{bucket_size} buckets:{buckets} items:{items} deletes:{deletions} filters:{sub_filters} \
         max_iterations:{max_iterations} expansion:{expansion}"
    );
    ctx.reply.bulk(text.as_bytes());
    Ok(())
}

fn table(ctx: &mut Context<'_, '_>) -> Result<Table, resp::error::Error> {
    let key = ctx.key(1);
    Ok(ctx.space.read::<Filter<Table>>(&key)?.ok_or(error::filter::NOT_FOUND)?.shape)
}
