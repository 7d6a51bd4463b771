//! TS.DEL.

use command::context::{Context, Done};
use command::effects::class;

use super::{links, words};
use crate::error;

pub fn del(ctx: &mut Context<'_, '_>) -> Done {
    let (key, times) = (ctx.key(1), words::time_range(ctx.args.at(2), ctx.args.at(3))?);
    let series = links::inspect(ctx, &key)?;
    // A bucket that has lost samples to the retention period cannot be aggregated again.
    let oldest = series.view().oldest;
    let incomplete = series.rules().iter().filter(|rule| rule.grid.bucket(*times.start()).start() < oldest);
    let destinations: Vec<_> = incomplete.map(|rule| rule.destination.clone()).collect();
    if destinations.iter().any(|name| links::is_destination(ctx, &key, name)) {
        return Err(error::EXPIRED_BUCKET.into());
    }
    let (count, updates) = links::edit(ctx, &key)?.remove(times);
    if count > 0 {
        links::compact(ctx, &key, &updates);
        ctx.changed(&key, class::MODULE, "ts.del", 1);
    }
    ctx.reply.length(count);
    Ok(())
}
