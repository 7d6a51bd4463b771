//! What the server finds when it starts: an append-only file, a snapshot file, or nothing.
//!
//! ```text
//!   appendonly yes:  manifest ─► base, increments        (a tail that a crash has cut off is cut away)
//!                    no manifest, but a dump.rdb ─► it is loaded and becomes the first base; the peers would lose it
//!   appendonly no:   dump.rdb
//! ```
//!
//! Clients are let in before: until everything is there, `Control::loading` is set, and they are told so.

use std::path::{Path, PathBuf};

use ::aof::{Manifest, Names};
use config::Config;
use engine::background::Sleeper;
use persistence::aof::resume::{self, Found};
use persistence::aof::{read_manifest, write_manifest};
use rdb::Version;
use rdb::encode::{Checksum, Form};

use super::load::{Failure, Reader};
use crate::control::Guard;
use crate::persistence::loading::{How, Told};
use crate::run::{Executor, OwnTask};
use crate::server::Server;
use platform::disk::{self, DiskError};
use platform::{Platform, replication_id};

/// Loads what the working directory holds, begins to write the append-only file if there is to be one, and lets the
/// clients at the data. The error is for the log; the server must not go on with less than its data. `executor` is this
/// thread's alone.
pub fn recover(server: &Server, executor: usize) -> Result<(), Failure> {
    let sleeper = Sleeper::new();
    let mut executor = Executor::with_wake(server, executor, sleeper.clone());
    let attempt = executor.new_attempt(OwnTask::Load);
    let platform = &server.persistence.platform;
    let mut reader = Reader::in_turns(&mut executor, sleeper, attempt);
    let config = reader.executor.control().config.clone();
    let began = platform.micros();
    match config.aof.appendonly {
        true => recover_log(&mut reader, &config, began)?,
        false => {
            let dump = disk::path(&config.snapshot.dbfilename);
            if recover_snapshot(&mut reader, dump, true)?.is_some() {
                platform.notice(log_text::snapshot::loaded_in((platform.micros() - began) as f64 / 1e6));
            }
        }
    }
    let now = server.engine.now();
    let waits = server.recall_sentinels(&reader.executor.control());
    reader.executor.publish_control(|control| {
        (control.loading, control.recovering) = (false, false);
        control.start_guard(now, waits);
    });
    match reader.executor.control().guard {
        Some(Guard::Refuses(_)) => platform.notice(log_text::start::guarded(config.replication.sentinel_guard_ms)),
        Some(Guard::Waits | Guard::Stale) => platform.notice(log_text::start::WAITS_FOR_SENTINELS),
        None => {}
    }
    reader.executor.lease.release();
    Ok(())
}

/// `goes_on`: replicas may go on from the position that the file names.
fn recover_snapshot(reader: &mut Reader<'_, '_>, dump: &Path, goes_on: bool) -> Result<Option<Told>, Failure> {
    let platform = reader.platform;
    let size = platform.disk.len(dump).unwrap_or(0);
    let server = reader.executor.server;
    server.persistence.loading.begin(platform.clock.unix_millis() / 1000, size);
    // A replica is sent a DEL for what expires. The base of an AOF is loaded again later, and needs that DEL as well.
    let keep_expired = reader.executor.control().is_replica() || !goes_on;
    match reader.snapshot(dump, How { keep_expired, ends_fields: !keep_expired, goes_on, ..How::default() }) {
        Err(Failure::Fatal(reason)) => {
            if reason.starts_with(log_text::snapshot::DAMAGED) {
                platform.warning(log_text::snapshot::TERMINATING);
            }
            let config = &reader.executor.control().config;
            let path = disk::path(&config.general.dir).join(dump);
            Err(Failure::Fatal(log_text::snapshot::fatal(&path.display().to_string(), &reason)))
        }
        other => other,
    }
}

fn recover_log(reader: &mut Reader<'_, '_>, config: &Config, began: u64) -> Result<(), Failure> {
    let platform = reader.platform;
    let dir = PathBuf::from(disk::path(&config.aof.appenddirname));
    let names = Names::new(&config.aof.appendfilename);
    let old = disk::path(&config.aof.appendfilename);
    let manifest = match read_manifest(platform, &dir, &names)? {
        Some(manifest) => {
            // An upgrade that a crash has interrupted between its two steps.
            let adopted = dir.join(disk::path(names.stem()));
            let unmoved =
                manifest.base().is_some_and(|base| base.name == names.stem()) && platform.disk.len(&adopted).is_none();
            if unmoved && manifest.increments().is_empty() && platform.disk.len(old).is_some() {
                read_old(reader, old, config)?;
                adopt_file(platform, old, &adopted)?;
            } else if reader.log(&dir, &manifest, config)? {
                platform.notice(log_text::aof::loaded_in((platform.micros() - began) as f64 / 1e6));
            }
            manifest
        }
        None => first_base(reader, &dir, &names, config)?,
    };
    let size = config.replication.repl_backlog_size;
    let found = resume::find(&*platform.disk, (&dir, &names, &manifest), size, &mut || reader.pause(0, 0))?;
    continue_log(reader, manifest, found, config)
}

