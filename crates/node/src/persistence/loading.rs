//! Loading: a file's events become keys.
//!
//! ```text
//!   start          `Control::loading` is set, and clients are told so; the world is given back after every piece
//!   full sync      into a keyspace of its own (`persistence::staging`), which takes the place of the other in one step
//!   DEBUG RELOAD   the command's own world is held from the first byte to the last: nobody sees half of it
//! ```
//!
//! A primary that starts leaves out the keys of a snapshot whose time has come, and such fields of hashes. Whoever knows that their deletion will be
//! told keeps them: a replica, the base of an append-only file, a reload. Replicas that go on where the snapshot was cut have
//! such keys, so their deletions are the first that the journal holds.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use journal::{History, ReplId, ReplOffset};
use keyspace::{AccessClock, DbIndex, Expiry, Space, UnixMillis};
use persistence::missing;
use rdb::decode::Options;
use rdb::{Acceptance, Content, Damage, Decoder, Event, Header, Refusal};
use value::Value;

use crate::run::Executor;
use crate::server::{LogLevel, Server};
use config::directives::snapshot::{RdbVersionCheck, UnsupportedData};
use persistence::staging::Staging;
use platform::replication_id;
use script::Library;

/// Empty keys that are named in the log; the others are only counted.
const EMPTY_TOLD: u64 = 10;

/// How a snapshot file is loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct How {
    /// Keys whose time has come are loaded: their deletion will be told.
    pub keep_expired: bool,
    /// Fields of hashes whose time has come are left out, and whoever follows this server is told.
    pub ends_fields: bool,
    /// It comes from our primary: whatever can be read is accepted, whatever version it names.
    pub from_primary: bool,
    /// What was here goes, as soon as the file's version is accepted.
    pub flush: bool,
    /// Keys are here already, and no key of the file may be one of them.
    pub no_duplicates: bool,
    /// Nothing is kept: it is only found out whether all of it can be read.
    pub tries: bool,
    /// It is a primary's start: replicas may go on from the position in the file, and are told what has expired since.
    pub goes_on: bool,
}

/// How far a load is, and what the last one found. Read by INFO.
#[derive(Debug, Default)]
pub struct Progress {
    /// When it began, in seconds.
    pub since: AtomicI64,
    /// Bytes to be loaded; 0 when nobody knows.
    pub total: AtomicU64,
    /// Bytes loaded.
    pub loaded: AtomicU64,
    /// What the file says of the memory that its data took.
    pub used_mem: AtomicU64,
    /// When the last snapshot file was created, in seconds.
    pub saved_at: AtomicI64,
    /// Keys that the last snapshot file held.
    pub last_keys: AtomicU64,
    /// Keys of the last snapshot file that were left out because their time had come.
    pub last_expired: AtomicU64,
}

impl Progress {
    /// A load of so many bytes begins.
    pub fn begin(&self, seconds: i64, total: u64) {
        self.since.store(seconds, Ordering::Relaxed);
        self.total.store(total, Ordering::Relaxed);
        self.loaded.store(0, Ordering::Relaxed);
        self.used_mem.store(0, Ordering::Relaxed);
    }

    /// So many bytes more were loaded.
    pub fn advance(&self, bytes: u64) {
        self.loaded.fetch_add(bytes, Ordering::Relaxed);
    }

    fn note(&self, told: &Told) {
        self.last_keys.store(told.keys, Ordering::Relaxed);
        self.last_expired.store(told.expired, Ordering::Relaxed);
    }
}

/// What a loaded file has told.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// Keys that were loaded.
    pub keys: u64,
    /// Keys that had expired and were left out.
    pub expired: u64,
    /// Keys of collections without elements, which old bugs wrote.
    pub empty: u64,
    /// `repl-id`, 40 hex digits.
    pub repl_id: Option<Vec<u8>>,
    /// `repl-offset`.
    pub repl_offset: Option<u64>,
    /// `repl-stream-db`.
    pub stream_db: Option<u16>,
    /// The file is the base of an AOF.
    pub aof_base: bool,
    /// `cluster-slot-states`: the slots that are on their way.
    pub open_slots: Option<Vec<u8>>,
    /// Libraries of functions that a primary has sent: they take the place of ours when its keys do.
    pub functions: Vec<Vec<u8>>,
    /// Keys, and notes of modules, that this server does not hold and was told to leave out.
    pub left_out: u64,
    /// Which program wrote it.
    pub writer: super::origin::Writer,
}

