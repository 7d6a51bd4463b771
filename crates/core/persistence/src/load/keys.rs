//! Turns the key records of a snapshot into entries of the keyspace, on several threads.
//!
//! ```text
//!   run ─┬─ slice ─► decode, build entries ─┐   ┌─► insert into one group of shards
//!        ├─ slice ─► decode, build entries ─┼───┼─► insert into one group of shards
//!        └─ slice ─► decode, build entries ─┘   └─► …
//! ```
//!
//! Each group gets its entries in the order of the file, and nothing after the first error. What must be logged or journaled is
//! returned as [`Findings`], in that order too. So the result does not depend on the number of threads, apart from which
//! keys with rare templates are packed.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use keyspace::compression::Compression;
use keyspace::{AccessClock, DbIndex, Groups, NewEntry, NewValue, Packer, ShardMap, Space, Templates, UnixMillis};
use platform::Host;
use platform::background::map_in_parallel;
use rdb::decode::{Run, Slice};
use rdb::{Content, Damage, Event, Kind, Record};
use value::ElementKind;

use super::{Options, SnapshotError};

/// What decides how a record is stored.
pub(super) struct Rules {
    pub options: Options,
    pub map: ShardMap,
    pub databases: usize,
    pub now: UnixMillis,
    pub clock: AccessClock,
    pub templates: Templates,
    /// If it is on, with the bytes that are left for plain values.
    pub compression: Option<(Arc<Compression>, AtomicU64)>,
}

/// What some records have held, apart from entries.
#[derive(Default)]
pub(super) struct Findings {
    pub keys: u64,
    pub expired: u64,
    pub remarks: Vec<Remark>,
}

/// A key that needs a log line or a journal record.
pub(super) enum Remark {
    Expired(DbIndex, Vec<u8>),
    ExpiredFields(DbIndex, Vec<u8>, ElementKind, Vec<Vec<u8>>),
    Skipped(Vec<u8>, Kind),
    Empty(Vec<u8>),
}

impl Rules {
    /// The database that a record which ends at `offset` selects.
    pub fn database(&self, db: u64, offset: u64) -> Result<DbIndex, SnapshotError> {
        match db < self.databases as u64 {
            true => Ok(DbIndex(db as u16)),
            false => Err(SnapshotError::Databases { offset, configured: self.databases }),
        }
    }

    /// Removes what has expired, and returns whether anything is left.
    #[inline(always)]
    pub fn survives(&self, db: DbIndex, record: &mut Record<'_>, findings: &mut Findings) -> bool {
        if !self.options.keep_expired && record.expire.is_some_and(|at| at < self.now.0) {
            findings.expired += 1;
            if self.options.resume_journal {
                findings.remarks.push(Remark::Expired(db, record.key.to_vec()));
            }
            return false;
        }
        if self.options.expire_fields
            && let Content::Value(value) = &mut record.content
            && value.earliest_expire().is_some()
            && let Some(kind) = value.element_kind()
        {
            let fields = value.remove_expired(self.now.0, usize::MAX);
            if !fields.is_empty() {
                findings.remarks.push(Remark::ExpiredFields(db, record.key.to_vec(), kind, fields));
            }
            findings.expired += u64::from(value.is_empty());
            return !value.is_empty();
        }
        true
    }

    /// The entry of a record, unless it is empty or skipped.
    #[inline(always)]
    pub fn entry(
        &self,
        db: DbIndex,
        record: Record<'_>,
        findings: &mut Findings,
        packer: &mut Packer,
    ) -> Option<NewEntry> {
        let value = match record.content {
            Content::Int(n) => NewValue::Int(n),
            Content::Bytes(bytes) => NewValue::Bytes(bytes),
            Content::Value(value) => NewValue::Value(value),
            Content::Empty => {
                findings.remarks.push(Remark::Empty(record.key.to_vec()));
                return None;
            }
            Content::Skipped(_) => {
                findings.remarks.push(Remark::Skipped(record.key.to_vec(), record.kind));
                return None;
            }
        };
        // The file's idle time or frequency counts only if the eviction policy uses it.
        let access = match self.clock.lfu {
            true => record.freq.map(|count| self.clock.counted(count)),
            false => record.idle.map(|seconds| self.clock.idle_since(seconds)),
        };
        findings.keys += 1;
        let access = access.unwrap_or_else(|| self.clock.fresh());
        let mut entry = NewEntry::new(db, &self.map.key(record.key), value, record.expire, access, packer);
        if let Some((compression, room)) = &self.compression {
            compression.compress_loaded(&mut entry, room);
        }
        Some(entry)
    }

