//! Reads bases and logs, and checks them.

use journal::Mark;
use xxhash_rust::xxh3::Xxh3;

use crate::catalog::{History, Shard};
use crate::format::{self, Base, BaseInfo, Log};
use crate::segment::Segment;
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
    while at < info.size {
        let len = PIECE.min(info.size - at);
        let bytes = get(store, &key, at, len)?;
        at += bytes.len() as u64;
        if (bytes.len() as u64) < len {
            return Err(Error::damaged(&key, format_args!("it is truncated to {at} of {} bytes", info.size)));
        }
        checksum.update(&bytes);
        each(&bytes);
    }
    if checksum.finish() == info.checksum { Ok(()) } else { Err(Error::damaged(&key, "its checksum does not match")) }
}

pub(crate) fn segment(store: &dyn Store, history: &History, log: Log, size: u64) -> Result<Segment, Error> {
    let key = log.key(&history.directory);
    let object = if size == 0 { Vec::new() } else { get(store, &key, 0, size)? };
    Segment::decode(&key, log, &object).map_err(|cause| Error::damaged(&key, cause))
}

fn get(store: &dyn Store, key: &str, at: u64, len: u64) -> Result<Vec<u8>, Error> {
    store.get(key, at..at + len).map_err(|cause| match cause {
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
            for &(log, size) in history.logs.iter().filter(|(log, _)| log.may_flush) {
                let segment = tolerate(segment(store, history, log, size), damage)?;
                found.extend(segment.iter().flat_map(|segment| segment.flushes(log)));
            }
        }
        found.sort_by_key(|(mark, _)| mark.time);
        // A successor may have uploaded the same command again.
        found.dedup_by_key(|(mark, name)| (mark.offset, *name));
        Ok(found)
    }

    /// Downloads every base and log, and compares its checksum.
    pub fn check(&self, store: &dyn Store, damage: &mut Vec<Error>, progress: &dyn Fn(u64)) -> Result<(), Error> {
        for history in self.histories.values() {
            damage.extend(history.holes());
            for &base in &history.bases {
                let read = |info| read_base(store, history, base, &info, &mut |bytes| progress(bytes.len() as u64));
                tolerate(base_info(store, history, base).and_then(read), damage)?;
            }
            for &(log, size) in &history.logs {
                tolerate(segment(store, history, log, size), damage)?;
                progress(size);
            }
        }
        Ok(())
    }
}
