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
use std::sync::Arc;

use crate::format::{self, Base, Format, Log, ONLY_SHARD, Origin, Term};
use crate::spans::Span;
use crate::{END, Error, Store, listing};

/// The objects of one replication ID.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// `<shard>/<replication ID>`.
    pub directory: String,
    /// Without a readable `parent.json`, it has no parents and began at 0.
    pub origin: Origin,
    /// The complete bases, oldest first.
    pub bases: Vec<Base>,
    /// Each sequence of logs without a gap as one log, in the order of offsets. These are not names of objects.
    pub runs: Vec<Log>,
    pub(crate) spans: Vec<Span>,
    /// The first 1,000 logs that may contain a flush, with their sizes.
    pub(crate) flushes: Vec<(Log, u64)>,
    /// The damaged logs, which are in no run or span.
    pub(crate) excluded: BTreeSet<Log>,
    /// When it was the shard's writer. A history of format 1 has none, nor has one whose claim was interrupted.
    pub terms: Vec<Term>,
}

impl History {
    /// The last time at which its server is known to have been a primary.
    pub(crate) fn end(&self) -> i64 {
        self.runs.iter().map(|run| run.until).fold(self.origin.began, i64::max)
    }

    /// Its replication ID.
    pub fn id(&self) -> &str {
        self.directory.rsplit('/').next().unwrap_or_default()
    }
}

/// The histories of one shard, by replication ID.
#[derive(Clone, Debug, Default)]
pub struct Shard {
    /// The histories.
    pub histories: BTreeMap<String, History>,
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
    pub replaced: Arc<[(i64, i64)]>,
}

impl Chain<'_> {
    pub fn first(&self) -> i64 {
        self.base.1.time.max(self.floor).saturating_add(1)
    }

    /// The first and last time of each range in which no successor was the primary.
    pub fn ranges(&self) -> Vec<(i64, i64)> {
        let (mut ranges, mut first) = (Vec::new(), self.first());
        for &(began, ended) in &*self.replaced {
            ranges.push((first, began.min(self.until)));
            first = first.max(ended.saturating_add(1));
        }
        ranges.push((first, self.until));
        ranges.retain(|(first, last)| first <= last);
        ranges
    }
}

impl Shard {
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

