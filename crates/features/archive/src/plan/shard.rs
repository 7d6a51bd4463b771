//! Chooses the base and the logs that restore one shard.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::catalog::{Chain, History, Shard};
use crate::format::{Fork, Layout, Log, Ticket, WriterNote};
use crate::{Error, Store, read};

/// What to restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Point {
    /// The newest time that the archive covers.
    Latest,
    /// The writes before this time.
    Time(i64),
    /// The atomic operations that end at or before this replication offset.
    Offset(u64),
}

/// The restore of one shard.
#[derive(Debug)]
pub struct ShardPlan<'a> {
    /// Its directory in the archive.
    pub name: &'a str,
    /// In a cluster, its layout at that time.
    pub layout: Option<Layout>,
    /// In a cluster it is after the plan's time if a move of keys or slots requires that.
    pub point: Point,
    pub(super) chain: Chain<'a>,
    pub(super) lineage: Vec<(&'a History, u64)>,
    /// The last log that it needs, with its size.
    pub(super) last: (&'a History, Log, u64),
    /// The offset that its logs reach with that one.
    pub(super) end: u64,
    /// About how many bytes of logs it downloads.
    pub log_bytes: u64,
    /// About the latest time of those logs. It is in the future if a clock was ahead.
    pub latest: i64,
}

/// The chains of one shard that a restore may use.
pub(super) struct Candidates<'a> {
    pub name: &'a str,
    pub shard: &'a Shard,
    pub chains: Vec<Chain<'a>>,
}

impl<'a> Candidates<'a> {
    /// Whether different primaries have written different bytes before this offset.
    pub fn is_ambiguous(&self, offset: u64) -> bool {
        let chains = self.chains.iter().filter(|it| (it.base.1.offset..=it.to).contains(&offset));
        let writer = |id| self.shard.lineage(id).into_iter().find(|(_, end)| *end >= offset).map(|(it, _)| it.id());
        chains.map(|chain| writer(chain.id)).collect::<BTreeSet<_>>().len() > 1
    }

    pub fn plan(&self, store: &dyn Store, point: Point) -> Result<Option<ShardPlan<'a>>, Error> {
        let chains = self.chains.iter();
        let chain = match point {
            Point::Latest => None,
            Point::Time(time) => chains
                .filter(|it| it.ranges().iter().any(|(first, last)| (*first..=*last).contains(&time)))
                .max_by_key(|it| {
                    // The primary of that time, or else its first successor.
                    let began = it.history.origin.began.max(it.floor);
                    (began < time, Reverse(began.abs_diff(time)), it.base.1.time)
                }),
            Point::Offset(offset) => chains
                .filter(|it| (it.base.1.offset..=it.to).contains(&offset))
                .max_by_key(|it| (it.history.origin.began, it.base.1.time)),
        };
        let Some(chain) = chain.cloned() else { return Ok(None) };
        let (lineage, mut end, mut log_bytes) = (self.shard.lineage(chain.id), chain.base.1.offset, 0_u64);
        let mut latest = 0;
        for (history, limit) in lineage.clone() {
            let is_last = |log: Log, end: u64| match point {
                Point::Time(time) => std::ptr::eq(history, chain.history) && log.until >= time,
                Point::Offset(offset) => end >= offset,
                Point::Latest => false,
            };
            for span in &history.spans {
                let mut to = end;
                if !span.whole().advance(&mut to, limit) {
                    continue;
                }
                log_bytes = log_bytes.saturating_add(span.bytes);
                if is_last(span.whole(), to) {
                    let mut logs = history.load(store, span)?.iter();
                    let found = logs.find(|(log, _)| log.advance(&mut end, limit) && is_last(*log, end));
                    let &(log, size) = found.ok_or_else(|| Error::missing_logs(&history.directory, end, to))?;
                    let (name, layout, last, latest) = (self.name, None, (history, log, size), log.until.max(latest));
                    return Ok(Some(ShardPlan { name, layout, point, chain, lineage, last, end, log_bytes, latest }));
                }
                (end, latest) = (to, span.last.until.max(latest));
            }
        }
        Ok(None)
    }
}

