//! What the server finds when it starts: an append-only file, a snapshot file, or nothing.
//!
//! ```text
//!   the AOF:    manifest ─► base, increments        (a tail that a crash has cut off is cut away)
//!   dump.rdb:   with appendonly yes it becomes the first base; Redis would ignore it
//! ```
//!
//! `choice.rs` decides between the two.

use std::path::{Path, PathBuf};

use ::aof::lineage::Lineage;
use ::aof::{Manifest, Names};
use config::Config;
use journal::{ReplId, ReplOffset};
use platform::disk::{self, DiskError};
use platform::{Platform, replication_id};
use rdb::Version;
use rdb::encode::{Checksum, Form};

use super::choice::Candidates;
use super::dump::{recover_dump, recover_snapshot};
use super::{LoadError, Reader, Recovery};
use crate::aof::resume::{self, Found};
use crate::aof::verify::Verifier;
use crate::aof::{AofError, BEGAN_EMPTY, read_manifest, write_manifest};

impl Reader<'_> {
    /// Loads what the working directory holds, and opens the AOF if there is to be one. After an error the server must exit.
    pub fn recover(&mut self) -> Result<Recovery, LoadError> {
        let (config, began) = (self.server.config(), self.platform.micros());
        self.piece = self.piece.min(config.snapshot.loading_process_events_interval_bytes as usize);
        let found = Candidates::find(&*self.platform.disk, &config);
        let (loads_aof, aof) = (found.prefers_aof(&config)?, found.aof.map(|it| it.lineage));
        let loaded = aof.filter(|_| loads_aof).or(found.snapshot).filter(|_| loads_aof || !found.snapshot_forks());
        let id = loaded.map_or_else(|| self.platform.host.entropy(), |it| it.id);
        // New snapshots must also be later than an AOF that is not loaded.
        let generation = loaded.into_iter().chain(aof).map(|it| it.generation).max().unwrap_or(0);
        let earlier = aof.map(|aof| Lineage { generation: 0, ..aof });
        let unchanged = (found.has_aof && !loads_aof && !config.aof.appendonly).then_some(found.snapshot.or(earlier));
        self.persistence.aof.inherit_lineage(Lineage { id, generation, is_aof_on: false }, unchanged);
        match config.aof.appendonly {
            false if !loads_aof => return recover_dump(self, &config, began),
            false => self.platform.warning(log_text::aof::LATER_THAN_SNAPSHOT),
            true => {}
        }
        recover_log(self, &config, began, loads_aof)
    }

    /// The same for an AOF whose data are in memory already.
    pub fn reopen_aof(&mut self) -> Result<Recovery, LoadError> {
        let (config, platform) = (self.server.config(), self.platform);
        let (dir, names) = (disk::path(&config.aof.appenddirname), Names::new(&config.aof.appendfilename));
        let manifest = read_manifest(platform, dir, &names)?;
        self.found_aof = manifest.is_some();
        let (manifest, size) = (manifest.unwrap_or_default(), config.replication.repl_backlog_size);
        let found = resume::find(&*platform.disk, (dir, &names, &manifest), size, &mut || self.importer.pause(0))?;
        continue_log(self, manifest, found, &config)
    }

    /// Whether [`Reader::recover`] has loaded an existing AOF and left nothing out.
    pub fn found_whole_aof(&self) -> bool {
        self.found_aof && !self.is_incomplete
    }

    /// See [`Found::is_altered`].
    pub fn found_altered_aof(&self) -> bool {
        self.is_altered
    }

    /// Where the AOF that it has loaded ends, if that was cut: see [`Found::cut`].
    pub fn found_cut(&self) -> Option<(ReplId, ReplOffset)> {
        self.cut
    }
}

