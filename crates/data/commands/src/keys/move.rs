//! `MOVE key db [REPLACE]`: moves a key to another database, with its expiry. Without `REPLACE`, a key that is there stays.
//!
//! `REPLACE` is propagated as `DEL` and `MOVE`, which servers without the option can apply.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;

use super::database;
use crate::options::trailing;

pub(super) fn r#move(ctx: &mut Context<'_, '_>) -> Done {
    let replace = trailing(&ctx.args, 3, "REPLACE")?;
    let to = database(ctx, ctx.args.at(2))?;
    if to == ctx.space.db {
        return Err(error::common::SAME_OBJECT.into());
    }
    let key = ctx.key(1);
    let found = ctx.space.find_to_write(&key).is_some();
    let is_taken = found && ctx.in_db(to, |ctx| ctx.space.find_to_write(&key).is_some());
    let moves = found && (replace || !is_taken);
    if moves && let Some(mut value) = ctx.space.take(&key) {
        value.unlink();
        ctx.in_db(to, |ctx| ctx.overwrite(&key, |ctx| ctx.space.put(&key, value)));
        ctx.changed(&key, class::GENERIC, "move_from", 0);
        ctx.in_db(to, |ctx| ctx.changed(&key, class::GENERIC, "move_to", 1));
        if is_taken {
            ctx.effects.rewrite(to, &[b"DEL", key.bytes]);
        }
        if replace {
            let name = ctx.logged_name();
            ctx.effects.rewrite(ctx.space.db, &[name, key.bytes, ctx.args.at(2)]);
        }
    }
    ctx.reply.integer(i64::from(moves));
    Ok(())
}