/// A snapshot file on its way into the keyspace.
pub struct Loader {
    decoder: Decoder,
    db: DbIndex,
    told: Told,
    how: How,
    /// The position in the file has become that of the journal.
    adopted: bool,
    lazy_expire: bool,
}

impl Loader {
    /// A loader of what our primary sends.
    pub fn of_primary(executor: &mut Executor<'_>) -> Self {
        Self::new(executor, How { keep_expired: true, from_primary: true, ..How::default() })
    }

    /// A loader that finds out whether what our primary sends can be read, and keeps nothing.
    pub fn that_tries(executor: &mut Executor<'_>) -> Self {
        Self::new(executor, How { keep_expired: true, from_primary: true, tries: true, ..How::default() })
    }

    /// A loader under the present configuration.
    pub fn new(executor: &mut Executor<'_>, how: How) -> Self {
        let control = executor.control();
        let options = Options {
            limits: control.env.limits,
            // What a primary sends is in its own version, and is refused only where it cannot be read.
            acceptance: match control.config.snapshot.rdb_version_check {
                _ if how.from_primary => Acceptance::Relaxed,
                RdbVersionCheck::Strict => Acceptance::Strict,
                RdbVersionCheck::Relaxed => Acceptance::Relaxed,
            },
            checksum: control.config.snapshot.rdbchecksum,
            skip: control.config.snapshot.rdb_unsupported_data == UnsupportedData::Skip,
        };
        Loader {
            decoder: Decoder::new(options),
            db: DbIndex(0),
            told: Told::default(),
            how,
            adopted: false,
            lazy_expire: control.env.lazy_expire,
        }
    }

    /// Says how long the file is.
    pub fn expect(&mut self, bytes: u64) {
        self.decoder.expect(bytes);
    }

    /// Takes the next bytes of the file. The lease has the world. The error says where the file is damaged, and how.
    pub fn feed(&mut self, executor: &mut Executor<'_>, chunk: &[u8]) -> Result<(), String> {
        self.decoder.feed(chunk);
        self.step(executor.server, &mut executor.lease.space(self.db))
    }

    /// Takes the next bytes of the file into a keyspace that is this executor's own.
    pub fn feed_staging(&mut self, server: &Server, staging: &mut Staging, chunk: &[u8]) -> Result<(), String> {
        self.decoder.feed(chunk);
        self.step(server, &mut staging.space(self.db, server.engine.now()))
    }

    /// The file has ended.
    pub fn finish_staging(mut self, server: &Server, staging: &mut Staging) -> Result<Told, String> {
        self.decoder.finish();
        self.step(server, &mut staging.space(self.db, server.engine.now()))?;
        Ok(self.told)
    }

