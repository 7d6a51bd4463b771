//! XDEL: entries go, wherever they are. Groups to which they were delivered keep their IDs.

use command::context::{Context, Done};
use command::effects::class;
use value::{Stream, StreamId};

use super::id;

pub(super) fn xdel(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let args = ctx.args;
    let Some(stream) = ctx.space.edit::<Stream>(&key)? else {
        ctx.reply.integer(0);
        return Ok(());
    };
    let ids: Vec<StreamId> = args.from(2).iter().map(|arg| id(arg, 0)).collect::<Result<_, _>>()?;
    let mut count = 0;
    for id in ids {
        if stream.log.remove(id) {
            stream.log.max_deleted = stream.log.max_deleted.max(id);
            count += 1;
        }
    }
    if count > 0 {
        ctx.changed(&key, class::STREAM, "xdel", count);
    }
    ctx.reply.integer(count as i64);
    Ok(())
}
