//! TS.CREATE and TS.ALTER.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Expiry;
use value::Value;

use super::links;
use super::options::Options;
use crate::error;

pub fn create(ctx: &mut Context<'_, '_>) -> Done {
    let (key, series) = (ctx.key(1), Options::split(ctx, 2, None)?.create()?);
    if ctx.space.find_to_write(&key).is_some() {
        return Err(error::EXISTS.into());
    }
    ctx.space.insert_value(&key, Value::extension(series), Expiry::None);
    ctx.changed(&key, class::MODULE, "ts.create", 1);
    ctx.reply.ok();
    Ok(())
}

pub fn alter(ctx: &mut Context<'_, '_>) -> Done {
    let (key, options, obeys) = (ctx.key(1), Options::split(ctx, 2, None)?, ctx.env.obey);
    let series = links::edit(ctx, &key)?;
    let (mut settings, labels) = (options.settings(series.settings)?, options.labels()?);
    if std::mem::replace(&mut settings.encoding, series.settings.encoding) != series.settings.encoding && !obeys {
        return Err(error::ENCODING_IS_FIXED.into());
    }
    series.settings = settings;
    series.trim();
    if let Some(labels) = labels {
        series.labels = labels;
    }
    ctx.changed(&key, class::MODULE, "ts.alter", 1);
    ctx.reply.ok();
    Ok(())
}
