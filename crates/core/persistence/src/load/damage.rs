//! Which errors of a start mean that a file has lost its contents.
//!
//! A member of a group replaces such a file. It must not replace one that another release, other settings or other
//! permissions would load.

use std::path::{Path, PathBuf};

use platform::disk::{self, DiskError};
use rdb::{Damage, Verifier};

use super::{LoadError, Reader, SnapshotError};
use crate::aof::AofError;

/// A file whose contents are lost.
#[derive(Clone, Debug)]
pub struct DamagedFile {
    /// Relative to the working directory.
    pub path: PathBuf,
    /// What is wrong, without a remedy.
    pub why: String,
}

impl Reader<'_> {
    /// The damage behind an error of [`Reader::recover`], if that is its cause.
    pub fn damage(&mut self, error: &LoadError) -> Option<DamagedFile> {
        let config = self.server.config();
        let in_aof = |name: &str| disk::path(&config.aof.appenddirname).join(name);
        let (path, why) = match error {
            LoadError::Startup(_, error) => return self.damage(error),
            LoadError::Snapshot(error) => self.snapshot_damage(disk::path(&config.snapshot.dbfilename), error)?,
            LoadError::Base { name, error: Some(error) } => self.snapshot_damage(&in_aof(name), error)?,
            LoadError::Base { name, error: None }
            | LoadError::Truncated { name, .. }
            | LoadError::Length { name, .. } => (in_aof(name), "it ends within a record".to_owned()),
            LoadError::Corrupt { name, error, .. } => (in_aof(name), error.to_string()),
            LoadError::OpenAof { name, error: None } => (in_aof(name), "it is missing".to_owned()),
            LoadError::Aof(AofError::InvalidManifest(path, why)) => (path.clone(), why.clone()),
            LoadError::UnknownCommand { name, offset, .. } | LoadError::FailedCommand { name, offset, .. }
                if self.contradicts_position(&config).ok()? =>
            {
                (in_aof(name), format!("it has a wrong digest, and an unusable command at offset {offset}"))
            }
            LoadError::Disk(error)
            | LoadError::OpenAof { error: Some(error), .. }
            | LoadError::Aof(AofError::OpenManifest(_, error))
                if error.is_media_error() =>
            {
                (error.path.clone(), error.text.clone())
            }
            _ => return None,
        };
        Some(DamagedFile { path, why })
    }

    /// Lets the checksum decide whether a file that was refused for unsupported data is corrupt instead.
    pub(super) fn verified(&mut self, path: &Path, mut error: SnapshotError) -> SnapshotError {
        if let SnapshotError::Refused(refusal) = &mut error
            && !refusal.remedy().is_for_damage()
        {
            let verdict = self.has_wrong_checksum(path, Some(&refusal.error.damage));
            refusal.has_wrong_checksum = matches!(verdict, Ok(Some(true)));
        }
        error
    }

    /// Without a checksum, the kind of the error decides.
    fn snapshot_damage(&mut self, path: &Path, error: &SnapshotError) -> Option<(PathBuf, String)> {
        let (found, looks_damaged, why) = match error {
            SnapshotError::Refused(it) => (Some(&it.error.damage), it.remedy().is_for_damage(), it.error.to_string()),
            _ => (None, false, "its checksum is wrong".to_owned()),
        };
        self.has_wrong_checksum(path, found)
            .map_or_else(|error| error.is_media_error(), |it| it.unwrap_or(looks_damaged))
            .then(|| (path.into(), why))
    }

    /// See [`Verifier::is_damaged`]. It reads the file again.
    fn has_wrong_checksum(&mut self, path: &Path, found: Option<&Damage>) -> Result<Option<bool>, DiskError> {
        // Commands may follow the snapshot in an AOF from before Redis 7.
        let is_dump = path == disk::path(&self.server.config().snapshot.dbfilename);
        if !is_dump && path.extension().is_none_or(|it| it != "rdb") {
            return Ok(None);
        }
        let Some(mut file) = self.platform.disk.open(path)? else { return Ok(None) };
        let (mut verifier, mut buffer) = (Verifier::default(), vec![0; self.piece]);
        while self.importer.pause(0).is_ok() {
            match file.read(&mut buffer)? {
                0 => return Ok(verifier.is_damaged(found)),
                len => verifier.feed(&buffer[..len]),
            }
        }
        Ok(None)
    }
}
