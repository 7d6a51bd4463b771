//! Reads the snapshot file and the files of the AOF, piece by piece, and gives their keys and commands to an [`Importer`].

use std::path::{Path, PathBuf};

use ::aof::{Manifest, Names, Role, Tail, begins_with_snapshot};
use config::Config;
use config::directives::aof::AppendFsync;
use config::directives::replication::PropagationErrorBehavior;
use journal::{ReplId, ReplOffset};
use platform::Platform;
use platform::disk::{self, DiskError};

use super::pieces::Pieces;
use super::{
    Batches, Context, Importer, LoadError, Loader, Logged, Options, Refused, Scanned, SnapshotError, Summary, tail,
};
use crate::Persistence;
use crate::aof::verify::Verifier;
use crate::aof::{outlasts_failures, read_manifest, resume};

/// The most bytes that are read at a time.
const READ: usize = 1 << 20;

/// Loads files into the live keyspace.
pub struct Reader<'a> {
    pub(super) server: &'a dyn Context,
    pub(super) importer: &'a mut dyn Importer,
    pub(super) persistence: &'a Persistence,
    pub(super) platform: &'a Platform,
    pub(super) piece: usize,
    /// A command has failed, or a key was left out: the data are not those that the files' writer had.
    pub(super) is_incomplete: bool,
    /// Startup has found an AOF manifest, and has cut no damage off its files.
    pub(super) found_aof: bool,
    /// Called before a tail that may be damage is cut off a member's AOF. If it returns false, the load fails instead.
    pub record_doubt: &'a dyn Fn() -> bool,
    /// Runs ahead of the load at startup.
    pub(super) verifier: Option<Verifier<'a>>,
    pub(super) is_altered: bool,
    pub(super) cut: Option<(ReplId, ReplOffset)>,
}

impl<'a> Reader<'a> {
    /// A reader for this server.
    pub fn new(server: &'a dyn Context, importer: &'a mut dyn Importer) -> Self {
        let persistence = server.persistence();
        Reader {
            server,
            importer,
            persistence,
            platform: &persistence.platform,
            piece: READ,
            is_incomplete: false,
            found_aof: false,
            record_doubt: &|| true,
            verifier: None,
            is_altered: false,
            cut: None,
        }
    }

    /// Loads the snapshot file of a running server.
    pub fn reload_snapshot(&mut self, options: Options) -> Result<(), LoadError> {
        let config = self.server.config();
        let path = disk::path(&config.snapshot.dbfilename);
        self.snapshot(path, options)?.map(drop).ok_or_else(|| LoadError::OpenSnapshot(path.into(), None))
    }

    /// Loads the AOF of a running server into an empty keyspace.
    pub fn reload_aof(&mut self) -> Result<(), LoadError> {
        let (config, aof) = (self.server.config(), &self.persistence.aof);
        aof.with_files_pinned(|| {
            // It may still be in a former `dir`.
            let dir = aof.folder().unwrap_or_else(|| PathBuf::from(disk::path(&config.aof.appenddirname)));
            let manifest = read_manifest(self.platform, &dir, &Names::new(&config.aof.appendfilename))?;
            self.log(&dir, &manifest.unwrap_or_default(), &config).map(drop)
        })
    }

    /// A piece of this many bytes, with this many keys or commands, was loaded.
    fn pause(&mut self, bytes: usize, keys: u64) -> Result<(), LoadError> {
        self.persistence.loading.advance(bytes as u64);
        self.importer.pause(keys)
    }

    /// Loads the next bytes of a snapshot, with the writes that are inlined in them.
    fn feed(&mut self, loader: &mut Loader, mut bytes: &[u8]) -> Result<(), SnapshotError> {
        loop {
            loader.feed(self.server, &mut self.importer.space(), std::mem::take(&mut bytes))?;
            if !loader.run_inlined(self.server, |args| self.importer.execute(args))? {
                return Ok(());
            }
        }
    }

