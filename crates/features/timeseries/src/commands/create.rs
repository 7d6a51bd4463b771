//! TS.CREATE and TS.ALTER.

use command::context::{Context, Done};
use command::effects::class;

use super::options::Arguments;
use super::{defaults, links};
use crate::error;
use crate::series::Settings;

pub fn create(ctx: &mut Context<'_, '_>) -> Done {
    let (key, series) = (ctx.key(1), Arguments::split(ctx, 2, None).create(defaults::settings(ctx))?);
    if ctx.space.find_to_write(&key).is_some() {
        return Err(error::EXISTS.into());
    }
    defaults::insert(ctx, &key, series, false);
    ctx.changed(&key, class::MODULE, "ts.create", 1);
    ctx.reply.ok();
    Ok(())
}

pub fn alter(ctx: &mut Context<'_, '_>) -> Done {
    let (key, arguments) = (ctx.key(1), Arguments::split(ctx, 2, None));
    let series = links::edit(ctx, &key)?;
    let (settings, labels) = (arguments.options.settings(series.settings)?, arguments.labels()?);
    // As in Redis, the encoding of an existing series stays.
    series.settings = Settings { encoding: series.settings.encoding, ..settings };
    series.trim();
    if let Some(labels) = labels {
        series.labels = labels;
    }
    ctx.changed(&key, class::MODULE, "ts.alter", 1);
    let words = [vec![ctx.logged_name(), key.bytes], arguments.canonical()].concat();
    ctx.effects.rewrite(ctx.space.db, &words);
    ctx.reply.ok();
    Ok(())
}
