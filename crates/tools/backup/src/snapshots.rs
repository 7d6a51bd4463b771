//! Reads RDB files as the source of a restore.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use archive::Error;
use archive::format::BaseInfo;
use archive::read::Target;
use command::registry::{Mode, Registry};
use newtypes::Slot;
use service::drive::restore::Restore;

use super::Offline;
use super::output::failed;

/// An RDB file does not record its server's `databases`. The target refuses the keys of a database that it lacks.
const DATABASES: u16 = 0x4000;

/// A node in the `nodes.json` of a `--cluster backup`.
#[derive(serde::Deserialize)]
struct Node {
    name: String,
    host: String,
    port: u16,
    replicate: Option<String>,
    slots_count: usize,
}

/// The file itself, or the files of a `--cluster backup`; empty for anything else. The directory may still have the files of former
/// primaries, so `nodes.json` decides. A backup that lacks slots is an error, unless `allows_partial`.
pub fn at(path: &Path, allows_partial: bool) -> Result<Vec<PathBuf>, Error> {
    let list = path.join("nodes.json");
    if !list.is_file() {
        return Ok(Vec::from_iter(path.is_file().then(|| path.to_owned())));
    }
    let nodes: Vec<Node> = serde_json::from_slice(&fs::read(&list).map_err(failed(&list))?)
        .map_err(|error| Error::Local(format!("{}: {error}", list.display())))?;
    let (mut files, mut missing) = (Vec::new(), Slot::COUNT);
    for Node { name, host, port, slots_count, .. } in nodes.iter().filter(|node| node.replicate.is_none()) {
        let names = ["redis", "valkey"].map(|family| path.join(format!("{family}-node-{host}-{port}-{name}.rdb")));
        let written = names.into_iter().filter_map(|file| Some((file.metadata().ok()?.modified().ok()?, file)));
        if let Some((_, newest)) = written.max() {
            files.push(newest);
            missing = missing.saturating_sub(*slots_count);
        }
    }
    if files.is_empty() || missing > 0 && !allows_partial {
        let advice = if files.is_empty() { "" } else { "; --partial restores the others" };
        return Err(Error::Local(format!("{} has no RDB file for {missing} slots{advice}", path.display())));
    }
    Ok(files)
}

/// Calls `work` with the data of a file from any server, after all of it has been checked.
pub fn read<T>(
    offline: Offline,
    file: &Path,
    work: impl FnOnce(&mut Restore<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let info = BaseInfo {
        size: 0,
        checksum: String::new(),
        keys: 0,
        stream_db: 0,
        databases: DATABASES,
        is_site: false,
        compresses_values: false,
    };
    read_as(offline, &info, file, None, work)
}

/// As [`read`], into a server like the one that `info` describes. A cluster node keeps its own state in `scratch`.
pub fn read_as<T>(
    offline: Offline,
    info: &BaseInfo,
    file: &Path,
    scratch: Option<&Path>,
    work: impl FnOnce(&mut Restore<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let damaged = |cause| Error::Local(format!("{}: {cause}", file.display()));
    let server = offline(Registry::new(Mode::Server), info, file, scratch).map_err(Error::Local)?;
    let mut restore = Restore::new(&server);
    let (mut source, mut buffer) = (File::open(file).map_err(failed(file))?, vec![0; 1 << 20]);
    while let len @ 1.. = source.read(&mut buffer).map_err(failed(file))? {
        restore.snapshot(&buffer[..len]).map_err(damaged)?;
    }
    restore.end_snapshot().map_err(damaged)?;
    work(&mut restore)
}
