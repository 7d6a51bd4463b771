//! OBJECT: what stands behind a key: its encoding, and how it was used.
//!
//! Looking is no access. IDLETIME and FREQ read the same word of the entry, which counts seconds under an LRU policy and
//! accesses under an LFU one; each is refused under the other's. Values are never shared, so REFCOUNT is always 1.

use command::context::{Context, Done};
use resp::error;

pub(super) fn encoding(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(2);
    match ctx.space.peek(&key) {
        Some(view) => ctx.reply.bulk(view.encoding().as_bytes()),
        None => ctx.reply.null(),
    }
    Ok(())
}

pub(super) fn freq(ctx: &mut Context<'_, '_>) -> Done {
    let (key, clock) = (ctx.key(2), ctx.space.clock);
    let Some(word) = ctx.space.peek(&key).map(|view| view.access()) else {
        ctx.reply.null();
        return Ok(());
    };
    if !ctx.env.lfu {
        return Err(error::keys::NO_LFU_NO_FREQ.into());
    }
    ctx.reply.integer(i64::from(clock.frequency(word)));
    Ok(())
}

pub(super) fn idletime(ctx: &mut Context<'_, '_>) -> Done {
    let (key, clock) = (ctx.key(2), ctx.space.clock);
    let Some(word) = ctx.space.peek(&key).map(|view| view.access()) else {
        ctx.reply.null();
        return Ok(());
    };
    if ctx.env.lfu {
        return Err(error::keys::LFU_NO_IDLETIME.into());
    }
    ctx.reply.integer(i64::from(clock.idle_seconds(word)));
    Ok(())
}

pub(super) fn refcount(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(2);
    match ctx.space.exists(&key) {
        true => ctx.reply.integer(1),
        false => ctx.reply.null(),
    }
    Ok(())
}

pub(super) fn help(ctx: &mut Context<'_, '_>) -> Done {
    let name = String::from_utf8_lossy(ctx.args.at(0)).to_ascii_uppercase();
    ctx.reply.help(&[
        &format!("{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"),
        "ENCODING <key>",
        "    Return the internal encoding of the value.",
        "FREQ <key>",
        "    Return the logarithmic access frequency counter of the key.",
        "IDLETIME <key>",
        "    Return the idle time of the key in seconds.",
        "REFCOUNT <key>",
        "    Return the reference count of the value.",
        "HELP",
        "    Print this help.",
    ]);
    Ok(())
}
