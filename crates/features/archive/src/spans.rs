//! The logs of a history, without holding their names. A busy primary writes 31 million in a year.
//!
//! ```text
//!   logs    ─ ─ ─ ─ ─ ─ ─ ─ ─ ─     ─ ─ ─ ─     in the store
//!   spans   ─────── ─────── ───     ───────     up to 1,000 logs without a gap: an index into the listing
//!   runs    ───────────────────     ───────     any number of logs without a gap, as if they were one
//! ```
//!
//! The runs say what can be restored. Code that needs single logs finds their spans, and lists those again.

use std::sync::OnceLock;

use crate::catalog::History;
use crate::format::Log;
use crate::store::PAGE;
use crate::{Error, Store, listing};

/// Logs that are adjacent in the listing and leave no gap.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub first: Log,
    pub last: Log,
    pub bytes: u64,
    count: usize,
    /// The logs with their sizes, once a plan has needed one of them.
    loaded: OnceLock<Vec<(Log, u64)>>,
}

impl Span {
    /// Its logs as one.
    pub fn whole(&self) -> Log {
        Log { from: self.first.from, ..self.last }
    }
}

/// Logs overlap after an upload whose reply was lost.
fn extends(last: Log, next: Log) -> bool {
    (last.from..=last.to).contains(&next.from) && next.to >= last.to && next.until >= last.until
}

fn add_to_runs(runs: &mut Vec<Log>, log: Log) {
    match runs.last_mut() {
        Some(run) if extends(*run, log) => *run = Log { from: run.from, ..log },
        _ => runs.push(log),
    }
}

impl History {
    /// Takes the next log of the listing.
    pub(crate) fn add_log(&mut self, log: Log, size: u64) {
        add_to_runs(&mut self.runs, log);
        match self.spans.last_mut() {
            Some(span) if span.count < PAGE && extends(span.last, log) => {
                (span.last, span.bytes, span.count) = (log, span.bytes.saturating_add(size), span.count + 1);
            }
            _ => self.spans.push(Span { first: log, last: log, bytes: size, count: 1, loaded: OnceLock::new() }),
        }
        if log.may_flush && self.flushes.len() < PAGE {
            self.flushes.push((log, size));
        }
    }

    /// Lists the logs from the first to the last of these spans, with their sizes.
    pub(crate) fn logs<'a>(
        &'a self,
        store: &'a dyn Store,
        mut spans: impl Iterator<Item = &'a Span>,
    ) -> impl Iterator<Item = Result<(Log, u64), Error>> {
        let ends = spans.next().map(|first| (first.first, spans.last().unwrap_or(first).last));
        ends.into_iter().flat_map(move |(first, last)| {
            let (mut after, before) = (first.key(&self.directory), last.key(&self.directory) + " ");
            after.pop();
            let is_wanted = move |log: &Log| *log >= first && !self.excluded.contains(log);
            let logs = listing::logs(store, &self.directory, &after, &before);
            logs.filter(move |found| found.as_ref().map_or(true, |(log, _)| is_wanted(log)))
        })
    }

    /// The logs of one span, which are listed only once.
    pub(crate) fn load<'a>(&self, store: &dyn Store, span: &'a Span) -> Result<&'a [(Log, u64)], Error> {
        if let Some(logs) = span.loaded.get() {
            return Ok(logs);
        }
        let logs = self.logs(store, [span].into_iter()).collect::<Result<_, _>>()?;
        Ok(span.loaded.get_or_init(|| logs))
    }

    /// Stops using a log. False if the history does not have it.
    pub(crate) fn exclude_log(&mut self, store: &dyn Store, damaged: Log) -> Result<bool, Error> {
        let Some(index) = self.spans.iter().position(|it| (it.first..=it.last).contains(&damaged)) else {
            return Ok(false);
        };
        let logs = self.load(store, &self.spans[index])?.to_vec();
        let single = |&(log, bytes): &(Log, u64)| {
            let loaded = OnceLock::from(vec![(log, bytes)]);
            (log != damaged).then_some(Span { first: log, last: log, bytes, count: 1, loaded })
        };
        self.spans.splice(index..=index, logs.iter().filter_map(single));
        self.runs.clear();
        self.spans.iter().for_each(|span| add_to_runs(&mut self.runs, span.whole()));
        Ok(self.excluded.insert(damaged))
    }
}
