//! PFADD: a HyperLogLog sees some elements.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Expiry;
use structures::hyperloglog;
use value::RawString;

use super::{checked, corrupted};

pub(super) fn pfadd(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, most) = (ctx.key(1), ctx.args, ctx.env.limits.hll_sparse_bytes);
    let is_dense = |bytes: &[u8]| hyperloglog::is_one(bytes) && hyperloglog::is_dense(bytes);
    let add_all = |raw: &mut RawString| {
        let bytes = raw.as_bytes_mut();
        args.from(2).iter().filter(|element| hyperloglog::add_dense(bytes, element)).count()
    };
    let parts = args.from(2).iter().map(hyperloglog::dense_span).chain([hyperloglog::HEADER_SPAN]);
    let changes = match ctx.space.edit_long(&key, parts, is_dense, add_all) {
        Some(changes) => changes,
        None => {
            let present = ctx.space.string_to_write(&key)?.map(checked).transpose()?;
            let mut changes = usize::from(present.is_none());
            let mut bytes = present.map_or_else(hyperloglog::empty, <[u8]>::to_vec);
            for element in args.from(2).iter() {
                changes += usize::from(hyperloglog::add(&mut bytes, element, most).map_err(corrupted)?);
            }
            if changes > 0 {
                hyperloglog::forget_count(&mut bytes);
                ctx.space.set_raw(&key, RawString::from_bytes(&bytes), Expiry::Keep);
            }
            changes
        }
    };
    if changes > 0 {
        ctx.changed(&key, class::STRING, "pfadd", changes as u64);
    }
    ctx.reply.integer(i64::from(changes > 0));
    Ok(())
}
