//! Reads bases and logs, and checks them.

use std::ops::Range;

use journal::Mark;
use xxhash_rust::xxh3::Xxh3;

use crate::catalog::{History, Shard};
use crate::format::{self, Base, BaseInfo, Log};
use crate::segment::Segment;
use crate::store::PAGE;
use crate::{Error, Store, StoreError};

/// Bytes of a base that are read at a time.
const PIECE: u64 = 8 << 20;

/// The checksum of a base.
#[derive(Default)]
pub struct Checksum(Xxh3);

impl Checksum {
    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// As [`BaseInfo::checksum`] has it.
    pub fn finish(&self) -> String {
        format!("{:016x}", self.0.digest())
    }
}

/// What a shard is restored into. An error is the reason, as text.
pub trait Target {
    /// The next bytes of the RDB file.
    fn snapshot(&mut self, bytes: &[u8]) -> Result<(), String>;
    /// The RDB file has ended, and the stream starts at this offset.
    fn begin_stream(&mut self, info: &BaseInfo, offset: u64) -> Result<(), String>;
    /// The next bytes of the stream. An atomic operation that stays incomplete must have no effect.
    fn stream(&mut self, bytes: &[u8]) -> Result<(), String>;
}

/// Reads the description of a base.
pub fn base_info(store: &dyn Store, history: &History, base: Base) -> Result<BaseInfo, Error> {
    let key = base.key(&history.directory, "json");
    format::read_json(store, &key)?.ok_or_else(|| Error::damaged(&key, "it is missing"))
}

pub(crate) fn read_base(
    store: &dyn Store,
    history: &History,
    base: Base,
    info: &BaseInfo,
    each: &mut dyn FnMut(&[u8]),
) -> Result<(), Error> {
    let key = base.key(&history.directory, "rdb");
    let (mut checksum, mut at) = (Checksum::default(), 0);
    let pieces = (0..info.size).step_by(PIECE as usize).map(|at| (key.clone(), at..at + PIECE.min(info.size - at)));
    for reply in store.get_all(Box::new(pieces)) {
        let (bytes, len) = (found(&key, reply)?, PIECE.min(info.size.saturating_sub(at)));
        at += bytes.len() as u64;
        if (bytes.len() as u64) < len {
            return Err(Error::damaged(&key, format_args!("it is truncated to {at} of {} bytes", info.size)));
        }
        checksum.update(&bytes);
        each(&bytes);
    }
    (checksum.finish() == info.checksum).ok_or_else(|| Error::damaged(&key, "its checksum does not match"))
}

pub(crate) fn segment(store: &dyn Store, (history, log, size): (&History, Log, u64)) -> Result<Segment, Error> {
    let (key, range) = request((history, log, size));
    decode(&key, log, store.get(&key, range))
}

/// Reads logs in order, and ahead.
pub(crate) fn segments<'a>(
    store: &'a dyn Store,
    logs: impl Iterator<Item = (&'a History, Log, u64)> + Clone + 'a,
) -> impl Iterator<Item = Result<Segment, Error>> {
    let replies = store.get_all(Box::new(logs.clone().map(request)));
    logs.zip(replies).map(|((history, log, _), reply)| decode(&log.key(&history.directory), log, reply))
}

/// HTTP has no empty range.
fn request((history, log, size): (&History, Log, u64)) -> (String, Range<u64>) {
    (log.key(&history.directory), 0..size.max(1))
}

fn decode(key: &str, log: Log, reply: Result<Vec<u8>, StoreError>) -> Result<Segment, Error> {
    Segment::decode(key, log, &found(key, reply)?).map_err(|cause| Error::damaged(key, cause))
}

fn found(key: &str, reply: Result<Vec<u8>, StoreError>) -> Result<Vec<u8>, Error> {
    reply.map_err(|cause| match cause {
        StoreError::NotFound => Error::damaged(key, "it is missing"),
        cause => Error::store("read", key)(cause),
    })
}

/// Collects damage, and passes any other error on.
fn tolerate<T>(result: Result<T, Error>, damage: &mut Vec<Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error @ Error::Damaged { .. }) => {
            damage.push(error);
            Ok(None)
        }
        result => result.map(Some),
    }
}

impl Shard {
    /// Every `FLUSHALL` and `FLUSHDB`, in the order of time. Restoring to its time or offset undoes it.
    pub fn flushes(&self, store: &dyn Store, damage: &mut Vec<Error>) -> Result<Vec<(Mark, &'static str)>, Error> {
        let mut found = Vec::new();
        for history in self.histories.values() {
            let is_complete = history.flushes.len() < PAGE;
            let known = history.flushes.iter().filter(|_| is_complete).copied().map(Ok);
            let listed = history.logs(store, history.spans.iter().filter(|_| !is_complete));
            let logs = known.chain(listed.filter(|it| it.as_ref().map_or(true, |(log, _)| log.may_flush)));
            read_each(store, history, logs, |(log, _), segment| {
                found.extend(tolerate(segment, damage)?.iter().flat_map(|segment| segment.flushes(log)));
                Ok(())
            })?;
        }
        found.sort_by_key(|(mark, _)| mark.time);
        // A successor may have uploaded the same command again.
        found.dedup_by_key(|(mark, name)| (mark.offset, *name));
        Ok(found)
    }

    /// Downloads every base and log, and compares its checksum.
    pub fn check(&self, store: &dyn Store, damage: &mut Vec<Error>, progress: &dyn Fn(u64)) -> Result<(), Error> {
        damage.extend(self.missing_logs());
        for history in self.histories.values() {
            for &base in &history.bases {
                let read = |info| read_base(store, history, base, &info, &mut |bytes| progress(bytes.len() as u64));
                tolerate(base_info(store, history, base).and_then(read), damage)?;
            }
            read_each(store, history, history.logs(store, history.spans.iter()), |(_, size), segment| {
                tolerate(segment, damage).map(|_| progress(size))
            })?;
        }
        Ok(())
    }

    /// The missing logs, apart from those before the oldest base, which retention deletes in any order.
    pub fn missing_logs(&self) -> Vec<Error> {
        let oldest = self.histories.values().flat_map(|it| &it.bases).map(|base| base.time).min().unwrap_or(0);
        let mut holes = Vec::new();
        for History { directory, bases, runs, .. } in self.histories.values() {
            let Some(needed) = runs.iter().position(|run| run.until >= oldest) else { continue };
            // A base needs the logs from its own offset on.
            let start = bases.first().filter(|base| base.time == oldest && needed > 0);
            let mut reached = start.map_or(runs[needed].from, |base| base.offset);
            for run in &runs[needed..] {
                holes.extend((run.from > reached).then(|| Error::missing_logs(directory, reached, run.from)));
                reached = reached.max(run.to);
            }
        }
        holes
    }
}

/// Reads logs while they are being listed.
fn read_each(
    store: &dyn Store,
    history: &History,
    logs: impl Iterator<Item = Result<(Log, u64), Error>>,
    mut each: impl FnMut((Log, u64), Result<Segment, Error>) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut logs = logs.peekable();
    while logs.peek().is_some() {
        let page: Vec<_> = logs.by_ref().take(PAGE).collect::<Result<_, _>>()?;
        let segments = segments(store, page.iter().map(|&(log, size)| (history, log, size)));
        page.iter().zip(segments).try_for_each(|(log, segment)| each(*log, segment))?;
    }
    Ok(())
}
