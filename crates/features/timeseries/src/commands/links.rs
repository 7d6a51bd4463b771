//! Finding a series, and the series at the other end of its compaction rules.
//!
//! A link is a key name, and that key may have been deleted or replaced since. So each use checks that the other end links back. Reads
//! only skip a dead link; a source drops its dead rule when it next has something to write to it.

use command::context::Context;
use command::effects::class;
use keyspace::{Key, View};
use resp::Error;

use crate::error;
use crate::rule::Rule;
use crate::sample::Sample;
use crate::series::{Series, Updates};

/// The series under one of the command's keys.
pub fn read<'c>(ctx: &'c mut Context<'_, '_>, key: &Key<'_>) -> Result<&'c Series, Error> {
    ctx.space.read(key).map_err(|_| error::WRONG_TYPE)?.ok_or(error::MISSING)
}

/// The same, for a command that checks it before it writes.
pub fn inspect<'c>(ctx: &'c mut Context<'_, '_>, key: &Key<'_>) -> Result<&'c Series, Error> {
    ctx.space.find_to_write(key).ok_or(error::MISSING)?.collection().map_err(|_| error::WRONG_TYPE)
}

pub fn edit<'c>(ctx: &'c mut Context<'_, '_>, key: &Key<'_>) -> Result<&'c mut Series, Error> {
    ctx.space.edit(key).map_err(|_| error::WRONG_TYPE)?.ok_or(error::MISSING)
}

fn linked<'c>(ctx: &'c mut Context<'_, '_>, from: &Key<'_>, name: &[u8]) -> Option<&'c Series> {
    let key = ctx.linked_key(from, name).filter(|key| key.bytes != from.bytes)?;
    ctx.space.peek(&key).and_then(|view: View<'c>| view.collection().ok())
}

/// The rule that writes to a series, given the name of the source that the series has stored.
pub fn incoming<'c>(ctx: &'c mut Context<'_, '_>, key: &Key<'_>, source: Option<&[u8]>) -> Option<&'c Rule> {
    linked(ctx, key, source?)?.rule_for(key.bytes)
}

/// The open bucket of the rule that writes to a series.
pub fn latest(ctx: &mut Context<'_, '_>, key: &Key<'_>, series: &Series) -> Option<Sample> {
    incoming(ctx, key, series.source.as_deref())?.latest()
}

/// Whether `destination` is a series that names `key` as its source.
pub fn is_destination(ctx: &mut Context<'_, '_>, key: &Key<'_>, destination: &[u8]) -> bool {
    linked(ctx, key, destination).is_some_and(|other| other.source.as_deref() == Some(key.bytes))
}

/// The rules of a series that are in force.
pub fn outgoing(ctx: &mut Context<'_, '_>, key: &Key<'_>, series: &Series) -> Vec<Rule> {
    series.rules().iter().filter(|rule| is_destination(ctx, key, &rule.destination)).cloned().collect()
}

/// Applies the results of a write under `key` to the destinations of its rules.
#[inline]
pub fn compact(ctx: &mut Context<'_, '_>, key: &Key<'_>, updates: &Updates) {
    for updates in updates.chunk_by(|one, other| one.0 == other.0) {
        let name = &updates[0].0;
        let Some(destination) = ctx.linked_key(key, name) else { continue };
        if !is_destination(ctx, key, name) {
            if let Ok(source) = edit(ctx, key) {
                source.edit_rules(|rules| rules.retain(|rule| rule.destination != *name));
            }
        } else if let Ok(series) = edit(ctx, &destination)
            && updates.iter().filter(|(_, update)| series.update(update)).count() > 0
        {
            ctx.changed(&destination, class::MODULE, "ts.add:dest", 1);
        }
    }
}
