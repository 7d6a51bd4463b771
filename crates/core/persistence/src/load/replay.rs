//! Applies the recovery log to the snapshot that it continues, and collects the replication backlog from it.

use std::collections::VecDeque;

use ::aof::{Item, Scanner};
use bytes::Bytes;
use journal::{History, Journal, ReplOffset};

use super::{Batches, LoadError, Reader, Refused, Scanned};
use crate::aof::messages;
use crate::recovery::Chain;
use crate::recovery::format::{Identity, Link, Point, Record, Records};

/// Where a replay has ended.
pub(super) struct Replayed {
    /// How many files of the chain it has used, and where it stands in the last.
    pub(super) files: usize,
    pub(super) end: Link,
    /// The flushes and commands that it has applied.
    flushes: u64,
    pub(super) commands: u64,
    pub(super) identity: Identity,
    backlog: Backlog,
}

/// A command has failed, perhaps after later ones have run. So the data are of no use, and only the flushes before its own are.
pub(super) struct Failure {
    pub(super) flushes: u64,
    pub(super) error: String,
}

/// The newest flushes of a server that replicates.
struct Backlog {
    start: Point,
    flushes: VecDeque<(Bytes, Point)>,
    size: u64,
}

/// Applies at most so many `flushes`.
pub(super) fn replay(
    reader: &mut Reader<'_>,
    chain: &Chain,
    flushes: u64,
) -> Result<Result<Replayed, Failure>, LoadError> {
    let (start, size) =
        (Point { offset: ReplOffset(0), db: None }, reader.server.config().replication.repl_backlog_size);
    let backlog = Backlog { start, flushes: VecDeque::new(), size };
    let mut replayed =
        Replayed { files: 0, end: chain.files[0].1, flushes: 0, commands: 0, identity: Identity::NONE, backlog };
    for (number, end) in &chain.files {
        let file = reader.platform.disk.open(&reader.persistence.recovery.path_of(*number)).ok().flatten();
        let Some(records) = file.and_then(|file| Records::new(file).ok()) else { break };
        if let Err(failure) = replayed.file(reader, records, end.offset, flushes)? {
            return Ok(Err(failure));
        }
        if replayed.end != *end {
            break;
        }
    }
    Ok(Ok(replayed))
}

impl Replayed {
    fn file(
        &mut self,
        reader: &mut Reader<'_>,
        mut records: Records,
        limit: ReplOffset,
        most: u64,
    ) -> Result<Result<(), Failure>, LoadError> {
        let Ok(Some(Record::Start { id, at, .. })) = records.next() else { return Ok(Ok(())) };
        (self.files, self.end) = (self.files + 1, Link { id, offset: at.offset });
        if self.backlog.end().offset != at.offset {
            self.backlog.restart(at);
        }
        reader.importer.begin_file();
        let (mut log, mut select) = (Batches::new(0), Vec::new());
        at.db.inspect(|db| resp::encode::command(&mut select, &[&b"SELECT"[..], db.0.to_string().as_bytes()]));
        // Where each flush that has not been applied ends in the scanner's input.
        let (mut fed, mut ends, mut reported) = (0, Vec::new(), 0);
        loop {
            let is_over = match records.next() {
                Ok(Some(Record::Flush { end, commands }))
                    if (self.end.offset..=limit).contains(&end.offset) && self.flushes + (ends.len() as u64) < most =>
                {
                    for bytes in [&std::mem::take(&mut select)[..], commands] {
                        log.scanner.feed(bytes);
                        fed += bytes.len() as u64;
                    }
                    ends.push(fed);
                    self.end.offset = end.offset;
                    match self.identity.history {
                        Some(_) => self.backlog.push(commands, end),
                        None => self.backlog.restart(end),
                    }
                    false
                }
                Ok(Some(Record::Identity(identity))) => {
                    self.identity = *identity;
                    false
                }
                Ok(Some(Record::Snapshot(_) | Record::Placed(..) | Record::SyncFailed)) => false,
                _ => true,
            };
            if is_over || records.position() - reported >= reader.piece as u64 {
                if let Some((offset, error)) = self.apply(reader, &mut log)? {
                    let flushes = self.flushes + ends.partition_point(|end| *end <= offset) as u64;
                    return Ok(Err(Failure { flushes: flushes.min(most - 1), error }));
                }
                self.flushes += ends.drain(..).len() as u64;
                reader.persistence.loading.advance(records.position() - reported);
                reported = records.position();
            }
            if is_over {
                return Ok(Ok(()));
            }
        }
    }

