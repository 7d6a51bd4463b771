//! Finds single objects without listing a whole shard. In a history's directory the bases sort first, then the logs by offset.

use std::collections::BTreeMap;

use crate::catalog::{self, History, Shard};
use crate::format::{self, Base, FORMAT, LOG_BYTES, Log, Origin, Term};
use crate::lineage::claim::{self, Claim};
use crate::store::PAGE;
use crate::{END, Error, Object, Store};

/// Few logs start within this many bytes before an offset, however small they are.
const NEAR: u64 = 64 << 10;

pub(crate) fn objects<'a>(
    store: &'a dyn Store,
    directory: &'a str,
    after: &str,
    before: &str,
) -> impl Iterator<Item = Result<Object, Error>> + use<'a> {
    store.list(directory, after, before).map(move |object| object.map_err(Error::store("list", directory)))
}

pub(crate) fn page(store: &dyn Store, directory: &str, after: &str) -> Result<Vec<Object>, Error> {
    objects(store, directory, after, END).take(PAGE).collect()
}

pub(crate) fn name(object: &Object) -> &str {
    catalog::split(&object.key).map_or("", |(_, _, name)| name)
}

fn log(object: &Object) -> Option<(Log, u64)> {
    Some((Log::parse(name(object))?, object.size))
}

/// The logs between two keys, with their sizes.
pub(crate) fn logs<'a>(
    store: &'a dyn Store,
    directory: &'a str,
    after: &str,
    before: &str,
) -> impl Iterator<Item = Result<(Log, u64), Error>> + use<'a> {
    objects(store, directory, after, before).filter_map(|object| object.map(|it| log(&it)).transpose())
}

/// The logs from a little before the one with the offset `first` to those that start at `last`.
pub(crate) fn logs_around<'a>(
    store: &'a dyn Store,
    directory: &'a str,
    (first, last): (u64, u64),
) -> impl Iterator<Item = Result<Log, Error>> {
    let from = |back| {
        let after = before_offset(directory, first.saturating_sub(back));
        logs(store, directory, &after, &after_offset(directory, last)).map(|found| Ok(found?.0)).peekable()
    };
    let mut near = from(NEAR);
    let has_first = near.peek().is_some_and(|log| log.as_ref().map_or(true, |log| log.from <= first));
    if has_first || first <= NEAR { near } else { from(LOG_BYTES) }
}

/// The logs that start at or after `offset` sort after this key.
fn before_offset(directory: &str, offset: u64) -> String {
    format!("{directory}/log-{offset:020}")
}

/// The bases, and the logs that start at or before `offset`, sort before this key.
pub(crate) fn after_offset(directory: &str, offset: u64) -> String {
    before_offset(directory, offset) + "."
}

/// The replication IDs of a shard.
pub(crate) fn histories(store: &dyn Store, shard: &str) -> Result<Vec<String>, Error> {
    let names = store.directories(shard).map_err(Error::store("list", shard))?;
    Ok(names.into_iter().filter(|name| format::is_id(name)).collect())
}

/// The history of each shard's writer, and the time up to which it is archived. A shard without a readable claim has all its histories.
pub fn last_uploads(store: &dyn Store) -> Result<BTreeMap<String, i64>, Error> {
    let mut uploads = BTreeMap::new();
    for shard in store.directories("").map_err(Error::store("list", ""))? {
        let writer = claim::epochs(store, &shard, 0)?.pop().map(|epoch| Claim::read(store, &shard, epoch));
        let (ids, since) = match writer {
            Some(Ok(writer)) => (vec![writer.history], Some(writer.since)),
            Some(Err(error @ Error::Store { .. })) => return Err(error),
            _ => (histories(store, &shard)?, None),
        };
        for id in ids {
            let until = last_log(store, &format!("{shard}/{id}"), None)?.map(|(log, _)| log.until);
            uploads.extend(until.or(since).map(|until| (id, until)));
        }
    }
    if uploads.is_empty() && !format::exists(store, FORMAT)? { Err(Error::NoArchive) } else { Ok(uploads) }
}

