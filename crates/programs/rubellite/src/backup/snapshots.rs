//! Reads RDB files as the source of a restore.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use archive::Error;
use archive::format::BaseInfo;
use archive::read::Target;
use service::drive::restore::Restore;

use super::output::failed;
use crate::server::offline;

/// An RDB file does not record its server's `databases`. The target refuses the keys of a database that it lacks.
const DATABASES: u16 = 0x4000;

/// The file itself, or the `.rdb` files of a directory such as `--cluster backup` writes. Empty for anything else.
pub fn at(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<_> = entries.filter(|file| file.extension().is_some_and(|it| it == "rdb")).collect();
    files.sort();
    files
}

/// Calls `work` with the data of a file from any server, after all of it has been checked.
pub fn read<T>(file: &Path, work: impl FnOnce(&mut Restore<'_>) -> Result<T, Error>) -> Result<T, Error> {
    let info =
        BaseInfo { size: 0, checksum: String::new(), keys: 0, stream_db: 0, databases: DATABASES, is_site: false };
    read_as(&info, file, None, work)
}

/// As [`read`], into a server like the one that `info` describes. A cluster node keeps its own state in `scratch`.
pub fn read_as<T>(
    info: &BaseInfo,
    file: &Path,
    scratch: Option<&Path>,
    work: impl FnOnce(&mut Restore<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let damaged = |cause| Error::Local(format!("{}: {cause}", file.display()));
    let server = offline(info, file, scratch).map_err(Error::Local)?;
    let mut restore = Restore::new(&server);
    let (mut source, mut buffer) = (File::open(file).map_err(failed(file))?, vec![0; 1 << 20]);
    while let len @ 1.. = source.read(&mut buffer).map_err(failed(file))? {
        restore.snapshot(&buffer[..len]).map_err(damaged)?;
    }
    restore.end_snapshot().map_err(damaged)?;
    work(&mut restore)
}
