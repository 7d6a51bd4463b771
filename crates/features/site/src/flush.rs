//! `FLUSHDB` and `FLUSHALL` inside a transaction or a script: they delete key by key, so that each leaves a tombstone.

use command::context::{Context, Done};
use command::effects::Propagate;
use command::row::Row;
use keyspace::{DbIndex, OnExpired};
use resp::args::Args;
use resp::error::{self, Error};

use crate::editor::{Editor, Notes};
use crate::merge::apply;
use crate::{Site, record};

pub(crate) fn is_flush(row: &Row) -> bool {
    matches!(row.fullname, "flushall" | "flushdb")
}

/// Checks the arguments of `FLUSHDB` or `FLUSHALL`.
pub fn check_flush(args: &Args<'_>) -> Result<(), Error> {
    let is_mode = |word: &[u8]| word.eq_ignore_ascii_case(b"sync") || word.eq_ignore_ascii_case(b"async");
    if args.len() <= 2 && args.get(1).is_none_or(is_mode) { Ok(()) } else { Err(error::common::SYNTAX) }
}

pub(crate) fn flush(site: &Site, ctx: &mut Context<'_, '_>) -> Done {
    check_flush(&ctx.args)?;
    let (selected, limits) = (ctx.space.db.0, &ctx.env.limits);
    let databases = if ctx.row.fullname == "flushdb" { selected..selected + 1 } else { 0..ctx.env.databases };
    ctx.effects.propagate = Propagate::Rewritten;
    let policy = std::mem::replace(&mut ctx.space.on_expired, OnExpired::Obey);
    for db in databases.map(DbIndex) {
        let mut names: Vec<Box<[u8]>> = Vec::new();
        ctx.space
            .shards_mut()
            .for_each(|(_, shard)| names.extend(shard.db(db).visible(None).map(|it| it.key().into())));
        ctx.in_db(db, |ctx| {
            for name in &names {
                let (mut editor, mut notes) =
                    (Editor::open(site, ctx.space, ctx.space.key(name), limits), Notes::new());
                apply::delete(ctx, &editor.key);
                editor.cancel_elements(ctx.space);
                editor.cancel_root();
                editor.finish(ctx.space, &mut notes);
                record::journal(ctx, &notes);
            }
        });
    }
    ctx.space.on_expired = policy;
    ctx.reply.ok();
    Ok(())
}