    /// The file has ended.
    pub fn finish(mut self, executor: &mut Executor<'_>) -> Result<Told, String> {
        self.decoder.finish();
        self.step(executor.server, &mut executor.lease.space(self.db))?;
        self.go_on(executor.server);
        Ok(self.told)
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
    pub fn told(&self) -> &Told {
        &self.told
    }

    /// Keys that the file has told of so far.
    pub fn keys(&self) -> u64 {
        self.told.keys + self.told.expired
    }

    fn step(&mut self, server: &Server, space: &mut Space<'_>) -> Result<(), String> {
        let now = space.now;
        space.clock = server.engine.access_clock(now);
        let databases = space.databases();
        let mut ended: Option<(Vec<u8>, Vec<Vec<u8>>)> = None;
        loop {
            if let Some((key, fields)) = ended.take() {
                let words: Vec<&[u8]> =
                    [b"HDEL", &key[..]].into_iter().chain(fields.iter().map(Vec::as_slice)).collect();
                self.tell_expired(server, self.db, &words);
            }
            let event = match self.decoder.next() {
                Ok(Some(event)) => event,
                Ok(None) => return Ok(()),
                Err(e) => return Err(describe(&self.decoder.refusal(e))),
            };
            if let Event::Header(header) = &event {
                self.told.writer.note_format(header.version);
            }
            match event {
                Event::Aux { .. } | Event::Key(_) | Event::ModuleAux { .. } | Event::Eof(_) if self.how.tries => {}
                Event::Header(_) if self.how.flush => {
                    (0..databases as u16).for_each(|db| {
                        space.flush(DbIndex(db));
                    });
                    server.host.free_dbs(std::mem::take(&mut space.detached));
                    server.functions.flush();
                }
                Event::SelectDb(db) => {
                    if db >= databases as u64 {
                        let what = log_text::snapshot::databases(databases);
                        return Err(log_text::snapshot::damaged(self.decoder.offset(), &what));
                    }
                    self.db = DbIndex(db as u16);
                    space.select(self.db);
                }
                Event::Aux { name, value } => note(server, &mut self.told, name, value),
                Event::Key(mut record) => {
                    if !self.how.keep_expired && record.expire.is_some_and(|at| at < now.0) {
                        self.told.expired += 1;
                        if self.how.goes_on {
                            let verb: &[u8] = if self.lazy_expire { b"UNLINK" } else { b"DEL" };
                            let (db, key) = (self.db, record.key.to_vec());
                            self.tell_expired(server, db, &[verb, &key]);
                        }
                        continue;
                    }
                    if self.how.ends_fields
                        && let Content::Value(Value::Hash(hash)) = &mut record.content
                    {
                        let mut fields = Vec::new();
                        hash.remove_expired(now.0, usize::MAX, |view| fields.push(view.field.to_vec()));
                        let none_left = hash.is_empty();
                        if !fields.is_empty() {
                            ended = Some((record.key.to_vec(), fields));
                        }
                        if none_left {
                            self.told.expired += 1;
                            continue;
                        }
                    }
                    let key = space.key(record.key);
                    if self.how.no_duplicates && space.peek(&key).is_some() {
                        let what = log_text::snapshot::duplicate(&record.key.escape_ascii().to_string());
                        return Err(log_text::snapshot::damaged(self.decoder.offset(), &what));
                    }
                    if let Content::Skipped(_) = record.content {
                        let name = record.key.escape_ascii().to_string();
                        self.told.leave_out(server, &log_text::snapshot::skipped_key(&name, record.kind.name()));
                        continue;
                    }
                    let expiry = record.expire.map_or(Expiry::None, |at| Expiry::At(UnixMillis(at)));
                    match record.content {
                        Content::Int(n) => space.set_int(&key, n, expiry),
                        Content::Bytes(bytes) => space.set_string(&key, bytes, expiry),
                        Content::Value(value) => space.insert_value(&key, value, expiry),
                        Content::Empty | Content::Skipped(_) => {
                            self.told.empty += 1;
                            if self.told.empty <= EMPTY_TOLD {
                                let name = record.key.escape_ascii().to_string();
                                server.host.log(LogLevel::Notice, &log_text::snapshot::empty_key(&name));
                            }
                            continue;
                        }
                    }
                    if let Some(word) = accessed(&space.clock, record.idle, record.freq) {
                        space.set_access(&key, word);
                    }
                    self.told.keys += 1;
                }
                Event::Function(code) if self.how.from_primary => {
                    Library::name_in(code)
                        .map_err(|e| log_text::snapshot::function(&String::from_utf8_lossy(e.text())))?;
                    self.told.functions.push(code.to_vec());
                }
                Event::Function(code) => {
                    // Who merges a file into what is here replaces what both have.
                    let loaded = server.functions.adopt(server, code, !self.how.no_duplicates);
                    loaded.map_err(|e| log_text::snapshot::function(&String::from_utf8_lossy(e.text())))?;
                }
                Event::ModuleAux { is_empty: true, .. } => {}
                Event::ModuleAux { module, .. } => {
                    self.told.leave_out(server, &log_text::snapshot::skipped_notes(&module));
                }
                Event::Header(_) | Event::Resize { .. } | Event::SlotInfo { .. } | Event::SlotImport { .. } => {}
                Event::Eof(_) => self.told.sum_up(server),
            }
        }
    }
}

impl Told {
    /// Something is left out: the first ones are named.
    fn leave_out(&mut self, server: &Server, what: &str) {
        self.left_out += 1;
        if self.left_out <= EMPTY_TOLD {
            server.host.log(LogLevel::Warning, what);
        }
    }

    /// The file has been read.
    fn sum_up(&self, server: &Server) {
        server.persistence.loading.note(self);
        server.host.log(LogLevel::Notice, &log_text::snapshot::loaded(self.keys, self.expired, self.empty));
        if self.left_out > 0 {
            server.host.log(LogLevel::Warning, &log_text::snapshot::left_out(self.left_out));
        }
    }
}

impl Loader {
    /// The position that the file names, before its first key, becomes that of the journal, if replicas may go on from there.
    /// A restarted primary has a new id, and the one it finds becomes the second. A replica keeps it, for a later promotion.
    fn go_on(&mut self, server: &Server) {
        if !self.how.goes_on || std::mem::replace(&mut self.adopted, true) {
            return;
        }
        let (Some(id), Some(offset)) = (&self.told.repl_id, self.told.repl_offset) else { return };
        let Some(id) = ReplId::parse(id) else { return };
        let mut history = History::new(id);
        if !server.control.load().is_replica() {
            history.shift(replication_id(&*server.host), ReplOffset(offset));
        }
        server.journal.restart(history, ReplOffset(offset), self.told.stream_db.map(journal::DbIndex));
    }

