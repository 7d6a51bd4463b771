//! `EXISTS` and `MEXISTS` of both filters. As Redis documents, a key of another type contains nothing.

use command::context::{Context, Done};

use super::value::{Filter, Shape};

pub fn exists<S: Shape>(ctx: &mut Context<'_, '_>) -> Done {
    reply_for_each::<S>(ctx)
}

pub fn mexists<S: Shape>(ctx: &mut Context<'_, '_>) -> Done {
    ctx.reply.array(ctx.args.len() - 2);
    reply_for_each::<S>(ctx)
}

fn reply_for_each<S: Shape>(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let filter = ctx.space.read::<Filter<S>>(&key).ok().flatten();
    for item in ctx.args.from(2) {
        ctx.reply.bool(filter.is_some_and(|filter| filter.contains(item)));
    }
    Ok(())
}
