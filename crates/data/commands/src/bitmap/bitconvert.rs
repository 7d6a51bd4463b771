//! BITCONVERT: Redis logs it where a string becomes a compressed bitmap. Bitmaps are strings here, so it only creates a missing key.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Expiry;
use value::RawString;

pub(super) fn bitconvert(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    if ctx.space.read_string(&key)?.is_none() {
        ctx.space.set_raw(&key, RawString::new(), Expiry::None);
        ctx.changed(&key, class::STRING, "set", 1);
        ctx.effects.rewrite(ctx.space.db, &[b"SET", key.bytes, b""]);
    }
    ctx.reply.ok();
    Ok(())
}