    fn tell_expired(&mut self, server: &Server, db: DbIndex, command: &[&[u8]]) {
        self.go_on(server);
        if server.journal.is_awake() {
            let mut unit = journal::Unit::new();
            unit.command(db, journal::Kind::Command, command, None);
            server.journal.append(&unit);
        }
    }
}

/// The access word of a key of which the file tells how it was used, if the policy goes by that.
fn accessed(clock: &AccessClock, idle: Option<u64>, freq: Option<u8>) -> Option<u32> {
    match clock.lfu {
        true => freq.map(|count| clock.counted(count)),
        false => idle.map(|seconds| clock.idle_since(seconds)),
    }
}

/// Everything that is in the keyspace goes. The lease has the world.
pub(crate) fn flush(executor: &mut Executor<'_>) {
    let control = executor.control();
    let databases = control.env.databases;
    executor.server.persistence.aof.diverge();
    let mut space = executor.lease.space(DbIndex(0));
    for db in 0..databases {
        space.flush(DbIndex(db));
    }
    let gone = std::mem::take(&mut space.detached);
    drop(space);
    crate::clients::tracking::tell_all(executor.server, executor.counters, 0);
    match control.config.replication.replica_lazy_flush {
        true => executor.server.host.free_dbs(gone),
        false => drop(gone),
    }
}

/// What is wrong with a file, in the words that people search for, with the key and what helps.
fn describe(refusal: &Refusal) -> String {
    let rdb::Error { offset, damage } = &refusal.error;
    let version = refusal.version.map_or(0, |version| version.0);
    let what = match damage {
        Damage::Version(version) => log_text::snapshot::unknown_version(u32::from(*version)),
        Damage::Type(byte) => log_text::snapshot::unknown_type(*byte),
        Damage::Foreign(byte) => log_text::snapshot::foreign_type(*byte, version),
        Damage::Checksum { .. } => {
            log_text::snapshot::damaged(*offset, &log_text::snapshot::wrong_checksum(&damage.to_string()))
        }
        other => log_text::snapshot::damaged(*offset, &other.to_string()),
    };
    let key = refusal.key.as_ref().map(|key| key.escape_ascii().to_string());
    log_text::snapshot::refused(&what, key.as_deref(), &refusal.remedy().to_string())
}

/// What the file tells of itself.
fn note(server: &Server, told: &mut Told, name: &[u8], value: &[u8]) {
    let number = std::str::from_utf8(value).ok().and_then(|text| text.parse::<u64>().ok());
    let tell = |line: &str| server.host.log(LogLevel::Notice, line);
    told.writer.note_field(name, value);
    match name {
        b"redis-ver" => tell(&log_text::snapshot::produced_by("Redis", &String::from_utf8_lossy(value))),
        b"valkey-ver" => tell(&log_text::snapshot::produced_by("Valkey", &String::from_utf8_lossy(value))),
        b"ctime" => {
            let saved_at = number.and_then(|seconds| i64::try_from(seconds).ok());
            server.persistence.loading.saved_at.store(saved_at.unwrap_or(0), Ordering::Relaxed);
            let now = server.engine.now().0 / 1000;
            tell(&log_text::snapshot::age(now.saturating_sub_unsigned(number.unwrap_or(0)).max(0)));
        }
        b"repl-id" => told.repl_id = Some(value.to_vec()),
        b"repl-offset" => told.repl_offset = number,
        b"repl-stream-db" => told.stream_db = number.map(|n| n as u16),
        b"used-mem" => {
            let bytes = number.unwrap_or(0);
            server.persistence.loading.used_mem.store(bytes, Ordering::Relaxed);
            tell(&log_text::snapshot::memory_then(bytes));
        }
        b"cluster-slot-states" => told.open_slots = Some(value.to_vec()),
        missing::COUNT => server.host.log(LogLevel::Warning, &log_text::snapshot::lacks(number.unwrap_or(0))),
        missing::NAME => {
            server.host.log(LogLevel::Warning, &log_text::snapshot::lacks_key(&value.escape_ascii().to_string()))
        }
        b"aof-base" => {
            told.aof_base = number == Some(1);
            if told.aof_base {
                tell(log_text::snapshot::IS_BASE);
            }
        }
        _ => {}
    }
}
