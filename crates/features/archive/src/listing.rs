//! Finds single objects without listing a whole shard. In a history's directory the bases sort first, then the logs by offset.

use crate::catalog::{self, History, Shard};
use crate::format::{self, Base, LOG_BYTES, Log, Origin, Term};
use crate::{Error, Object, Store};

/// The most objects that one request returns.
pub(crate) const PAGE: usize = 1000;

pub(crate) fn page(store: &dyn Store, directory: &str, after: &str, limit: usize) -> Result<Vec<Object>, Error> {
    store.list_first(directory, after, limit).map_err(Error::store("list", directory))
}

fn name(object: &Object) -> &str {
    catalog::split(&object.key).map_or("", |(_, _, name)| name)
}

fn logs(objects: &[Object]) -> Vec<(Log, u64)> {
    objects.iter().filter_map(|object| Some((Log::parse(name(object))?, object.size))).collect()
}

/// The logs that start at or after `offset` sort after this key.
fn before_offset(directory: &str, offset: u64) -> String {
    format!("{directory}/log-{offset:020}")
}

/// The replication IDs of a shard, with at most one request for each.
pub(crate) fn histories(store: &dyn Store, shard: &str) -> Result<Vec<String>, Error> {
    let (mut ids, mut after) = (Vec::new(), String::new());
    loop {
        let objects = page(store, shard, &after, PAGE)?;
        ids.extend(objects.iter().filter_map(|object| Some(catalog::split(&object.key)?.1.to_owned())));
        ids.dedup();
        let Some(last) = objects.get(PAGE - 1) else { return Ok(ids) };
        let past_history = catalog::split(&last.key).map(|(_, id, _)| format!("{shard}/{id}/z"));
        after = past_history.unwrap_or_default().max(last.key.clone());
    }
}

/// The highest epoch in which a history was the writer's, or 0.
pub(crate) fn last_epoch(store: &dyn Store, directory: &str) -> Result<u64, Error> {
    let objects = page(store, directory, &format::origin_key(directory), PAGE)?;
    Ok(objects.iter().filter_map(|object| Term::parse(name(object))).map(|term| term.epoch).max().unwrap_or(0))
}

/// The complete bases of a history, oldest first.
pub(crate) fn bases(store: &dyn Store, directory: &str) -> Result<Vec<Base>, Error> {
    let (mut parts, mut after) = (Vec::new(), String::new());
    loop {
        let objects = page(store, directory, &after, PAGE)?;
        let found = objects.iter().filter_map(|object| Base::parse(name(object)));
        parts.extend(found.filter(|(_, extension)| ["json", "rdb"].contains(extension)).map(|(base, _)| base));
        match objects.get(PAGE - 1).filter(|last| name(last) < "log") {
            Some(last) => after.clone_from(&last.key),
            None => break,
        }
    }
    parts.sort_unstable();
    Ok(parts.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]).collect())
}

/// The newest log of a history that is after `seen`, and its size. The search doubles its stride, and halves it beyond the end.
pub(crate) fn last_log(store: &dyn Store, directory: &str, seen: Option<Log>) -> Result<Option<(Log, u64)>, Error> {
    let mut after = seen.map_or_else(|| before_offset(directory, 0), |log| log.key(directory));
    let (mut newest, mut beyond) = (None::<(Log, u64)>, u64::MAX);
    let (mut target, mut first) = (None, None);
    loop {
        let start = target.map_or_else(|| after.clone(), |offset| before_offset(directory, offset));
        let objects = page(store, directory, &start, PAGE)?;
        let found = logs(&objects);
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
    for History { directory, logs: found, .. } in shard.histories.values_mut() {
        let after = before_offset(directory, base.offset.saturating_sub(LOG_BYTES));
        *found = logs(&store.list(directory, &after).map_err(Error::store("list", directory))?);
        found.sort_unstable();
    }
    let links = shard.links(id, base.offset);
    let reached = links.last().map_or(base.offset, |link| link.to);
    let logs = links.iter().filter(|link| link.history.id() != id).map(|link| link.log.until);
    let inherited_until = logs.chain(shard.histories.values().map(|it| it.origin.floor)).fold(base.time, i64::max);
    Ok((reached >= offset).then_some(UsableBase { directory, base, inherited_until }))
}
