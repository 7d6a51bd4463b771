//! Fills an empty volume from an archive.

use std::fs;
use std::net::ToSocketAddrs;
use std::path::Path;

use backup::Offline;
use runtime::files;
use statefile::{ARCHIVE_ID, ARCHIVE_TICKET};

use super::error::Error;
use super::retry;
use super::settings::{Restore, Settings};

const STAGING: &str = ".restore";

/// Whether the volume has data files that are not those of an interrupted restore.
pub fn has_data(directory: &Path) -> bool {
    !directory.join(STAGING).exists() && ["dump.rdb", "appendonlydir"].iter().any(|name| directory.join(name).exists())
}

/// The pods that restore `source`, in the order of its shards.
pub fn first_pods<'a>(settings: &'a Settings, source: &Restore) -> impl Iterator<Item = &'a String> {
    settings.shards.iter().take(source.shards).filter_map(|pods| pods.first())
}

/// The archive's identity stays behind: the new deployment must not continue that archive.
pub fn from_backup(
    settings: &Settings,
    source: &Restore,
    shard: usize,
    directory: &Path,
    offline: Offline,
) -> Result<(), Error> {
    let peers = first_pods(settings, source).filter(|_| settings.cluster);
    let addresses: Vec<String> = peers.map(|host| format!("{host}:{}", settings.port)).collect();
    for address in &addresses {
        retry(|| address.to_socket_addrs().map(drop).map_err(|_| Error::Unresolved(address.clone())))?;
    }
    install(directory, settings.cluster.then_some("nodes.conf").as_slice(), |files| {
        backup::restore_shard(&source.url, source.time.as_deref(), shard, &addresses, files, offline)
    })
}

/// The latest data of the deployment's own archive, which the server then continues.
pub fn from_own_archive(url: &str, directory: &Path, offline: Offline) -> Result<(), Error> {
    let identity = [ARCHIVE_ID.name, ARCHIVE_TICKET.name];
    install(directory, &identity, |files| backup::restore_shard(url, None, 0, &[], files, offline))
}

fn install(
    directory: &Path,
    state_files: &[&str],
    restore: impl FnOnce(&Path) -> Result<(), archive::Error>,
) -> Result<(), Error> {
    if has_data(directory) {
        return Err(Error::VolumeInUse);
    }
    let restored = directory.join(STAGING).join("files");
    remove_directory(&restored)?;
    fs::create_dir_all(&restored).map_err(Error::of(&restored))?;
    restore(&restored).map_err(Error::Restore)?;
    for name in state_files.iter().filter(|name| restored.join(name).exists()).chain(&["dump.rdb"]) {
        fs::rename(restored.join(name), directory.join(name)).map_err(Error::of(directory))?;
    }
    files::sync_directory(directory).map_err(Error::of(directory))
}

/// Call it when the configuration has been written.
pub fn finish(directory: &Path) -> Result<(), Error> {
    remove_directory(&directory.join(STAGING))
}

fn remove_directory(path: &Path) -> Result<(), Error> {
    if path.exists() { fs::remove_dir_all(path).map_err(Error::of(path)) } else { Ok(()) }
}