    /// Applies what has been fed. Returns the offset and the error of the first command that has failed.
    fn apply(&mut self, reader: &mut Reader<'_>, log: &mut Batches) -> Result<Option<(u64, String)>, LoadError> {
        for part in log.scan() {
            let batch = match part {
                Scanned::Commands(batch) => batch,
                Scanned::Writer(_) => continue,
                Scanned::Damage(error) => return Ok(Some((log.scanner.good_up_to(), error.to_string()))),
            };
            for commands in batch.parts() {
                let mut failure = None;
                let count = reader.importer.apply(
                    &commands,
                    &mut |command, (Refused::Unknown(error) | Refused::Failed(error))| {
                        let text = || format!("{}: {}", command.args.at(0).escape_ascii(), error.escape_ascii());
                        failure.get_or_insert_with(|| (command.start.operation, text()));
                        Ok(())
                    },
                )?;
                if failure.is_some() {
                    return Ok(failure);
                }
                self.commands += count;
                reader.importer.pause(count)?;
            }
        }
        Ok(None)
    }

    /// Starts the journal at the log's end, with the backlog before it.
    pub(super) fn install(self, journal: &Journal, history: History) {
        let Backlog { start, flushes, .. } = self.backlog;
        journal.restart(history, start.offset, start.db);
        for (bytes, end) in flushes {
            journal.append_verbatim(&bytes, &[(bytes.len(), end.db)]);
        }
        journal.written.advance(journal.end());
    }
}

impl Backlog {
    fn end(&self) -> Point {
        self.flushes.back().map_or(self.start, |(_, end)| *end)
    }

    fn restart(&mut self, at: Point) {
        self.flushes.clear();
        self.start = at;
    }

    fn push(&mut self, commands: &[u8], end: Point) {
        let len = end.offset.0 - self.end().offset.0;
        let bytes = match len.checked_sub(commands.len() as u64) {
            Some(0) => Some(commands.to_vec()),
            // Longer messages than the backlog holds are not worth their memory.
            gaps => gaps.filter(|gaps| *gaps <= self.size).and_then(|_| fill_gaps(commands, len)),
        };
        match bytes {
            Some(bytes) if bytes.is_empty() => {}
            Some(bytes) => self.flushes.push_back((bytes.into(), end)),
            None => self.restart(end),
        }
        while let Some((_, first)) = self.flushes.pop_front_if(|(_, first)| end.offset.0 - first.offset.0 > self.size) {
            self.start = first;
        }
    }
}

/// Replaces the annotations of messages by commands of their length, if that gives `len` bytes.
fn fill_gaps(commands: &[u8], len: u64) -> Option<Vec<u8>> {
    let (mut scanner, mut bytes) = (Scanner::new(0), Vec::new());
    scanner.feed(commands);
    loop {
        let at = scanner.offset();
        match scanner.next().ok()? {
            Some(Item::Command(..)) => bytes.extend_from_slice(scanner.bytes_since(at)),
            Some(Item::Annotation(annotation)) => {
                let gap = messages::gap(annotation).filter(|gap| *gap <= len.saturating_sub(bytes.len() as u64))?;
                messages::write_filler(&mut bytes, gap as usize);
            }
            None => return (bytes.len() as u64 == len).then_some(bytes),
        }
    }
}