    /// Loads one snapshot file; `None` when there is none.
    pub(super) fn snapshot(&mut self, path: &Path, options: Options) -> Result<Option<Summary>, LoadError> {
        let opened = self.platform.disk.open(path);
        let opened = opened.map_err(|e| LoadError::OpenSnapshot(path.into(), Some(e)))?;
        let Some(mut file) = opened else { return Ok(None) };
        let mut loader = Loader::new(self.server, options);
        loader.expect(self.platform.disk.len(path).unwrap_or(0));
        let mut buffer = vec![0; self.piece];
        let mut keys = 0;
        loop {
            let n = file.read(&mut buffer)?;
            if n == 0 {
                break;
            }
            match self.feed(&mut loader, &buffer[..n]) {
                // No command has run yet, so the second pass only replaces the keys of the first.
                Err(SnapshotError::Inlined) if !options.keep_expired => {
                    self.persistence.loading.update(|figures| figures.loaded = 0);
                    return self.snapshot(path, Options { keep_expired: true, expire_fields: false, ..options });
                }
                fed => fed.map_err(|error| self.verified(path, error))?,
            }
            self.pause(n, loader.keys() - std::mem::replace(&mut keys, loader.keys()))?;
        }
        let finished = loader.finish(self.server, &mut self.importer.space());
        let summary = finished.map_err(|error| self.verified(path, error))?;
        self.importer.inherit(summary.writer);
        if !options.is_trial {
            self.importer.open_slot_imports(&summary.slot_imports);
            self.importer.restore_catalog(&summary.catalog);
            self.importer.restore_site(summary.site_state.as_deref());
        }
        Ok(Some(summary))
    }

    /// Loads the files that a manifest names, in order. Answers whether there was anything.
    pub(super) fn log(&mut self, dir: &Path, manifest: &Manifest, config: &Config) -> Result<bool, LoadError> {
        let files: Vec<_> = manifest.base().into_iter().chain(manifest.increments()).collect();
        let mut total = 0;
        for file in &files {
            let path = dir.join(disk::path(&file.name));
            total += self.platform.disk.len(&path).unwrap_or(0);
        }
        self.persistence.loading.begin(self.platform.clock.unix_millis() / 1000, total);
        for (index, file) in files.iter().enumerate() {
            let began = self.platform.micros();
            let is_base = file.role == Role::Base;
            let is_last = index + 1 == files.len();
            let increment = index.checked_sub(usize::from(manifest.base().is_some()));
            self.log_file(&dir.join(disk::path(&file.name)), config, increment, is_last)?;
            let name = String::from_utf8_lossy(&file.name);
            let seconds = (self.platform.micros() - began) as f64 / 1e6;
            self.platform.log_step(match is_base {
                true => log_text::aof::base_loaded(&name, seconds),
                false => log_text::aof::increment_loaded(&name, seconds),
            });
        }
        Ok(total > 0)
    }