fn recover_log(reader: &mut Reader<'_>, config: &Config, began: u64, loads_aof: bool) -> Result<Recovery, LoadError> {
    let platform = reader.platform;
    let dir = PathBuf::from(disk::path(&config.aof.appenddirname));
    let names = Names::new(&config.aof.appendfilename);
    let old = disk::path(&config.aof.appendfilename);
    let manifest = match read_manifest(platform, &dir, &names)? {
        Some(former) if !loads_aof => replace_aof(reader, &dir, &names, former, config)?,
        Some(manifest) => {
            reader.found_aof = config.aof.appendonly;
            // An upgrade that a crash has interrupted between its two steps.
            let adopted = dir.join(disk::path(names.stem()));
            let unmoved =
                manifest.base().is_some_and(|base| base.name == names.stem()) && platform.disk.len(&adopted).is_none();
            if unmoved && manifest.increments().is_empty() && platform.disk.len(old).is_some() {
                read_old(reader, old, config)?;
                adopt_file(platform, old, &adopted)?;
            } else {
                // The load reports an unreadable base in better words.
                reader.verifier = Verifier::new(&*platform.disk, (&dir, &names, &manifest)).ok();
                if reader.log(&dir, &manifest, config)? {
                    platform.notice(log_text::aof::loaded_in((platform.micros() - began) as f64 / 1e6));
                }
            }
            manifest
        }
        None => first_base(reader, &dir, &names, config)?,
    };
    let size = config.replication.repl_backlog_size;
    let mut verifier =
        reader.verifier.take().map_or_else(|| Verifier::new(&*platform.disk, (&dir, &names, &manifest)), Ok)?;
    if config.has_group_guarantees() && !config.aof.aof_disable_auto_gc {
        verifier.include_history(&names, &manifest);
    }
    let found = resume::conclude(verifier, size, &mut || reader.importer.pause(0))?;
    continue_log(reader, manifest, found, config)
}

/// Starts the journal where the loaded files end, and goes on writing them.
fn continue_log(
    reader: &mut Reader<'_>,
    manifest: Manifest,
    found: Found,
    config: &Config,
) -> Result<Recovery, LoadError> {
    let (journal, platform) = (&reader.persistence.journal, reader.platform);
    let Found { mut files, has_file, is_copied, is_altered, recovered, cut } = found;
    reader.is_altered = is_altered;
    let is_as_written = !reader.is_incomplete && !reader.importer.was_flushed();
    reader.cut = cut.filter(|_| is_as_written);
    let new_id = replication_id(&*platform.host);
    let mut recovery = Recovery::Clean;
    match recovered.filter(|_| is_as_written) {
        Some(recovered) => {
            let (id, offset) = recovered.position();
            platform.log_step(log_text::aof::position_recovered(&id.to_string(), offset.0, recovered.surplus()));
            let is_replica = reader.server.is_replica();
            if is_replica && recovered.surplus() > 0 {
                recovery = Recovery::Unverified;
            }
            reader.persistence.loading.update(|figures| figures.data_offset = recovered.data_offset);
            recovered.install(journal, is_replica, new_id);
        }
        None => {
            if is_altered && !has_file {
                platform.warning(log_text::aof::ALTERED);
            }
            if has_file && !is_copied {
                platform.notice(log_text::aof::POSITION_UNUSABLE);
                if !reader.server.is_replica() {
                    recovery = Recovery::Altered;
                }
            }
            files.forget_position();
            journal.wake(new_id);
        }
    }
    if config.aof.appendonly {
        reader.persistence.aof.resume(config, manifest, files, has_file)?;
    } else if !config.snapshot.save.is_empty() {
        reader.persistence.schedule_save();
    }
    Ok(recovery)
}

