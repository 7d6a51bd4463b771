//! TS.INFO.

use command::context::{Context, Done};
use resp::Reply;
use resp::error::common::wrong_arity;

use super::reply::{self, Shown};
use super::{defaults, links, words};
use crate::sample::MAX_TIME;
use crate::scan::Direction;
use crate::series::Series;

pub fn info(ctx: &mut Context<'_, '_>) -> Done {
    let is_debug = match ctx.args.get(2) {
        _ if ctx.args.len() > 3 => return Err(wrong_arity(ctx.row.fullname).into()),
        word => word.is_some_and(|word| words::is(word, "DEBUG")),
    };
    let key = ctx.key(1);
    let series = links::read(ctx, &key)?.clone();
    let source = series.source.as_deref().filter(|source| links::incoming(ctx, &key, Some(source)).is_some());
    let rules = links::outgoing(ctx, &key, &series);
    let policy = series.settings.duplicates.unwrap_or(defaults::policy(ctx));
    let (out, settings, view) = (&mut *ctx.reply, series.settings, series.view());

    out.map(if is_debug { 16 } else { 14 });
    integer(out, "totalSamples", view.count() as u64);
    integer(out, "memoryUsage", (size_of::<Series>() + series.heap_bytes()) as u64);
    integer(out, "firstTimestamp", view.scan(0..=MAX_TIME, Direction::Forward).next().unwrap_or_default().time);
    integer(out, "lastTimestamp", view.last().unwrap_or_default().time);
    integer(out, "retentionTime", settings.retention_ms);
    integer(out, "chunkCount", series.samples().chunk_count().max(1) as u64);
    integer(out, "chunkSize", settings.chunk_size.into());
    out.status("chunkType");
    out.status(settings.encoding.name());
    out.status("duplicatePolicy");
    out.status(policy.name());
    out.status("labels");
    reply::labels(out, &series.labels, &Shown::All);
    out.status("sourceKey");
    match source {
        Some(source) => out.bulk(source),
        None => out.null(),
    }
    out.status("rules");
    reply::entries(out, rules.len());
    for rule in &rules {
        reply::entry(out, &rule.destination, 3);
        out.integer(rule.grid.duration as i64);
        out.status(&rule.aggregator.name().to_ascii_uppercase());
        out.integer(rule.grid.alignment as i64);
    }
    integer(out, "ignoreMaxTimeDiff", settings.ignore_ms);
    out.status("ignoreMaxValDiff");
    out.double(settings.ignore_value);
    if is_debug {
        out.status("keySelfName");
        out.bulk(key.bytes);
        out.status("Chunks");
        chunks(out, &series);
    }
    Ok(())
}

/// An empty series is reported with one empty chunk, as it is saved.
fn chunks(out: &mut Reply, series: &Series) {
    let stored =
        series.samples().chunks(0..=MAX_TIME).map(|it| (it.first().time, it.last().time, it.count(), it.size()));
    let empty = series.samples().last().is_none().then_some((0, 0, 0, series.settings.chunk_size));
    out.array(series.samples().chunk_count().max(1));
    for (first, last, count, size) in stored.chain(empty) {
        out.map(5);
        integer(out, "startTimestamp", first);
        integer(out, "endTimestamp", last);
        integer(out, "samples", count as u64);
        integer(out, "size", size.into());
        out.status("bytesPerSample");
        out.double(f64::from(size) / count as f64);
    }
}

fn integer(out: &mut Reply, name: &str, number: u64) {
    out.status(name);
    out.integer(number as i64);
}
