//! The events of an RDB file become keys.
//!
//! A primary that may write at its start leaves out expired keys, fields and members. Replicas that continue from the snapshot's offset
//! still have them, so their deletions are the journal's first records. Every other load keeps them, because their `DEL` will follow.
//!
//! Valkey inlines writes in the snapshot of a forkless full sync. [`Loader::feed`] stops at each, for [`Loader::run_inlined`]. They must find
//! the keys that they found when they ran, so such a file is loaded only with its expired keys.

use config::directives::snapshot::{RdbVersionCheck, UnsupportedData};
use journal::{History, ReplId, ReplOffset};
use keyspace::shadow::{self, Note};
use keyspace::{DbIndex, Packer, Space};
use platform::background::Parallelism;
use platform::{Platform, replication_id};
use rdb::{Acceptance, Bounds, Decoder, Event, Header};
use resp::args::{Args, OwnedArgs};
use value::Limits;

use super::compress::Forecast;
use super::keys::{Findings, Remark, Rules};
use super::sizing::Sizing;
use super::{Context, Refused, SnapshotError};
use crate::origin::Writer;
use crate::{Persistence, SlotImports, StoredCatalog, missing};

/// This many empty or skipped keys are named in the log; the others are only counted.
const NAMED: u64 = 10;

/// The length of a typical small record.
const RECORD_BYTES: usize = 128;

/// How a snapshot is loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// Expired keys are loaded.
    pub keep_expired: bool,
    /// Expired hash fields and set members are left out, and their deletion is propagated.
    pub expire_fields: bool,
    /// What has expired is judged by this time, in place of the clock.
    pub expire_at: Option<keyspace::UnixMillis>,
    /// It comes from the primary: any readable version is accepted, and functions are collected instead of loaded.
    pub from_primary: bool,
    /// The keyspace is flushed as soon as the file's version is accepted.
    pub flush: bool,
    /// A key that exists already is an error.
    pub no_duplicates: bool,
    /// The snapshot is only checked; nothing is kept.
    pub is_trial: bool,
    /// The journal continues from the snapshot's replication id and offset, and gets a `DEL` for each key that has expired.
    pub resume_journal: bool,
}

/// What a snapshot has contained, apart from its keys.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Keys that were loaded.
    pub keys: u64,
    /// Keys that had expired and were left out.
    expired: u64,
    /// Collections without elements, which old bugs wrote.
    empty: u64,
    repl_id: Option<Vec<u8>>,
    repl_offset: Option<u64>,
    data_offset: Option<u64>,
    /// `repl-history`, which Redis, Valkey and releases before 0.7.0 do not write.
    pub(super) history: Option<Box<History>>,
    /// `repl-stream-db`.
    pub stream_db: Option<u16>,
    /// `cluster-slot-states`: the slots that are migrating or importing.
    pub open_slots: Option<Vec<u8>>,
    /// The open imports of atomic slot migrations.
    pub slot_imports: SlotImports,
    /// What the active-active site that wrote it knew of its peers.
    pub site_state: Option<Vec<u8>>,
    /// The definitions of indexes.
    pub catalog: StoredCatalog,
    /// A primary's function libraries, to be installed together with its keys.
    pub functions: Vec<Vec<u8>>,
    /// Keys and module data that were skipped under `rdb-unsupported-data skip`.
    pub left_out: u64,
    /// Which program wrote it.
    pub writer: Writer,
    /// It is the base of an AOF that began empty.
    pub(super) began_empty: bool,
}

/// A snapshot that is being loaded.
pub struct Loader {
    decoder: Decoder,
    db: DbIndex,
    summary: Summary,
    sizing: Sizing,
    forecast: Forecast,
    options: Options,
    /// The journal has taken the snapshot's position.
    adopted: bool,
    lazy_expire: bool,
    /// On an active-active site, the limits for the shadows that are loaded.
    shadows: Option<Limits>,
    /// The write at which the load has stopped.
    inlined: Option<OwnedArgs>,
}

impl Loader {
    /// A loader under the current configuration.
    pub fn new(server: &dyn Context, options: Options) -> Self {
        let config = server.config();
        let decoder = Decoder::new(rdb::decode::Options {
            limits: server.limits(),
            acceptance: match config.snapshot.rdb_version_check {
                RdbVersionCheck::Strict if !options.from_primary => Acceptance::Strict,
                _ => Acceptance::Relaxed,
            },
            checksum: config.snapshot.rdbchecksum,
            skip: config.snapshot.rdb_unsupported_data == UnsupportedData::Skip,
            bounds: Bounds::of_stored(config.clients.proto_max_bulk_len as usize),
        });
        let lazy_expire = config.lazyfree.lazy_expire;
        let shadows = config.site.name.is_some().then(|| server.limits());
        // Another site may have extended a deadline.
        let options =
            if shadows.is_some() { Options { keep_expired: true, expire_fields: false, ..options } } else { options };
        let (summary, sizing, forecast, inlined) = Default::default();
        Loader {
            decoder,
            db: DbIndex(0),
            summary,
            sizing,
            forecast,
            options,
            adopted: false,
            lazy_expire,
            shadows,
            inlined,
        }
    }