/// The highest epoch in which a history was the writer's, or 0.
pub(crate) fn last_epoch(store: &dyn Store, directory: &str) -> Result<u64, Error> {
    let objects = page(store, directory, &format::origin_key(directory))?;
    Ok(objects.iter().filter_map(|object| Term::parse(name(object))).map(|term| term.epoch).max().unwrap_or(0))
}

/// The complete bases of a history, oldest first.
pub(crate) fn bases(store: &dyn Store, directory: &str) -> Result<Vec<Base>, Error> {
    let mut parts = Vec::new();
    for object in objects(store, directory, "", &before_offset(directory, 0)) {
        if let Some((base, "json" | "rdb")) = Base::parse(name(&object?)) {
            parts.push(base);
        }
    }
    parts.sort_unstable();
    Ok(parts.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]).collect())
}

/// The newest log of a history that is after `seen`, and its size. The search doubles its stride, and halves it beyond the end.
pub(crate) fn last_log(store: &dyn Store, directory: &str, seen: Option<Log>) -> Result<Option<(Log, u64)>, Error> {
    if let Some(newest) = store.newest_log(directory).map_err(Error::store("list", directory))?.as_ref().and_then(log) {
        return Ok(Some(newest).filter(|(log, _)| Some(*log) > seen));
    }
    let mut after = seen.map_or_else(|| before_offset(directory, 0), |log| log.key(directory));
    let (mut newest, mut beyond) = (None::<(Log, u64)>, u64::MAX);
    let (mut target, mut first) = (None, None);
    loop {
        let start = target.map_or_else(|| after.clone(), |offset| before_offset(directory, offset));
        let objects = page(store, directory, &start)?;
        let found: Vec<_> = objects.iter().filter_map(log).collect();
        if let Some(offset) = target.filter(|_| found.is_empty()) {
            beyond = offset;
        } else {
            first = first.or(found.first().map(|(log, _)| log.from));
            newest = newest.max(found.last().copied());
            let Some(last) = objects.get(PAGE - 1) else { return Ok(newest) };
            after.clone_from(&last.key);
        }
        let reached = newest.map_or(0, |(log, _)| log.from);
        let stride = reached.saturating_sub(first.unwrap_or(0)).min(beyond.saturating_sub(reached) / 2);
        target = Some(reached + stride).filter(|offset| stride > 0 && before_offset(directory, *offset) > after);
    }
}

/// A base that a history continues.
pub(crate) struct UsableBase {
    pub directory: String,
    pub base: Base,
    /// The latest time in what the history inherits. A restore to an earlier time would stop there.
    pub inherited_until: i64,
}

/// The newest base of a history or its ancestors, if the logs lead from it to `offset` without a gap.
pub(crate) fn usable_base(store: &dyn Store, name: &str, id: &str, offset: u64) -> Result<Option<UsableBase>, Error> {
    let (mut shard, mut queue) = (Shard::default(), vec![(id.to_owned(), u64::MAX)]);
    let (directory, base) = loop {
        let Some((id, limit)) = queue.pop() else { return Ok(None) };
        if shard.histories.contains_key(&id) || !format::is_id(&id) {
            continue;
        }
        let directory = format!("{name}/{id}");
        let origin = Origin::read(store, &directory)?;
        queue.extend(origin.parents.iter().rev().map(|fork| (fork.id.clone(), fork.offset.min(limit))));
        shard.histories.insert(id, History { directory: directory.clone(), origin, ..History::default() });
        if let Some(base) = bases(store, &directory)?.into_iter().rfind(|base| base.offset <= limit) {
            break (directory, base);
        }
    };
    let mut inherited_until = shard.histories.values().map(|it| it.origin.floor).fold(base.time, i64::max);
    let mut reached = base.offset;
    for (history, limit) in shard.lineage(id).into_iter().filter(|(_, limit)| *limit >= base.offset) {
        for log in logs_around(store, &history.directory, (reached, limit)) {
            let log = log?;
            if log.advance(&mut reached, limit) && history.id() != id {
                inherited_until = inherited_until.max(log.until);
            }
        }
    }
    Ok((reached >= offset).then_some(UsableBase { directory, base, inherited_until }))
}
