//! VINFO: what a vector set is like.

use command::context::{Context, Done};
use structures::crc64::crc64;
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
        ("vset-uid", uid(key.bytes)),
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

/// Redis counts the sets of its process, which would differ here between replicas and after a restart. Clients take 0
/// for a missing field, and Lua prints 14 digits.
fn uid(name: &[u8]) -> usize {
    (crc64(0, name) >> 18) as usize + 1
}

#[cfg(test)]
mod tests {
    use crate::testing::Keyspace;

    #[test]
    fn sets_have_distinct_uids_that_are_not_zero() {
        let mut keyspace = Keyspace::new();
        let [a, b] = ["a", "b"].map(|key| {
            keyspace.run(&format!("VADD {key} VALUES 2 1 2 element"));
            keyspace.run(&format!("VINFO {key}"))
        });
        assert_ne!(a, b);
        assert_ne!(super::uid(b""), 0);
    }
}