    /// Loads one file of an append-only log: a snapshot, commands, or both. The last file is truncated to where its
    /// last complete operation ends, if the configuration allows it. `increment` is its number among the increments.
    pub(super) fn log_file(
        &mut self,
        path: &Path,
        config: &Config,
        increment: Option<usize>,
        is_last: bool,
    ) -> Result<(), LoadError> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let fail = |e: DiskError| LoadError::OpenAof { name: name.clone(), error: Some(e) };
        let Some(mut file) = self.platform.disk.open(path).map_err(fail)? else {
            return Err(LoadError::OpenAof { name, error: None });
        };
        let mut buffer = vec![0; self.piece];
        let mut n = file.read(&mut buffer).map_err(fail)?;
        // Even the snapshot of an empty data set has a header.
        if n == 0 && name.ends_with(".base.rdb") {
            return Err(LoadError::Base { name, error: None });
        }
        let mut log = Batches::new(0);
        let mut rest: Option<Vec<u8>> = None;
        if begins_with_snapshot(&buffer[..n]) {
            self.platform.log_step(log_text::aof::BASE);
            let mut loader = Loader::new(self.server, Options { keep_expired: true, ..Options::default() });
            loader.expect(self.platform.disk.len(path).unwrap_or(0));
            let (mut read, mut keys) = (0u64, 0);
            while !loader.is_done() {
                if n == 0 {
                    return Err(LoadError::Base { name, error: None });
                }
                read += n as u64;
                let fed = self.feed(&mut loader, &buffer[..n]);
                fed.map_err(|error| LoadError::Base { name: name.clone(), error: Some(self.verified(path, error)) })?;
                if !loader.is_done() {
                    self.pause(n, loader.keys() - std::mem::replace(&mut keys, loader.keys()))?;
                    n = file.read(&mut buffer).map_err(fail)?;
                }
            }
            self.is_incomplete |= loader.summary().left_out > 0;
            if loader.summary().began_empty {
                self.persistence.aof.note_began_empty();
            }
            self.importer.inherit(loader.summary().writer);
            self.importer.open_slot_imports(&loader.summary().slot_imports);
            self.importer.restore_catalog(&loader.summary().catalog);
            self.importer.restore_site(loader.summary().site_state.as_deref());
            let behind = loader.rest().to_vec();
            log = Batches::new(read - behind.len() as u64);
            rest = Some(behind);
        }
        self.importer.begin_file();
        let may_truncate = is_last && config.aof.aof_load_truncated;
        let is_member = config.has_group_guarantees();
        let mut pieces = Pieces {
            name: name.clone(),
            file,
            buffer,
            unscanned: Some(n),
            after_snapshot: rest,
            log,
            may_be_padded: may_truncate,
            verifier: self.verifier.take(),
            increment,
            // Other servers keep the whole commands of a torn tail, as Redis does: an edit of unsynced bytes looks the same.
            cuts_torn_flushes: is_member || outlasts_failures(config) && config.aof.appendfsync != AppendFsync::No,
            verified: 0,
            torn_at: None,
        };
        let damage = self.apply_pieces(&mut pieces, &name);
        let Pieces { log, verifier, torn_at, .. } = pieces;
        self.verifier = verifier;
        if let Some(error) = damage?
            && !(may_truncate
                && is_member
                && tail::is_torn(&*self.platform.disk, path, &log.scanner)?
                && !self.contradicts_position(config)?)
        {
            let allowed = 1..=config.aof.aof_load_corrupt_tail_max_size;
            if is_last
                && let Tail::CutOff { good_up_to, .. } = log.scanner.tail()
                && let Some(lost) = self.platform.disk.len(path).and_then(|len| len.checked_sub(good_up_to))
                && allowed.contains(&lost)
            {
                tail::cut(self.platform, path, &name, good_up_to).map_err(fail)?;
                self.platform.warning(log_text::aof::damaged_tail(&name, lost));
                self.found_aof = false;
                return Ok(());
            }
            return Err(LoadError::Corrupt { name, error, is_last });
        }
        // A member loads such a file, and then replaces it from another.
        if is_last
            && !is_member
            && torn_at.is_none()
            && let Some(verifier) = &self.verifier
            && let Some((file, unchanged)) = verifier.changed(!matches!(log.scanner.tail(), Tail::CutOff { .. }))
        {
            let position = path.with_file_name(disk::path(&Names::new(&config.aof.appendfilename).position()));
            return Err(LoadError::Changed { name: file.display().to_string(), unchanged, position });
        }
        let is_torn_flush = |this: &Self| this.verifier.as_ref().map_or(Ok(false), Verifier::is_torn);
        let mut end = torn_at;
        if let Tail::CutOff { good_up_to, in_multi } = log.scanner.tail() {
            if in_multi {
                self.platform.warning(log_text::aof::reverted(&name));
            }
            if !may_truncate {
                return Err(LoadError::Truncated { name, good_up_to, is_last });
            }
            // A damaged length makes the rest of the file look like one unfinished argument. A member may cut in doubt.
            if !tail::is_torn(&*self.platform.disk, path, &log.scanner)?
                && (!is_member && !is_torn_flush(self)? || self.contradicts_position(config)?)
            {
                return Err(LoadError::Length { name, offset: log.scanner.offset() });
            }
            end = Some(good_up_to);
        }
        if let Some(good_up_to) = end {
            if is_member && !is_torn_flush(self)? && !(self.record_doubt)() {
                return Err(LoadError::Truncated { name, good_up_to, is_last });
            }
            self.platform.warning(log_text::aof::short_read(&name));
            tail::cut(self.platform, path, &name, good_up_to).map_err(fail)?;
            self.platform.warning(log_text::aof::truncated(&name));
        }
        Ok(())
    }

    /// Applies the commands of a file, up to its end or to the damage that it returns.
    fn apply_pieces(&mut self, pieces: &mut Pieces<'_>, name: &str) -> Result<Option<::aof::scan::Error>, LoadError> {
        let (host, mut ahead) = (&*self.platform.host, None);
        while let Some((len, parts)) = ahead.take().unwrap_or_else(|| pieces.next(&mut || self.importer.pause(0)))? {
            if let Some(&Scanned::Damage(error)) = parts.last() {
                return self.apply_parts(parts, name).map(|()| Some(error));
            }
            let (may_have_more, mut parts, mut applied) = (len == self.piece, parts, Ok(()));
            let mut apply = || {
                applied = self.apply_parts(std::mem::take(&mut parts), name).and_then(|()| self.pause(len, 0));
            };
            match may_have_more {
                true => host.run_beside(&mut apply, &mut || ahead = pieces.ahead()),
                false => apply(),
            }
            applied?;
        }
        Ok(None)
    }

    fn apply_parts(&mut self, parts: Vec<Scanned>, name: &str) -> Result<(), LoadError> {
        parts.into_iter().try_for_each(|part| match part {
            Scanned::Commands(batch) => batch.parts().try_for_each(|commands| {
                let count = self.apply(&commands, name)?;
                self.importer.pause(count)
            }),
            Scanned::Writer(writer) => {
                self.importer.inherit(writer);
                Ok(())
            }
            Scanned::Damage(_) => Ok(()),
        })
    }

    /// See [`resume::Found::is_altered`]. It reads the increments again.
    pub(super) fn contradicts_position(&mut self, config: &Config) -> Result<bool, LoadError> {
        let (dir, names) = (disk::path(&config.aof.appenddirname), Names::new(&config.aof.appendfilename));
        let manifest = read_manifest(self.platform, dir, &names)?.unwrap_or_default();
        Ok(resume::find(&*self.platform.disk, (dir, &names, &manifest), 0, &mut || self.importer.pause(0))?.is_altered)
    }

    /// A command that is unknown or fails ends the load, unless `propagation-error-behavior` is `ignore`. Returns the number of
    /// commands that ran.
    fn apply(&mut self, commands: &[Logged<'_>], name: &str) -> Result<u64, LoadError> {
        self.importer.apply(commands, &mut |command, refused| {
            self.is_incomplete = true;
            let (config, offset) = (self.server.config(), command.start.first_command);
            let skips = config.replication.propagation_error_behavior == PropagationErrorBehavior::Ignore;
            // The base of a writable replica has its own writes, on which its primary's commands can fail.
            let may_differ = self.server.is_replica() && !config.replication.replica_read_only;
            match refused {
                Refused::Unknown(_) if !skips && let Some(feature) = rdb::Feature::of_command(command.args.at(0)) => {
                    Err(LoadError::Unsupported { name: name.into(), offset, feature })
                }
                Refused::Unknown(error) if !skips => {
                    Err(LoadError::UnknownCommand { name: name.into(), offset, error })
                }
                Refused::Failed(error) if !skips && !may_differ && !is_own_error_of_script(command, &error) => {
                    let words =
                        command.args.iter().take(2).map(|word| word[..word.len().min(64)].escape_ascii().to_string());
                    Err(LoadError::FailedCommand {
                        name: name.into(),
                        offset,
                        command: Vec::from_iter(words).join(" "),
                        error,
                    })
                }
                Refused::Unknown(error) | Refused::Failed(error) => {
                    self.platform.warning(log_text::aof::refused(name, &error.escape_ascii().to_string()));
                    Ok(())
                }
            }
        })
    }
}

/// Redis before 7 logs a script that has written and then failed. It fails at the same place again, unless it cannot run here.
fn is_own_error_of_script(command: &Logged<'_>, error: &[u8]) -> bool {
    let (is, error) = (|name: &[u8]| command.args.at(0).eq_ignore_ascii_case(name), String::from_utf8_lossy(error));
    let causes =
        ["NOSCRIPT", "Error compiling", "Unknown Redis command", "Unknown command", "DB index is out of range"];
    (is(b"eval") || is(b"evalsha")) && !causes.iter().any(|cause| error.contains(cause))
}