/// Makes a later snapshot the base. The former files stay, and are in force until the new manifest is written.
fn replace_aof(
    reader: &mut Reader<'_>,
    dir: &Path,
    names: &Names,
    mut manifest: Manifest,
    config: &Config,
) -> Result<Manifest, LoadError> {
    let (platform, dump) = (reader.platform, disk::path(&config.snapshot.dbfilename));
    let former = dir.join(disk::path(&names.manifest())).with_added_extension("superseded");
    platform.warning(log_text::aof::superseded(&dump.to_string_lossy(), &former.to_string_lossy()));
    recover_snapshot(reader, dump, false)?.ok_or_else(|| LoadError::OpenSnapshot(dump.into(), None))?;
    platform.disk.replace(&former, &manifest.to_bytes())?;
    let replaced = manifest.files().last().map(|file| dir.join(disk::path(&file.name)));
    let base = dir.join(disk::path(&manifest.add_base(names, true).name));
    platform.disk.copy(dump, &base)?;
    if let Some(replaced) = replaced {
        platform.disk.share_like(&base, &replaced);
    }
    manifest.retire_increments_before(u64::MAX);
    manifest.take_history_except(|_| false);
    platform.disk.remove(&dir.join(disk::path(&names.position())));
    platform.disk.sync_folder(dir)?;
    Ok(manifest)
}

/// No append-only file yet: its first base is the file of a version before 7, the snapshot file, or an empty one.
fn first_base(reader: &mut Reader<'_>, dir: &Path, names: &Names, config: &Config) -> Result<Manifest, LoadError> {
    let platform = reader.platform;
    let made = |e: DiskError| AofError::CreateDirectory(dir.into(), e);
    let mut manifest = Manifest::default();
    let old = disk::path(&config.aof.appendfilename);
    if platform.disk.len(old).is_some() {
        // A file of before Redis 7: it becomes the base as it is, once it has been read to its end. Until then it stays where
        // the former server would look for it.
        read_old(reader, old, config)?;
        platform.disk.make_folder(dir).map_err(made)?;
        let target = dir.join(disk::path(&manifest.adopt_base(names.stem()).name));
        write_manifest(&*platform.disk, dir, names, &manifest)?;
        adopt_file(platform, old, &target)?;
        return Ok(manifest);
    }
    let dump = disk::path(&config.snapshot.dbfilename);
    let target = dir.join(disk::path(&manifest.add_base(names, config.aof.aof_use_rdb_preamble).name));
    let summary = recover_snapshot(reader, dump, false)?;
    platform.disk.make_folder(dir).map_err(made)?;
    match summary {
        Some(summary) => {
            // The file is a snapshot, whatever a new base would be.
            manifest = Manifest::default();
            let target = dir.join(disk::path(&manifest.add_base(names, true).name));
            platform.warning(log_text::aof::base_of_snapshot(summary.keys, &dump.display().to_string()));
            platform.disk.copy(dump, &target)?;
        }
        None => {
            let bytes = if config.aof.aof_use_rdb_preamble { empty_snapshot(config) } else { Vec::new() };
            platform.disk.replace(&target, &bytes)?;
            reader.persistence.aof.note_began_empty();
            let name = target.file_name().unwrap_or_default().to_string_lossy();
            platform.log_step(log_text::aof::creating_base(&name, "on server start"));
        }
    }
    platform.disk.sync_folder(dir)?;
    Ok(manifest)
}

/// Loads a file of before Redis 7 where it is.
fn read_old(reader: &mut Reader<'_>, old: &Path, config: &Config) -> Result<(), LoadError> {
    let platform = reader.platform;
    reader.persistence.loading.begin(platform.clock.unix_millis() / 1000, platform.disk.len(old).unwrap_or(0));
    let began = platform.micros();
    reader.log_file(old, config, None, true)?;
    platform.notice(log_text::aof::loaded_in((platform.micros() - began) as f64 / 1e6));
    Ok(())
}

/// Moves a file of before Redis 7 to where its manifest names it.
fn adopt_file(platform: &Platform, old: &Path, target: &Path) -> Result<(), DiskError> {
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
    form.aux_int(&mut bytes, BEGAN_EMPTY.as_bytes(), 1);
    form.aux_int(&mut bytes, b"aof-base", 1);
    Form::eof(&mut bytes);
    let mut sum = Checksum::new(config.snapshot.rdbchecksum);
    sum.update(&bytes);
    bytes.extend_from_slice(&sum.finish());
    bytes
}
