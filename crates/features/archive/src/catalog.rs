//! What an archive holds, and which times it can restore.
//!
//! ```text
//!   history A   base ─ log ─ log ─ log ─ log        A's last log is after the fork: B never had it
//!   history B                  └ log ─┴ log ─ log   B's first log starts before the fork: A may not have uploaded that part
//! ```
//!
//! A *chain* is a base and the logs that follow it without a gap, through the ancestors of a history and then the history itself. An
//! ancestor's logs come first, because its time marks are those of the primary that took the writes.

use std::collections::{BTreeMap, BTreeSet};

use crate::format::{self, Base, Format, Log, ONLY_SHARD, Origin, Term};
use crate::{Error, Object, Store};

/// The objects of one replication ID.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// `<shard>/<replication ID>`.
    pub directory: String,
    /// Without a readable `parent.json`, it has no parents and began at 0.
    pub origin: Origin,
    /// The complete bases, oldest first.
    pub bases: Vec<Base>,
    /// The logs with their sizes, in the order of offsets.
    pub logs: Vec<(Log, u64)>,
    /// When it was the shard's writer. A history of format 1 has none, nor has one whose claim was interrupted.
    pub terms: Vec<Term>,
}

impl History {
    /// The last time at which its server is known to have been a primary.
    pub(crate) fn end(&self) -> i64 {
        self.logs.iter().map(|(log, _)| log.until).fold(self.origin.began, i64::max)
    }

    /// Its replication ID.
    pub fn id(&self) -> &str {
        self.directory.rsplit('/').next().unwrap_or_default()
    }

    /// An error for each range of offsets that is missing between two of its logs.
    pub fn holes(&self) -> Vec<Error> {
        let (mut holes, mut reached) = (Vec::new(), self.logs.first().map_or(0, |(log, _)| log.from));
        for (log, _) in &self.logs {
            if log.from > reached {
                let key = format!("{}/log-{reached:020}-*", self.directory);
                holes
                    .push(Error::damaged(&key, format_args!("the logs from there to offset {} are missing", log.from)));
            }
            reached = reached.max(log.to);
        }
        holes
    }
}

/// The histories of one shard, by replication ID.
#[derive(Clone, Debug, Default)]
pub struct Shard {
    /// The histories.
    pub histories: BTreeMap<String, History>,
}

/// The part of a log that a chain uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Link<'a> {
    pub history: &'a History,
    pub log: Log,
    pub size: u64,
    pub from: u64,
    pub to: u64,
}

/// A base, and what can be restored from it in one history.
#[derive(Clone, Debug)]
pub(crate) struct Chain<'a> {
    pub id: &'a str,
    pub history: &'a History,
    pub base: (&'a History, Base),
    /// The end of the last log.
    pub to: u64,
    /// The last time that its logs cover.
    pub until: i64,
    /// The highest floor of the histories from that of the base on.
    pub floor: i64,
    /// The periods that belong to other histories, in order: later terms, and in format 1 the lives of successors.
    pub replaced: Vec<(i64, i64)>,
}

impl Chain<'_> {
    pub fn first(&self) -> i64 {
        self.base.1.time.max(self.floor).saturating_add(1)
    }

    /// The first and last time of each range in which no successor was the primary.
    pub fn ranges(&self) -> Vec<(i64, i64)> {
        let (mut ranges, mut first) = (Vec::new(), self.first());
        for &(began, ended) in &self.replaced {
            ranges.push((first, began.min(self.until)));
            first = first.max(ended.saturating_add(1));
        }
        ranges.push((first, self.until));
        ranges.retain(|(first, last)| first <= last);
        ranges
    }
}

impl Shard {
    /// Lists one shard.
    pub(crate) fn read(store: &dyn Store, name: &str) -> Result<(Shard, Vec<Object>), Error> {
        let objects = store.list(name, "").map_err(Error::store("list", name))?;
        let shard = assemble(store, &objects, &mut Vec::new())?.remove(name).unwrap_or_default();
        Ok((shard, objects))
    }

