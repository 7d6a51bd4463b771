//! Which errors of a start mean that a file has lost its contents.
//!
//! A member of a group replaces such a file. It must not replace one that another release, other settings or other
//! permissions would load.

use std::path::{Path, PathBuf};

use platform::disk::{self, DiskError};
use rdb::encode::Checksum;
use rdb::envelope::{Decompressor, Payload};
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

    /// `None` if the snapshot has no checksum.
    fn has_wrong_checksum(&mut self, path: &Path) -> Result<Option<bool>, DiskError> {
        let Some(mut file) = self.platform.disk.open(path)? else { return Ok(None) };
        let (mut stored, mut sum, mut buffer) = ([0; 8], Checksum::new(true), vec![0; self.piece]);
        file.read_at(0, &mut stored)?;
        if stored.starts_with(rdb::envelope::MAGIC) {
            return has_damaged_frame(&mut buffer, |into| {
                let len = file.read(into)?;
                Ok(self.importer.pause(0).is_ok().then_some(len))
            });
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

/// Decompresses a file and discards the output. `read` returns 0 at the end, and `None` to give up. The result is `None` if
/// the envelope is unknown, or the frame is complete and has no checksum.
fn has_damaged_frame(
    buffer: &mut [u8],
    mut read: impl FnMut(&mut [u8]) -> Result<Option<usize>, DiskError>,
) -> Result<Option<bool>, DiskError> {
    let (mut decompressor, mut piece) = (Decompressor::new(Payload::Snapshot), Vec::new());
    loop {
        piece.clear();
        match decompressor.read(&mut piece) {
            Ok(true) => continue,
            Ok(false) => {}
            Err(Damage::Frame(_)) => return Ok(Some(true)),
            Err(_) => return Ok(None),
        }
        match read(buffer)? {
            None => return Ok(None),
            Some(0) => break,
            Some(len) => decompressor.feed(&buffer[..len]),
        }
    }
    let is_unfinished = decompressor.is_in_frame() || !decompressor.rest().is_empty();
    Ok((is_unfinished || decompressor.has_checksum()).then_some(is_unfinished))
}

#[cfg(test)]
mod tests {
    use super::has_damaged_frame;

    fn verdict(mut file: &[u8]) -> Option<bool> {
        let result = has_damaged_frame(&mut [0; 16], |into| Ok(std::io::Read::read(&mut file, into).ok()));
        result.ok().flatten()
    }

    #[test]
    fn the_frame_decides_whether_a_compressed_file_is_damaged() {
        let seed: &[u8] = include_bytes!("../../../../../fuzz/seeds/rdb/valkey_zstd");
        // The first byte of a seed is the fuzzer's.
        let file = &seed[1..];
        assert_eq!(verdict(file), Some(false));
        assert_eq!(verdict(&file[..file.len() - 1]), Some(true));

        // The type of a key becomes that of a path hash, which is unsupported.
        let mut changed = file.to_vec();
        let at = file.windows(5).position(|bytes| bytes == b"\x00\x03key").unwrap();
        changed[at] = 23;
        assert_eq!(verdict(&changed), Some(true));

        // A later release may know this codec.
        changed[4] = 9;
        assert_eq!(verdict(&changed), None);
    }
}
