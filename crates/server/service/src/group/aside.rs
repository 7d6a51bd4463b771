//! Moves the files of a damaged member out of the way of its full sync.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use config::Config;
use platform::disk::{self, Disk, DiskError};

/// It holds the files of the last damage only.
pub(super) const DIRECTORY: &str = "damaged-files";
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

/// Moves the files that exist, in this order. Returns those that were deleted instead, which are the largest.
pub(super) fn set_aside(disk: &dyn Disk, paths: &[PathBuf]) -> Result<Vec<PathBuf>, DiskError> {
    let directory = Path::new(DIRECTORY);
    disk.list(directory)?.iter().for_each(|path| disk.remove(path));
    let limit = disk.space().map_or(MAX_BYTES, |space| MAX_BYTES.min(space.free / FREE_SPACE_DIVISOR));
    let files = Vec::from_iter(paths.iter().filter_map(|path| Some((disk.len(path)?, path))));
    let mut deleted = Vec::new();
    for file @ (_, path) in &files {
        let fits = files.iter().filter(|other| *other <= file).map(|(len, _)| len).sum::<u64>() <= limit;
        let target = directory.join(path.file_name().unwrap_or_default());
        match fits.then(|| disk.make_folder(directory).and_then(|_| disk.rename(path, &target))) {
            Some(Ok(())) => {}
            Some(Err(error)) if !matches!(error.kind, ErrorKind::CrossesDevices | ErrorKind::StorageFull) => {
                return Err(error);
            }
            _ => {
                disk.remove(path);
                deleted.push(PathBuf::clone(path));
            }
        }
        disk.sync_folder(path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new(".")))?;
    }
    Ok(deleted)
}