    /// Loads a run into `space`, whose database is the one selected before the run, and afterwards the one that it has selected.
    pub fn load_run(
        &self,
        host: &dyn Host,
        run: &Run<'_>,
        space: &mut Space<'_>,
        findings: &mut Findings,
    ) -> Result<(), SnapshotError> {
        // More groups than threads even out the threads' speeds.
        let groups = Groups::new(self.map, run.slices.len().min(4 * host.parallelism().threads));
        let db = space.db;
        let decoded = map_in_parallel(host, &run.slices, |slice| {
            let mut entries: Vec<_> = Vec::from_fn(groups.count(), |_| Vec::new());
            let mut findings = Findings::default();
            let result = self.decode(slice, db, &mut findings, |entry| entries[groups.of(entry.hash())].push(entry));
            (entries, findings, result)
        });
        let mut lists = Vec::from_fn(groups.count(), |_| Vec::with_capacity(decoded.len()));
        let mut last_db = Ok(db);
        for (entries, mut found, result) in decoded {
            lists.iter_mut().zip(entries).for_each(|(list, entries)| list.push(entries));
            (findings.keys, findings.expired) = (findings.keys + found.keys, findings.expired + found.expired);
            findings.remarks.append(&mut found.remarks);
            last_db = result;
            if last_db.is_err() {
                break;
            }
        }
        if !self.options.is_trial {
            let parts = space.divide(groups).into_iter().zip(lists);
            map_in_parallel(host, parts, |(mut space, lists)| space.insert_all(lists.into_iter().flatten()));
        }
        space.select(last_db?);
        Ok(())
    }

    /// Passes on the entries of a slice up to its first error. Returns the database that is selected at its end.
    fn decode(
        &self,
        slice: &Slice<'_>,
        db_before_run: DbIndex,
        findings: &mut Findings,
        mut keep: impl FnMut(NewEntry),
    ) -> Result<DbIndex, SnapshotError> {
        let (mut decoder, mut packer) = (slice.decoder(), Packer::new(&self.templates));
        let mut db = slice.db.map_or(Ok(db_before_run), |db| self.database(db, decoder.offset()))?;
        while decoder.offset() < slice.end() {
            if let Some(record) = decoder.next_short_string() {
                self.store(db, record, findings, &mut packer, &mut keep);
                continue;
            }
            let error = match decoder.next() {
                Ok(Some(Event::Key(record))) => {
                    self.store(db, record, findings, &mut packer, &mut keep);
                    continue;
                }
                Ok(Some(Event::SelectDb(number))) => {
                    db = self.database(number, decoder.offset())?;
                    continue;
                }
                // A value has ended before the end that its lengths give.
                Ok(_) => rdb::Error { offset: slice.end(), damage: Damage::Truncated },
                Err(error) => error,
            };
            return Err(SnapshotError::Refused(Box::new(decoder.refusal(error))));
        }
        Ok(db)
    }

    #[inline(always)]
    fn store(
        &self,
        db: DbIndex,
        mut record: Record<'_>,
        findings: &mut Findings,
        packer: &mut Packer,
        keep: impl FnOnce(NewEntry),
    ) {
        if !self.options.is_trial
            && self.survives(db, &mut record, findings)
            && let Some(entry) = self.entry(db, record, findings, packer)
        {
            keep(entry);
        }
    }
}