    /// A history and those of its ancestors that are in the archive, oldest first, each with the end of its shared bytes.
    pub(crate) fn lineage<'a>(&'a self, id: &'a str) -> Vec<(&'a History, u64)> {
        let (mut lineage, mut seen, mut queue) = (Vec::new(), BTreeSet::new(), vec![(id, u64::MAX)]);
        while let Some((id, limit)) = queue.pop() {
            if let Some(history) = self.histories.get(id).filter(|_| seen.insert(id)) {
                lineage.push((history, limit));
                queue.extend(history.origin.parents.iter().rev().map(|fork| (&*fork.id, fork.offset.min(limit))));
            }
        }
        lineage.reverse();
        lineage
    }

    /// The logs that continue from `start` without a gap.
    pub(crate) fn links<'a>(&'a self, id: &'a str, start: u64) -> Vec<Link<'a>> {
        let (mut links, mut at) = (Vec::new(), start);
        for (history, limit) in self.lineage(id) {
            for &(log, size) in &history.logs {
                let to = log.to.min(limit);
                // An empty link says that nothing was written until then, which only the history itself can know.
                if log.from <= at && (at < to || at == to && limit == u64::MAX) {
                    links.push(Link { history, log, size, from: at, to });
                    at = to;
                }
            }
        }
        links
    }

    /// The log with the byte before `offset` of this history: its own, or else one that a successor has uploaded.
    pub(crate) fn log_before<'a>(&'a self, id: &str, offset: u64) -> Option<(&'a History, Log, u64)> {
        let continues = |it: &&History| it.origin.parents.iter().any(|fork| fork.id == id && fork.offset >= offset);
        self.histories.get(id).into_iter().chain(self.histories.values().filter(continues)).find_map(|history| {
            let (log, size) = history.logs.iter().find(|(log, _)| log.from < offset && offset <= log.to)?;
            Some((history, *log, *size))
        })
    }

    /// The bases that a history can start from, oldest first.
    pub(crate) fn bases<'a>(&'a self, id: &'a str) -> Vec<(&'a History, Base)> {
        let mut bases = Vec::new();
        for (history, limit) in self.lineage(id) {
            bases.extend(history.bases.iter().filter(|base| base.offset <= limit).map(|base| (history, *base)));
        }
        bases
    }

    /// For each history, the last time of it or a descendant.
    fn ends(&self) -> BTreeMap<&str, i64> {
        let mut ends = BTreeMap::new();
        for (id, history) in &self.histories {
            let end = history.end();
            for (ancestor, _) in self.lineage(id) {
                ends.entry(ancestor.id()).and_modify(|last| *last = end.max(*last)).or_insert(end);
            }
        }
        ends
    }

    pub(crate) fn chains(&self) -> Vec<Chain<'_>> {
        let (mut chains, ends) = (Vec::new(), self.ends());
        for (id, history) in &self.histories {
            // A writer stores `parent.json`, its term and its logs in this order, and may stop after the first.
            let is_format_1 = |it: &History| it.terms.is_empty() && (history.terms.is_empty() || !it.logs.is_empty());
            let successors = self
                .histories
                .iter()
                .filter(|(_, it)| is_format_1(it) && it.origin.parents.iter().any(|fork| fork.id == *id));
            let replaced: Vec<_> = successors.map(|(id, it)| (it.origin.began, ends[&**id])).collect();
            let lineage = self.lineage(id);
            for base in self.bases(id) {
                let used = lineage.iter().skip_while(|(it, _)| !std::ptr::eq(*it, base.0));
                let floor = used.map(|(it, _)| it.origin.floor).max().unwrap_or(0);
                // A base counts only once a log has reached its offset, which shows that its writes were committed.
                let links = self.links(id, base.1.offset);
                let own = links.iter().filter(|link| std::ptr::eq(link.history, history));
                if let Some((until, to)) = own.map(|link| (link.log.until, link.to)).max() {
                    chains.push(Chain { id, history, base, to, until, floor, replaced: replaced.clone() });
                }
            }
        }
        self.apply_terms(&mut chains);
        chains
    }

    /// Takes from each chain the times that belong to a later term. A term displaces others only from its first restorable time.
    fn apply_terms(&self, chains: &mut [Chain<'_>]) {
        let mut terms = Vec::new();
        for (id, history) in &self.histories {
            for term in &history.terms {
                let usable = chains.iter().filter(|it| it.id == id && it.until > term.since && it.until >= it.first());
                terms.extend(usable.map(Chain::first).min().map(|first| (term.epoch, term.since.max(first - 1), id)));
            }
        }
        terms.sort_unstable();
        let mut end = i64::MAX;
        for (epoch, since, id) in terms.into_iter().rev() {
            let is_earlier = |history: &History| match history.terms.iter().min() {
                Some(first) => first.epoch < epoch,
                None => history.origin.began <= since,
            };
            let displaced =
                chains.iter_mut().filter(|chain| since < end && chain.id != id && is_earlier(chain.history));
            displaced.for_each(|chain| chain.replaced.push((since, end)));
            end = end.min(since);
        }
        chains.iter_mut().for_each(|chain| chain.replaced.sort_unstable());
    }

    /// The history with the newest term, or in format 1 the one that began last.
    pub(crate) fn writer(&self) -> Option<&History> {
        self.histories.values().max_by_key(|it| (it.terms.iter().max().copied(), it.origin.began))
    }

    /// The first and last time of each range that can be restored, in order.
    pub fn ranges(&self) -> Vec<(i64, i64)> {
        let mut all: Vec<_> = self.chains().iter().flat_map(Chain::ranges).collect();
        all.sort_unstable();
        let mut ranges: Vec<(i64, i64)> = Vec::new();
        for (first, last) in all {
            match ranges.last_mut() {
                Some(range) if first <= range.1 + 1 => range.1 = range.1.max(last),
                _ => ranges.push((first, last)),
            }
        }
        ranges
    }

    /// If the newest logs follow no base: the last time that can be restored, and the time that they reach.
    pub fn stranded(&self) -> Option<(i64, i64)> {
        let restorable = self.chains().iter().map(|chain| chain.until).max()?;
        let writer = self.writer()?;
        let is_needed = |history: &&History| {
            if !history.terms.is_empty() {
                return std::ptr::eq(*history, writer);
            }
            // A deposed primary's last logs may overlap those of its successor in any way.
            !self.histories.values().flat_map(|it| &it.origin.parents).any(|fork| history.directory.ends_with(&fork.id))
        };
        let newest =
            self.histories.values().filter(is_needed).flat_map(|it| &it.logs).map(|(log, _)| log.until).max()?;
        (newest > restorable).then_some((restorable, newest))
    }
}