impl<'a> ShardPlan<'a> {
    /// The newest data of one shard, whatever the other shards have. `None` if it has never had a base.
    pub fn latest(store: &dyn Store, name: &'a str, shard: &'a Shard) -> Result<Option<Self>, Error> {
        let candidates = Candidates { name, shard, chains: shard.chains() };
        // A writer that stopped before its first base has never reported its logs as restorable.
        let had_base = shard.writer().is_some_and(|writer| !shard.bases(writer.id()).is_empty());
        if let Some((restorable, newest)) = shard.stranded().filter(|_| had_base) {
            return Err(Error::Stranded { shard: name.to_owned(), restorable, newest });
        }
        let last = candidates.chains.iter().flat_map(Chain::ranges).map(|(_, last)| last).max();
        last.map_or(Ok(None), |time| candidates.plan(store, Point::Time(time)))
    }

    /// What the last log says of its writer. Format 1 says nothing.
    fn writer_note(&self, store: &dyn Store) -> Result<Option<WriterNote>, Error> {
        match read::segment(store, self.last) {
            // The restore reports it, if it needs this log.
            Err(Error::Damaged { .. }) => Ok(None),
            segment => Ok(segment?.notes.writer),
        }
    }

    /// Whether the last log records a shutdown.
    pub fn ends_with_shutdown(&self, store: &dyn Store) -> Result<bool, Error> {
        Ok(self.writer_note(store)?.is_some_and(|note| note.next_ms == 0))
    }

    /// Whether these data descend from a snapshot file, and have writes that it lacks. `ticket` is that of the file's directory.
    pub fn supersedes(
        &self,
        store: &dyn Store,
        shard: &Shard,
        file: Option<&Fork>,
        ticket: &Ticket,
    ) -> Result<bool, Error> {
        let note = self.writer_note(store)?;
        let is_ancestor = file.is_some_and(|file| {
            let is_shared = |fork: &Fork| fork.id == file.id && file.offset <= fork.offset;
            shard.lineage(self.chain.id).iter().any(|(history, end)| {
                file.offset <= *end && (history.id() == file.id || history.origin.parents.iter().any(is_shared))
            })
        });
        // The writer's own file may have no position, or one in a history that retention has deleted.
        let is_writers = ticket.histories.iter().any(|id| id == self.chain.id)
            && note.as_ref().is_some_and(|note| note.saved.as_ref() == file);
        let written = note.map_or(self.chain.to, |note| note.written);
        Ok((is_ancestor || is_writers) && file.map_or(0, |file| file.offset) < written)
    }

    /// The position of the restored data, which end at `offset`.
    pub fn position(&self, offset: u64) -> Fork {
        Fork { id: self.chain.id.to_owned(), offset }
    }

    /// The ticket for those data. The latest restorable data stand for the whole archive, even if they lack its last bytes.
    pub fn ticket(&self, shard: &Shard, is_latest: bool, offset: u64) -> Ticket {
        let end = shard.writer().filter(|_| is_latest).map(|writer| Fork {
            id: writer.id().to_owned(),
            offset: writer.runs.iter().map(|run| run.to).max().unwrap_or(0),
        });
        let position = Some(self.position(offset));
        Ticket { restored: end.or_else(|| position.clone()), position, ..Ticket::default() }
    }

    /// When these data last came from a server's files, as they do after a restore.
    pub(super) fn continuous_since(&self, shard: &Shard) -> i64 {
        let lineage = shard.lineage(self.chain.id);
        let began = lineage.first().map_or(0, |(it, _)| it.origin.began);
        lineage.iter().map(|(it, _)| it.origin.floor).fold(began, i64::max)
    }

    /// If a replica had been promoted, but its archive ends before the restored time: that end.
    pub fn outlived(&self) -> Option<i64> {
        let Point::Time(time) = self.point else { return None };
        // A newer term of its own leaves no doubt which primary counts.
        let is_doubtful = |(began, ended): &&(i64, i64)| {
            *ended < time && self.chain.history.terms.iter().all(|term| term.since <= *began)
        };
        self.chain.replaced.iter().filter(is_doubtful).map(|(_, ended)| *ended).max()
    }

    /// If the data come from a start of a server, and lack archived bytes of a history before it: the last time of that
    /// history. A replica that has restarted and was promoted later has a floor too, but usually lacks nothing.
    pub fn before_restart(&self, shard: &Shard) -> Option<i64> {
        let lineage = shard.lineage(self.chain.id);
        let began = lineage.first()?.0.origin.began.max(self.chain.floor);
        let is_included = |chain: &Chain<'_>| lineage.iter().any(|(it, end)| it.id() == chain.id && chain.to <= *end);
        let others = shard.chains().into_iter().filter(|chain| !is_included(chain));
        others.flat_map(|chain| chain.ranges()).map(|(_, last)| last).filter(|last| *last <= began).max()
    }
}
