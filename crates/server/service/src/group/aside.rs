//! Keeps the files of a damaged or diverged copy out of the way of its full sync.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use config::Config;
use platform::disk::{self, Disk, DiskError};

/// It holds the files of the last damage only.
pub(super) const DIRECTORY: &str = "damaged-files";
/// The same for the last copy that could not cut its log.
pub(crate) const DIVERGED: &str = "diverged-files";
/// Has a line for each set of kept files that may hold the only copy of acknowledged writes.
const RECORD: &str = "lost-writes.txt";
/// It is in [`DIRECTORY`] while files are being moved, so that a second attempt keeps those of the first.
const UNFINISHED: &str = "unfinished";
const MAX_BYTES: u64 = 1 << 30;
/// The full sync needs room, so the files take at most this fraction of the free space.
const FREE_SPACE_DIVISOR: u64 = 4;

/// The snapshot and the files of the AOF. The manifest is last, so that a start after a crash finds damage again.
pub(super) fn data_files(disk: &dyn Disk, config: &Config) -> Result<Vec<PathBuf>, DiskError> {
    let prefix = [&config.aof.appendfilename[..], b"."].concat();
    let mut aof = disk.list(disk::path(&config.aof.appenddirname))?;
    aof.retain(|path| {
        path.file_name().is_some_and(|name| [name.as_encoded_bytes(), b"."].concat().starts_with(&prefix))
    });
    aof.sort_by_key(|path| path.extension().is_some_and(|it| it == "manifest"));
    let single = [&config.snapshot.dbfilename, &config.aof.appendfilename].map(|name| disk::path(name).to_owned());
    Ok(single.into_iter().chain(aof).collect())
}

/// How many bytes a member keeps.
fn room(disk: &dyn Disk) -> u64 {
    disk.space(Path::new(".")).map_or(MAX_BYTES, |space| MAX_BYTES.min(space.free / FREE_SPACE_DIVISOR))
}

/// The files that exist, each with whether it fits into `limit` bytes. The smallest have precedence.
fn fitting<'p>(disk: &dyn Disk, paths: &'p [PathBuf], limit: u64) -> Vec<(&'p PathBuf, bool)> {
    let files = Vec::from_iter(paths.iter().filter_map(|path| Some((disk.len(path)?, path))));
    let fits = |file| files.iter().filter(|other| **other <= file).map(|(len, _)| len).sum::<u64>() <= limit;
    files.iter().map(|file| (file.1, fits(*file))).collect()
}

/// Links the data files into a directory, so that they outlast a full sync and still serve a start if that fails.
/// Returns where they are, as a sentence for the log.
pub(crate) fn keep(disk: &dyn Disk, config: &Config, directory: &str) -> Result<String, DiskError> {
    keep_within(disk, config, directory, room)
}

/// The same for a replica that has checked the free space itself.
pub(crate) fn keep_all(disk: &dyn Disk, config: &Config) -> Result<String, DiskError> {
    keep_within(disk, config, DIVERGED, |_| u64::MAX)
}

fn keep_within(
    disk: &dyn Disk,
    config: &Config,
    directory: &str,
    room: fn(&dyn Disk) -> u64,
) -> Result<String, DiskError> {
    let (directory, mut paths) = (Path::new(directory), data_files(disk, config)?);
    // That file is overwritten in place.
    let position = aof::Names::new(&config.aof.appendfilename).position();
    paths.retain(|path| !path.ends_with(disk::path(&position)));
    let directory = &vacant(disk, directory)?;
    disk.list(directory)?.iter().for_each(|path| disk.remove(path));
    disk.make_folder(directory)?;
    let mut text = format!("The data files are kept in {}", disk::path(&config.general.dir).join(directory).display());
    for (path, fits) in fitting(disk, &paths, room(disk)) {
        match fits {
            true => disk.keep(path, &directory.join(path.file_name().unwrap_or_default()))?,
            false => text += &format!(". {} does not fit there", path.display()),
        }
    }
    disk.sync_folder(directory).map(|()| text)
}

/// The lines of a directory's record of lost writes.
pub(crate) fn losses(disk: &dyn Disk, directory: &Path) -> Result<String, DiskError> {
    Ok(String::from_utf8_lossy_owned(disk.read(&directory.join(RECORD))?.unwrap_or_default()))
}

/// Where the next files go. Recorded ones are never replaced, so after one loss that is the subdirectory `2`, and so on.
pub(crate) fn vacant(disk: &dyn Disk, directory: &Path) -> Result<PathBuf, DiskError> {
    Ok(match losses(disk, directory)?.lines().count() {
        0 => directory.to_owned(),
        count => directory.join((count + 1).to_string()),
    })
}

/// Protects the files that were last kept in [`DIVERGED`], until the operator deletes the record.
pub(crate) fn record_loss(disk: &dyn Disk, line: &str) -> Result<(), DiskError> {
    let directory = Path::new(DIVERGED);
    let earlier = losses(disk, directory)?;
    let lines = earlier.lines().filter(|it| *it != line).chain([line]);
    let text = String::from_iter(lines.map(|line| format!("{line}\n")));
    disk.replace(&directory.join(RECORD), text.as_bytes())
}

/// Moves the files that exist, in this order. Returns those that were deleted instead, which are the largest.
pub(super) fn set_aside(disk: &dyn Disk, paths: &[PathBuf]) -> Result<Vec<PathBuf>, DiskError> {
    let directory = Path::new(DIRECTORY);
    let marker = directory.join(UNFINISHED);
    if disk.len(&marker).is_none() {
        disk.list(directory)?.iter().for_each(|path| disk.remove(path));
        // If this fails, so does the first move.
        let _ = disk.make_folder(directory).and_then(|_| disk.replace(&marker, b""));
    }
    let mut deleted = Vec::new();
    for (path, fits) in fitting(disk, paths, room(disk)) {
        let target = directory.join(path.file_name().unwrap_or_default());
        match fits.then(|| disk.make_folder(directory).and_then(|_| disk.rename(path, &target))) {
            Some(Ok(())) => {}
            Some(Err(error))
                if !matches!(
                    error.kind,
                    ErrorKind::CrossesDevices | ErrorKind::StorageFull | ErrorKind::QuotaExceeded
                ) =>
            {
                return Err(error);
            }
            _ => {
                disk.remove(path);
                deleted.push(PathBuf::clone(path));
            }
        }
        disk.sync_folder(path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new(".")))?;
    }
    disk.remove(&marker);
    Ok(deleted)
}
