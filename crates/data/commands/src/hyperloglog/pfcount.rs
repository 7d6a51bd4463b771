//! PFCOUNT: how many different elements one HyperLogLog has seen, or several together.
//!
//! The count of one is kept in its value until the next change. That changes a string by a command that reads, and is journalled, as
//! with the peers. A replica keeps it for itself.

use command::context::{Context, Done};
use structures::hyperloglog::{self, REGISTERS};

use super::{checked, corrupted};

pub(super) fn pfcount(ctx: &mut Context<'_, '_>) -> Done {
    if ctx.args.len() > 2 {
        return together(ctx);
    }
    let key = ctx.key(1);
    let Some(bytes) = ctx.space.read_string(&key)?.map(checked).transpose()? else {
        ctx.reply.integer(0);
        return Ok(());
    };
    let count = match hyperloglog::known_count(bytes) {
        Some(count) => count,
        None => {
            let count = hyperloglog::count(bytes).map_err(corrupted)?;
            ctx.space.edit_string(&key, Some(hyperloglog::HEADER_SPAN), |raw| {
                hyperloglog::keep_count(raw.as_bytes_mut(), count)
            })?;
            ctx.space.touch(&key);
            ctx.effects.dirty += 1;
            count
        }
    };
    ctx.reply.integer(count.cast_signed());
    Ok(())
}

fn together(ctx: &mut Context<'_, '_>) -> Done {
    let mut registers = Box::new([0; REGISTERS]);
    for at in 1..ctx.args.len() {
        let key = ctx.key(at);
        if let Some(string) = ctx.space.read_string(&key)? {
            hyperloglog::merge(checked(string)?, &mut registers).map_err(corrupted)?;
        }
    }
    ctx.reply.integer(hyperloglog::count_registers(&registers).cast_signed());
    Ok(())
}
