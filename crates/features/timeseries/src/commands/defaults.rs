//! Applies the `ts-*` directives, and propagates their effects as commands that do not depend on them.

use command::context::Context;
use command::effects::class;
use keyspace::{Expiry, Key};
use value::Value;

use super::links;
use crate::aggregate::Aggregator;
use crate::bucket::Grid;
use crate::chunk::Encoding;
use crate::labels::Label;
use crate::rule::Rule;
use crate::sample::DuplicatePolicy;
use crate::samples::Samples;
use crate::series::{Series, Settings};

/// Those of a new series without options.
pub fn settings(ctx: &Context<'_, '_>) -> Settings {
    let it = ctx.env.defaults.series;
    let (retention_ms, chunk_size, ignore_ms, ignore_value) =
        (it.retention_ms, it.chunk_size, it.ignore_ms, it.ignore_value);
    Settings { retention_ms, chunk_size, ignore_ms, ignore_value, ..Settings::default() }
}

/// That of a series which has none of its own.
pub fn policy(ctx: &Context<'_, '_>) -> DuplicatePolicy {
    DuplicatePolicy::named(ctx.env.defaults.series.duplicate_policy.as_bytes()).unwrap_or(DuplicatePolicy::Block)
}

/// Makes the default policy the series' own, after a write has relied on it.
#[cold]
pub fn keep_policy(ctx: &mut Context<'_, '_>, key: &Key<'_>, policy: DuplicatePolicy) {
    if let Ok(series) = links::edit(ctx, key) {
        series.settings.duplicates = Some(policy);
        ctx.changed_quietly(key, 1);
        ctx.effects.rewrite(ctx.space.db, &[b"TS.ALTER", key.bytes, b"DUPLICATE_POLICY", policy.name().as_bytes()]);
    }
}

/// Stores a new series, `with_rules` of the compaction policy. A rule is left out if its destination exists, or is in another slot.
pub fn insert(ctx: &mut Context<'_, '_>, key: &Key<'_>, mut series: Series, with_rules: bool) {
    let env = ctx.env;
    let rules = if with_rules { &env.defaults.rules[..] } else { &[] };
    propagate_creation(ctx, key, &series);
    for rule in rules {
        let name = rule.destination(key.bytes);
        let destination = ctx.linked_key(key, &name).filter(|it| ctx.space.find_to_write(it).is_none());
        let Some((destination, aggregator)) = destination.zip(Aggregator::named(rule.aggregator.as_bytes())) else {
            continue;
        };
        let (agg, [duration, alignment]) =
            (rule.aggregator.as_bytes(), [rule.duration_ms, rule.alignment_ms].map(text));
        let added = [Label::new(b"aggregation", agg), Label::new(b"time_bucket", &duration)];
        let encoding = if env.defaults.series.compresses { Encoding::Compressed } else { Encoding::Uncompressed };
        let chunk_size = env.defaults.series.chunk_size;
        let settings = Settings { retention_ms: rule.retention_ms, chunk_size, encoding, ..Settings::default() };
        let labels = series.labels.all().iter().cloned().chain(added).collect();
        let mut compacted = Series::new(settings, labels, Samples::default());
        compacted.source = Some(key.bytes.into());

        propagate_creation(ctx, &destination, &compacted);
        let words: &[&[u8]] = &[b"TS.CREATERULE", key.bytes, &name, b"AGGREGATION", agg, &duration, &alignment];
        ctx.effects.rewrite(ctx.space.db, words);
        ctx.space.insert_value(&destination, Value::extension(compacted), Expiry::None);
        ctx.changed(&destination, class::MODULE, "ts.createrule:dest", 1);
        let grid = Grid { duration: rule.duration_ms, alignment: rule.alignment_ms };
        series.edit_rules(|own| own.push(Rule { destination: name[..].into(), aggregator, grid, open: None }));
    }
    ctx.space.insert_value(key, Value::extension(series), Expiry::None);
}

fn text(number: u64) -> Vec<u8> {
    number.to_string().into_bytes()
}

/// Also the built-in defaults are spelled out, because a replica, or this server after a restart, may have others.
fn propagate_creation(ctx: &mut Context<'_, '_>, key: &Key<'_>, series: &Series) {
    if !ctx.effects.is_logged() {
        return;
    }
    let Settings { retention_ms, chunk_size, encoding, duplicates, ignore_ms, ignore_value } = series.settings;
    let (encoding, policy) =
        (encoding.name(), duplicates.map_or_default(|it| format!("DUPLICATE_POLICY {} ", it.name())));
    let options = format!(
        "RETENTION {retention_ms} CHUNK_SIZE {chunk_size} ENCODING {encoding} {policy}IGNORE {ignore_ms} {ignore_value:?} LABELS"
    );
    let labels = series.labels.all().iter().flat_map(|label| [label.name(), label.value()]);
    let words = [b"TS.CREATE", key.bytes].into_iter().chain(options.split(' ').map(str::as_bytes)).chain(labels);
    ctx.effects.rewrite(ctx.space.db, &Vec::from_iter(words));
}
