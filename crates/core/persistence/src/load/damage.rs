//! Which errors of a start mean that a file has lost its contents.
//!
//! A member of a group replaces such a file. It must not replace one that another release, other settings or other
//! permissions would load.

use std::path::{Path, PathBuf};

use platform::disk::{self, DiskError};
use rdb::encode::Checksum;
use rdb::{Damage, Remedy};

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

    /// A changed byte can look like an unknown type, and a new type like a changed byte. So the checksum decides.
    fn snapshot_damage(&mut self, path: &Path, error: &SnapshotError) -> Option<(PathBuf, String)> {
        let (looks_damaged, why) = match error {
            SnapshotError::Refused(it) if matches!(it.error.damage, Damage::Version(_)) => return None,
            SnapshotError::Refused(it) => (
                matches!(it.remedy(), Remedy::Restore | Remedy::Unchecked | Remedy::OtherFile),
                format!("{} at offset {}", it.error.damage, it.error.offset),
            ),
            _ => (false, "its checksum is wrong".to_owned()),
        };
        // Commands follow the snapshot in a file from before Redis 7.
        let has_commands = path.extension().is_some_and(|it| it == "aof");
        let verdict = if has_commands { Ok(None) } else { self.has_wrong_checksum(path) };
        verdict
            .map_or_else(|error| error.is_media_error(), |it| it.unwrap_or(looks_damaged))
            .then(|| (path.into(), why))
    }

    /// `None` if the snapshot has no checksum, or is compressed.
    fn has_wrong_checksum(&mut self, path: &Path) -> Result<Option<bool>, DiskError> {
        let Some(mut file) = self.platform.disk.open(path)? else { return Ok(None) };
        let (mut stored, mut sum, mut buffer) = ([0; 8], Checksum::new(true), vec![0; self.piece]);
        file.read_at(0, &mut stored)?;
        if stored.starts_with(rdb::envelope::MAGIC) {
            return Ok(None);
        }
        let mut left = file.size()?.saturating_sub(8);
        file.read_at(left, &mut stored)?;
        while left > 0 {
            let len = file.read(&mut buffer[..left.min(self.piece as u64) as usize])?;
            if len == 0 || self.importer.pause(0).is_err() {
                return Ok(None);
            }
            sum.update(&buffer[..len]);
            left -= len as u64;
        }
        Ok((stored != [0; 8]).then(|| sum.finish() != stored))
    }
}
