//! VINFO: what a vector set is like.

use command::context::{Context, Done};
use value::VectorSet;
use value::vectors::Projection;

use super::count_args;
use super::vemb::quant_name;

pub(super) fn vinfo(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 2..=2)?;
    let key = ctx.key(1);
    let Some(set) = ctx.space.read::<VectorSet>(&key)? else {
        ctx.reply.null_array();
        return Ok(());
    };
    let numbers = [
        ("hnsw-m", set.links()),
        ("vector-dim", set.dim()),
        ("projection-input-dim", set.projection().map_or(0, Projection::input)),
        ("size", set.len()),
        ("max-level", set.top_level()),
        ("attributes-count", set.described()),
        // Redis counts the sets of its process. There is no such number here.
        ("vset-uid", 0),
        ("hnsw-max-node-uid", set.places().last().map_or(0, |at| at as usize + 1)),
    ];
    let reply = &mut *ctx.reply;
    reply.map(1 + numbers.len());
    reply.status("quant-type");
    reply.status(quant_name(set.quant()));
    for (name, value) in numbers {
        reply.status(name);
        reply.length(value);
    }
    Ok(())
}
