//! PFMERGE: a HyperLogLog that has seen what several have seen, itself included.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Expiry;
use structures::hyperloglog::{self, REGISTERS};
use value::RawString;

use super::{checked, corrupted};

pub(super) fn pfmerge(ctx: &mut Context<'_, '_>) -> Done {
    let mut registers = Box::new([0; REGISTERS]);
    let (mut target, mut dense) = (None, false);
    for at in 1..ctx.args.len() {
        let key = ctx.key(at);
        let Some(string) = ctx.space.read_string(&key)? else { continue };
        let bytes = checked(string)?;
        hyperloglog::merge(bytes, &mut registers).map_err(corrupted)?;
        dense |= hyperloglog::is_dense(bytes);
        if at == 1 {
            target = Some(bytes.to_vec());
        }
    }
    let mut bytes = target.unwrap_or_else(hyperloglog::empty);
    if dense {
        hyperloglog::make_dense(&mut bytes).map_err(corrupted)?;
    }
    hyperloglog::store(&mut bytes, &registers, ctx.env.limits.hll_sparse_bytes).map_err(corrupted)?;
    let key = ctx.key(1);
    ctx.space.set_raw(&key, RawString::from_bytes(&bytes), Expiry::Keep);
    ctx.changed(&key, class::STRING, "pfadd", 1);
    ctx.reply.ok();
    Ok(())
}
