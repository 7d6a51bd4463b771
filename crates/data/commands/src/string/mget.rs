//! MGET: several strings at one moment. A key of another type reads as absent, not as an error.

use command::context::{Context, Done};

pub(super) fn mget(ctx: &mut Context<'_, '_>) -> Done {
    ctx.reply.array(ctx.args.len() - 1);
    for name in ctx.args.from(1) {
        let key = ctx.space.key(name);
        if ctx.answer_string(&key).is_err() {
            ctx.reply.null();
        }
    }
    Ok(())
}