/// Starts the journal where the loaded files end, and goes on writing them.
fn continue_log(reader: &mut Reader<'_, '_>, manifest: Manifest, found: Found, config: &Config) -> Result<(), Failure> {
    let (server, platform) = (reader.executor.server, reader.platform);
    let Found { digest, has_file, recovered } = found;
    let new_id = replication_id(&*server.host);
    // A cluster node may have been sent to another shard during the load.
    let is_usable = !reader.is_incomplete && !server.replication.with(|state| state.is_hollow());
    match recovered.filter(|_| is_usable) {
        Some(recovered) => {
            let (id, offset) = recovered.position();
            platform.notice(log_text::aof::position_recovered(&id.to_string(), offset.0, recovered.surplus()));
            let is_replica = reader.executor.control().is_replica();
            if is_replica && recovered.surplus() > 0 {
                server.watched.with(|monitored| monitored.loaded_unverified());
            }
            recovered.install(&server.journal, is_replica, new_id);
        }
        None => {
            if has_file {
                platform.notice(log_text::aof::POSITION_UNUSABLE);
            }
            server.journal.wake(new_id);
        }
    }
    Ok(server.persistence.aof.resume(config, manifest, digest, has_file)?)
}

/// No append-only file yet: its first base is the file of a version before 7, the snapshot file, or an empty one.
fn first_base(reader: &mut Reader<'_, '_>, dir: &Path, names: &Names, config: &Config) -> Result<Manifest, Failure> {
    let platform = reader.platform;
    let made = |e: DiskError| log_text::aof::cannot_make(&dir.display().to_string(), &e.text);
    let mut manifest = Manifest::default();
    let old = disk::path(&config.aof.appendfilename);
    if platform.disk.len(old).is_some() {
        // A file of before Redis 7: it becomes the base as it is, once it has been read to its end. Whoever goes back to his
        // former server before that finds it where it was.
        read_old(reader, old, config)?;
        platform.disk.make_folder(dir).map_err(made)?;
        let target = dir.join(disk::path(&manifest.adopt_base(names.stem()).name));
        write_manifest(&*platform.disk, dir, names, &manifest)?;
        adopt_file(platform, old, &target)?;
        return Ok(manifest);
    }
    let dump = disk::path(&config.snapshot.dbfilename);
    let target = dir.join(disk::path(&manifest.add_base(names, config.aof.aof_use_rdb_preamble).name));
    let told = recover_snapshot(reader, dump, false)?;
    platform.disk.make_folder(dir).map_err(made)?;
    match told {
        Some(told) => {
            // The file is a snapshot, whatever a new base would be.
            manifest = Manifest::default();
            let target = dir.join(disk::path(&manifest.add_base(names, true).name));
            platform.warning(log_text::aof::base_of_snapshot(told.keys, &dump.display().to_string()));
            platform.disk.copy(dump, &target)?;
        }
        None => {
            let bytes = if config.aof.aof_use_rdb_preamble { empty_snapshot(config) } else { Vec::new() };
            platform.disk.replace(&target, &bytes)?;
            let name = target.file_name().unwrap_or_default().to_string_lossy();
            platform.notice(log_text::aof::creating_base(&name, "on server start"));
        }
    }
    platform.disk.sync_folder(dir)?;
    Ok(manifest)
}

/// Loads a file of before Redis 7 where it is.
fn read_old(reader: &mut Reader<'_, '_>, old: &Path, config: &Config) -> Result<(), Failure> {
    let (server, platform) = (reader.executor.server, reader.platform);
    server.persistence.loading.begin(platform.clock.unix_millis() / 1000, platform.disk.len(old).unwrap_or(0));
    let began = platform.micros();
    reader.log_file(old, config, true)?;
    platform.notice(log_text::aof::loaded_in((platform.micros() - began) as f64 / 1e6));
    Ok(())
}

/// Moves a file of before Redis 7 to where its manifest names it.
fn adopt_file(platform: &Platform, old: &Path, target: &Path) -> Result<(), String> {
    platform.disk.rename(old, target)?;
    let dir = target.parent().unwrap_or(Path::new("."));
    platform.disk.sync_folder(dir)?;
    platform.notice(log_text::aof::upgraded(&old.display().to_string(), &dir.display().to_string()));
    Ok(())
}

fn empty_snapshot(config: &Config) -> Vec<u8> {
    let form = Form { version: Version::COMMON, compress: false };
    let mut bytes = Vec::new();
    form.header(&mut bytes);
    form.aux_int(&mut bytes, b"aof-base", 1);
    Form::eof(&mut bytes);
    let mut sum = Checksum::new(config.snapshot.rdbchecksum);
    sum.update(&bytes);
    bytes.extend_from_slice(&sum.finish());
    bytes
}