    /// Says how long the file is.
    pub fn expect(&mut self, bytes: u64) {
        self.decoder.expect(bytes);
    }

    /// Loads the next bytes into `space`, which has every shard.
    pub fn feed(&mut self, server: &dyn Context, space: &mut Space<'_>, chunk: &[u8]) -> Result<(), SnapshotError> {
        self.decoder.feed(chunk);
        self.step(server, space).inspect_err(|_| self.sizing.finish(space))
    }

    /// If [`Loader::feed`] has stopped at an inlined write, runs that and returns true. The next call of `feed` continues after it, and
    /// needs no new bytes.
    pub fn run_inlined(
        &mut self,
        server: &dyn Context,
        mut execute: impl FnMut(Args<'_>) -> Result<(), Refused>,
    ) -> Result<bool, SnapshotError> {
        let Some(command) = self.inlined.take() else { return Ok(false) };
        let select = OwnedArgs::from_slices(&["SELECT", &self.db.0.to_string()]);
        let result = execute(select.as_args()).and_then(|()| execute(command.as_args()));
        if let Err(Refused::Unknown(error) | Refused::Failed(error)) = result {
            let what = log_text::snapshot::inlined_refused(self.decoder.offset(), &error.escape_ascii().to_string());
            if server.config().snapshot.rdb_unsupported_data != UnsupportedData::Skip {
                return Err(SnapshotError::Command(what));
            }
            self.summary.leave_out(&server.persistence().platform, &what);
        }
        Ok(true)
    }

    /// There are no more bytes.
    pub fn finish(mut self, server: &dyn Context, space: &mut Space<'_>) -> Result<Summary, SnapshotError> {
        self.decoder.finish();
        self.step(server, space).inspect_err(|_| self.sizing.finish(space))?;
        self.resume_journal(server);
        Ok(self.summary)
    }

    /// How the file begins, once that has been read.
    pub fn header(&self) -> Option<Header> {
        self.decoder.header()
    }

    /// Whether the end of the snapshot has been read; what was fed behind it is in [`Loader::rest`].
    pub fn is_done(&self) -> bool {
        self.decoder.is_done()
    }

    /// What was fed behind the end of the snapshot.
    pub fn rest(&self) -> &[u8] {
        self.decoder.rest()
    }

    /// What has been read so far.
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Keys that were read so far, including expired ones.
    pub fn keys(&self) -> u64 {
        self.summary.keys + self.summary.expired
    }

    fn step(&mut self, server: &dyn Context, space: &mut Space<'_>) -> Result<(), SnapshotError> {
        let persistence = server.persistence();
        let platform = &persistence.platform;
        let (host, databases) = (&*platform.host, space.databases());
        space.select(self.db);
        space.clock = server.access_clock(space.now);
        self.sizing.reserve(host, space);
        let (options, keys) = (self.options, self.keys());
        let compression = if options.is_trial { None } else { self.forecast.make_room(host, space, keys) };
        let now = options.expire_at.unwrap_or(space.now);
        let rules = Rules {
            options,
            map: space.map(),
            databases,
            now,
            clock: space.clock,
            templates: space.templates(),
            compression,
        };
        let mut packer = Packer::new(&rules.templates);
        let Parallelism { threads, grain } = host.parallelism();
        // A single thread inserts the entries of a slice while they are in its cache.
        let most_slices = if threads == 1 { 1 } else { usize::MAX };
        loop {
            let mut findings = Findings::default();
            // Only this thread knows the offset of a key, which the error for a duplicate gives.
            if !self.options.no_duplicates
                && let Some(run) = self.decoder.take_run(grain * RECORD_BYTES, most_slices)
            {
                let result = rules.load_run(host, &run, space, &mut findings);
                self.db = space.db;
                self.report(server, findings);
                result?;
                continue;
            }
            let event = match self.decoder.next() {
                Ok(Some(event)) => event,
                Ok(None) => return Ok(()),
                Err(e) => return Err(SnapshotError::Refused(Box::new(self.decoder.refusal(e)))),
            };
            if let Event::Header(header) = &event {
                self.summary.writer.note_format(header.version);
                if !self.options.is_trial {
                    rules.templates.begin_load();
                }
            }
            match event {
                Event::Command(_) if self.options.from_primary || !self.options.keep_expired => {
                    return Err(SnapshotError::Inlined);
                }
                Event::Aux { .. } | Event::Key(_) | Event::Command(_) | Event::ModuleAux { .. } | Event::Eof(_)
                    if self.options.is_trial => {}
                Event::Command(words) => {
                    self.inlined = Some(OwnedArgs::from_slices(&words));
                    return Ok(());
                }
                Event::Header(_) if self.options.flush => {
                    (0..databases as u16).for_each(|db| {
                        space.flush(DbIndex(db));
                    });
                    platform.host.free_dbs(std::mem::take(&mut space.detached));
                    server.flush_functions();
                }
                Event::SelectDb(db) => {
                    self.db = rules.database(db, self.decoder.offset())?;
                    space.select(self.db);
                }
                Event::Resize { keys, .. } => {
                    self.sizing.announce(self.db, keys);
                    self.forecast.announce(keys);
                }
                Event::Aux { name: shadow::AUX_FIELD, value } => match (Note::of_field(value), &self.shadows) {
                    (Ok(Some(Note::State(state))), _) => self.summary.site_state = Some(state.to_vec()),
                    (Ok(Some(note)), Some(limits)) => space.apply_note(&note, limits),
                    (Ok(_), _) => {}
                    (Err(record), _) => return Err(SnapshotError::Record { offset: self.decoder.offset(), record }),
                },
                Event::Aux { name, value } => note(persistence, &mut self.summary, name, value),
                Event::Key(mut record) => {
                    if rules.survives(self.db, &mut record, &mut findings) {
                        if self.options.no_duplicates && space.peek(&space.key(record.key)).is_some() {
                            let key = record.key.to_vec();
                            return Err(SnapshotError::Duplicate { offset: self.decoder.offset(), key });
                        }
                        if let Some(entry) = rules.entry(self.db, record, &mut findings, &mut packer) {
                            space.insert_new(entry);
                        }
                    }
                    self.report(server, findings);
                }
                Event::Function(code) if self.options.from_primary => {
                    server.check_function(code).map_err(SnapshotError::Function)?;
                    self.summary.functions.push(code.to_vec());
                }
                Event::Function(code) => {
                    server.load_function(code, !self.options.no_duplicates).map_err(SnapshotError::Function)?;
                }
                Event::AuxRecord(record) => match server.check_catalog(&record) {
                    Ok(()) => self.summary.catalog.records.push(record),
                    Err(error) if server.config().snapshot.rdb_unsupported_data == UnsupportedData::Skip => {
                        self.summary.leave_out(platform, &format!("Loading RDB, skipping search indexes: {error}"));
                        self.summary.catalog.records.push(record);
                    }
                    Err(error) => return Err(SnapshotError::Catalog(error)),
                },
                Event::ModuleAux { is_empty: true, .. } => {}
                Event::ModuleAux { module, .. } => {
                    self.summary.leave_out(platform, &log_text::snapshot::skipped_notes(&module));
                }
                Event::SlotImport { name, slots } => {
                    self.summary.slot_imports.jobs.push((name.to_vec(), slots.to_vec()));
                }
                Event::Header(_) | Event::SlotInfo { .. } => {}
                Event::Eof(_) => {
                    self.sizing.finish(space);
                    self.summary.log_totals(persistence);
                }
            }
        }
    }

    /// Counts, logs and journals what some records have held.
    fn report(&mut self, server: &dyn Context, Findings { keys, expired, remarks }: Findings) {
        self.summary.keys += keys;
        self.summary.expired += expired;
        for remark in remarks {
            let platform = &server.persistence().platform;
            match remark {
                Remark::Expired(db, key) => {
                    let verb: &[u8] = if self.lazy_expire { b"UNLINK" } else { b"DEL" };
                    self.propagate_expiry(server, db, &[verb, &key]);
                }
                Remark::ExpiredFields(db, key, kind, fields) => {
                    let words: Vec<&[u8]> =
                        [kind.remove_command(), &key[..]].into_iter().chain(fields.iter().map(Vec::as_slice)).collect();
                    self.propagate_expiry(server, db, &words);
                }
                Remark::Skipped(key, kind) => {
                    let name = key.escape_ascii().to_string();
                    self.summary.leave_out(platform, &log_text::snapshot::skipped_key(&name, kind.name()));
                }
                Remark::Empty(key) => {
                    self.summary.empty += 1;
                    if self.summary.empty <= NAMED {
                        platform.notice(log_text::snapshot::empty_key(&key.escape_ascii().to_string()));
                    }
                }
            }
        }
    }
}

impl Summary {
    /// Something is left out: the first ones are named.
    fn leave_out(&mut self, platform: &Platform, what: &str) {
        self.left_out += 1;
        if self.left_out <= NAMED {
            platform.warning(what);
        }
    }