    /// The log with the byte before `offset` of this history: its own, or else one that a successor has uploaded.
    pub(crate) fn log_before<'a>(
        &'a self,
        store: &dyn Store,
        id: &str,
        offset: u64,
    ) -> Result<Option<(&'a History, Log, u64)>, Error> {
        let continues = |it: &&History| it.origin.parents.iter().any(|fork| fork.id == id && fork.offset >= offset);
        let has_byte = |log: Log| log.from < offset && offset <= log.to;
        for history in self.histories.get(id).into_iter().chain(self.histories.values().filter(continues)) {
            if let Some(span) = history.spans.iter().find(|span| has_byte(span.whole())) {
                let found = history.load(store, span)?.iter().find(|(log, _)| has_byte(*log));
                return Ok(found.map(|&(log, size)| (history, log, size)));
            }
        }
        Ok(None)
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
            let is_format_1 = |it: &History| it.terms.is_empty() && (history.terms.is_empty() || !it.runs.is_empty());
            let successors = self
                .histories
                .iter()
                .filter(|(_, it)| is_format_1(it) && it.origin.parents.iter().any(|fork| fork.id == *id));
            let replaced: Arc<[_]> = successors.map(|(id, it)| (it.origin.began, ends[&**id])).collect();
            let lineage = self.lineage(id);
            for base in self.bases(id) {
                let floor = floor(&lineage, base.0);
                // A base counts only once a log has reached its offset, which shows that its writes were committed.
                let (mut at, mut end) = (base.1.offset, None);
                for &(it, limit) in &lineage {
                    for run in &it.runs {
                        if run.advance(&mut at, limit) && std::ptr::eq(it, history) {
                            end = end.max(Some((run.until, at)));
                        }
                    }
                }
                if let Some((until, to)) = end {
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
        for chains in chains.chunk_by_mut(|a, b| a.id == b.id) {
            let (history, mut replaced, mut end) = (chains[0].history, chains[0].replaced.to_vec(), i64::MAX);
            for &(epoch, since, id) in terms.iter().rev() {
                let is_earlier = match history.terms.iter().min() {
                    Some(first) => first.epoch < epoch,
                    None => history.origin.began <= since,
                };
                replaced.extend((since < end && chains[0].id != id && is_earlier).then_some((since, end)));
                end = end.min(since);
            }
            replaced.sort_unstable();
            let replaced = Arc::from(replaced);
            chains.iter_mut().for_each(|chain| chain.replaced = Arc::clone(&replaced));
        }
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
        let newest = self.histories.values().filter(is_needed).flat_map(|it| &it.runs).map(|run| run.until).max()?;
        (newest > restorable).then_some((restorable, newest))
    }
}

/// The highest floor in a lineage, from the history `first` on.
pub(crate) fn floor(lineage: &[(&History, u64)], first: &History) -> i64 {
    let used = lineage.iter().skip_while(|(it, _)| !std::ptr::eq(*it, first));
    used.map(|(it, _)| it.origin.floor).max().unwrap_or(0)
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
        let mut damage = Vec::new();
        let (mut shards, bytes) = assemble(store, &mut damage)?;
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
        Ok(Catalog { format, shards, bytes, damage })
    }

    /// Stops using a damaged base or log. False if the key is neither.
    pub fn exclude(&mut self, store: &dyn Store, key: &str) -> Result<bool, Error> {
        let Some((shard, id, name)) = split(key) else { return Ok(false) };
        let Some(history) = self.shards.get_mut(shard).and_then(|it| it.histories.get_mut(id)) else {
            return Ok(false);
        };
        if let Some(log) = Log::parse(name) {
            return history.exclude_log(store, log);
        }
        let before = history.bases.len();
        history.bases.retain(|base| Base::parse(name).is_none_or(|(damaged, _)| damaged != *base));
        Ok(history.bases.len() < before)
    }
}

/// The shard, the history and the name in a key. Both directories are safe as file names.
pub(crate) fn split(key: &str) -> Option<(&str, &str, &str)> {
    let (shard, rest) = key.split_once('/')?;
    let (id, name) = rest.split_once('/')?;
    ((shard == ONLY_SHARD || format::is_id(shard)) && format::is_id(id)).then_some((shard, id, name))
}

/// Reads the listing once. Returns the shards, and the size of all objects.
fn assemble(store: &dyn Store, damage: &mut Vec<Error>) -> Result<(BTreeMap<String, Shard>, u64), Error> {
    let (mut shards, mut snapshots, mut bytes) = (BTreeMap::<String, Shard>::new(), BTreeSet::new(), 0_u64);
    for object in listing::objects(store, "", "", END) {
        let object = object?;
        bytes = bytes.saturating_add(object.size);
        let Some((shard, id, name)) = split(&object.key) else { continue };
        let history = shards.entry(shard.to_owned()).or_default().histories.entry(id.to_owned());
        let history = history.or_insert_with(|| History { directory: format!("{shard}/{id}"), ..History::default() });
        if let Some(log) = Log::parse(name) {
            history.add_log(log, object.size);
        } else if let Some(term) = Term::parse(name) {
            history.terms.push(term);
        } else if let Some((base, "json")) = Base::parse(name) {
            history.bases.push(base);
        } else if name.ends_with(".rdb") {
            snapshots.insert(object.key);
        }
    }
    for history in shards.values_mut().flat_map(|shard| shard.histories.values_mut()) {
        history.bases.sort_unstable();
        let key = |base: &Base| base.key(&history.directory, "rdb");
        let incomplete = history.bases.extract_if(.., |base| !snapshots.contains(&key(base)));
        damage.extend(incomplete.map(|base| Error::damaged(&key(&base), "it is missing")));
        let key = format::origin_key(&history.directory);
        match format::read_json(store, &key) {
            Ok(Some(origin)) => history.origin = origin,
            Ok(None) => damage.push(Error::damaged(&key, "it is missing")),
            Err(error @ Error::Damaged { .. }) => damage.push(error),
            Err(error) => return Err(error),
        }
    }
    Ok((shards, bytes))
}