/// A whole archive.
#[derive(Clone, Debug)]
pub struct Catalog {
    /// Its `format.json`.
    pub format: Format,
    /// Its shards, by name.
    pub shards: BTreeMap<String, Shard>,
    /// The size of all objects.
    pub bytes: u64,
    /// The damage that the listing has shown.
    pub damage: Vec<Error>,
}

impl Catalog {
    /// Lists the archive.
    pub fn read(store: &dyn Store) -> Result<Catalog, Error> {
        let format = match Format::read(store) {
            Err(Error::NoArchive) => None,
            format => Some(format?),
        };
        let (objects, mut damage) = (store.list("", "").map_err(Error::store("list", ""))?, Vec::new());
        let mut shards = assemble(store, &objects, &mut damage)?;
        let format = match format {
            Some(format) => format,
            None if shards.is_empty() => return Err(Error::NoArchive),
            // It is the oldest object, so a lifecycle rule may have deleted it while no server was running.
            None => {
                damage.push(Error::damaged(format::FORMAT, "it is missing"));
                let cluster = !shards.contains_key(ONLY_SHARD);
                Format { version: format::VERSION, deployment: String::new(), cluster, founder: String::new() }
            }
        };
        shards.retain(|name, _| format.cluster != (name == ONLY_SHARD));
        let bytes = objects.iter().map(|object| object.size).fold(0, u64::saturating_add);
        Ok(Catalog { format, shards, bytes, damage })
    }

    /// Stops using a damaged base or log. False if the key is neither.
    pub fn exclude(&mut self, key: &str) -> bool {
        let Some((shard, id, name)) = split(key) else { return false };
        let Some(history) = self.shards.get_mut(shard).and_then(|it| it.histories.get_mut(id)) else { return false };
        let before = history.bases.len() + history.logs.len();
        history.bases.retain(|base| Base::parse(name).is_none_or(|(damaged, _)| damaged != *base));
        history.logs.retain(|(log, _)| Log::parse(name) != Some(*log));
        history.bases.len() + history.logs.len() < before
    }
}

/// The shard, the history and the name in a key. Both directories are safe as file names.
pub(crate) fn split(key: &str) -> Option<(&str, &str, &str)> {
    let (shard, rest) = key.split_once('/')?;
    let (id, name) = rest.split_once('/')?;
    ((shard == ONLY_SHARD || format::is_id(shard)) && format::is_id(id)).then_some((shard, id, name))
}

fn assemble(store: &dyn Store, objects: &[Object], damage: &mut Vec<Error>) -> Result<BTreeMap<String, Shard>, Error> {
    let mut shards = BTreeMap::<String, Shard>::new();
    let snapshots: BTreeSet<&str> = objects.iter().map(|it| &*it.key).filter(|key| key.ends_with(".rdb")).collect();
    for object in objects {
        let Some((shard, id, name)) = split(&object.key) else { continue };
        let history = shards.entry(shard.to_owned()).or_default().histories.entry(id.to_owned());
        let history = history.or_insert_with(|| History { directory: format!("{shard}/{id}"), ..History::default() });
        if let Some(log) = Log::parse(name) {
            history.logs.push((log, object.size));
        } else if let Some(term) = Term::parse(name) {
            history.terms.push(term);
        } else if let Some((base, "json")) = Base::parse(name) {
            match base.key(&history.directory, "rdb") {
                key if snapshots.contains(&*key) => history.bases.push(base),
                key => damage.push(Error::damaged(&key, "it is missing")),
            }
        }
    }
    for history in shards.values_mut().flat_map(|shard| shard.histories.values_mut()) {
        history.bases.sort_unstable();
        history.logs.sort_unstable();
        let key = format::origin_key(&history.directory);
        match format::read_json(store, &key) {
            Ok(Some(origin)) => history.origin = origin,
            Ok(None) => damage.push(Error::damaged(&key, "it is missing")),
            Err(error @ Error::Damaged { .. }) => damage.push(error),
            Err(error) => return Err(error),
        }
    }
    Ok(shards)
}