    /// The file has been read.
    fn log_totals(&self, Persistence { platform, loading, .. }: &Persistence) {
        loading.update(|figures| (figures.last_keys, figures.last_expired) = (self.keys, self.expired));
        platform.log_step(log_text::snapshot::loaded(self.keys, self.expired, self.empty));
        if self.left_out > 0 {
            platform.warning(log_text::snapshot::left_out(self.left_out));
        }
    }
}

impl Loader {
    /// The position that the file names, before its first key, becomes that of the journal, if replicas may go on from there.
    /// A restarted primary has a new id, and the one it finds becomes the second. A replica keeps it, for a later promotion.
    fn resume_journal(&mut self, server: &dyn Context) {
        if !self.options.resume_journal || std::mem::replace(&mut self.adopted, true) {
            return;
        }
        let (Some(id), Some(offset)) = (&self.summary.repl_id, self.summary.repl_offset) else { return };
        let Some(id) = ReplId::parse(id) else { return };
        let data_offset = self.summary.data_offset.map_or(offset, |it| it.min(offset));
        server.persistence().loading.update(|figures| figures.data_offset = Some(data_offset));
        let mut history = self.summary.history.as_deref().filter(|it| it.id == id).map_or(History::new(id), |it| *it);
        if !server.is_replica() {
            history.shift(replication_id(&*server.persistence().platform.host), ReplOffset(offset));
        }
        server.persistence().journal.restart(history, ReplOffset(offset), self.summary.stream_db.map(journal::DbIndex));
    }

    fn propagate_expiry(&mut self, server: &dyn Context, db: DbIndex, command: &[&[u8]]) {
        self.resume_journal(server);
        let journal = &server.persistence().journal;
        if journal.is_awake() {
            let mut operation = journal::Operation::new();
            operation.command(db, journal::Kind::Command, command, None);
            journal.append(&operation);
        }
    }
}

/// Records and logs an auxiliary field.
fn note(Persistence { platform, loading, .. }: &Persistence, summary: &mut Summary, name: &[u8], value: &[u8]) {
    let number = std::str::from_utf8(value).ok().and_then(|text| text.parse::<u64>().ok());
    let log = |line: &str| platform.log_step(line);
    summary.writer.note_field(name, value);
    match name {
        b"redis-ver" => log(&log_text::snapshot::produced_by("Redis", &String::from_utf8_lossy(value))),
        b"valkey-ver" => log(&log_text::snapshot::produced_by("Valkey", &String::from_utf8_lossy(value))),
        b"ctime" => {
            let saved_at = number.and_then(|seconds| i64::try_from(seconds).ok());
            loading.update(|figures| figures.saved_at = saved_at.unwrap_or(0));
            let now = platform.clock.unix_millis() / 1000;
            log(&log_text::snapshot::age(now.saturating_sub_unsigned(number.unwrap_or(0)).max(0)));
        }
        b"repl-id" => summary.repl_id = Some(value.to_vec()),
        b"repl-offset" => summary.repl_offset = number,
        b"repl-history" => summary.history = History::parse(value).map(Box::new),
        b"repl-data-offset" => summary.data_offset = number,
        b"repl-stream-db" => summary.stream_db = number.map(|n| n as u16),
        b"used-mem" => {
            let bytes = number.unwrap_or(0);
            loading.update(|figures| figures.used_mem = bytes);
            log(&log_text::snapshot::memory_then(bytes));
        }
        b"cluster-slot-states" => summary.open_slots = Some(value.to_vec()),
        SlotImports::AUX_FIELD => summary.slot_imports.aux_value = value.to_vec(),
        SlotImports::ENTRIES_FIELD => summary.slot_imports.entries = value.to_vec(),
        StoredCatalog::EPOCH_FIELD => summary.catalog.epoch = number.unwrap_or(0),
        missing::COUNT => platform.warning(log_text::snapshot::lacks(number.unwrap_or(0))),
        missing::NAME => platform.warning(log_text::snapshot::lacks_key(&value.escape_ascii().to_string())),
        b"aof-base" if number == Some(1) => log(log_text::snapshot::IS_BASE),
        _ if name == crate::aof::BEGAN_EMPTY.as_bytes() => summary.began_empty = true,
        _ => {}
    }
}
