//! What a start would find in the working directory, without loading it.

use std::path::PathBuf;

use ::aof::Names;
use config::Config;
use journal::{ReplId, ReplOffset};
use platform::disk::{self, Disk};

use super::choice::{Candidates, snapshot_fields};
use crate::aof::OF_NODE;

/// Whether a start would load an AOF, or replace it with a later snapshot.
pub fn has_aof(disk: &dyn Disk, config: &Config) -> bool {
    config.aof.appendonly && Candidates::find(disk, config).has_aof || loads_aof(disk, config)
}

/// Whether a start would load an AOF.
pub fn loads_aof(disk: &dyn Disk, config: &Config) -> bool {
    Candidates::find(disk, config).prefers_aof(config).unwrap_or(false)
}

/// The path of the manifest, if that is missing beside a base. A start would begin a new AOF over those files.
pub fn lost_manifest(disk: &dyn Disk, config: &Config) -> Option<PathBuf> {
    let (dir, stem) = (disk::path(&config.aof.appenddirname), &config.aof.appendfilename);
    let is_base = |path: &PathBuf| {
        let name = path.file_stem().unwrap_or_default().as_encoded_bytes();
        name.starts_with(stem) && name.ends_with(b".base")
    };
    let is_lost = config.aof.appendonly && !has_aof(disk, config) && disk.list(dir).ok()?.iter().any(is_base);
    is_lost.then(|| dir.join(disk::path(&Names::new(stem).manifest())))
}

/// Whether a start would load an AOF, although the snapshot file was written after that had begun, and no lineage orders them.
pub fn hides_later_snapshot(disk: &dyn Disk, config: &Config) -> bool {
    let (name, snapshot) = (&config.aof.appendfilename, disk::path(&config.snapshot.dbfilename));
    let manifest = disk::path(&config.aof.appenddirname).join(disk::path(&Names::new(name).manifest()));
    let aof = if disk.len(&manifest).is_some() { manifest.as_path() } else { disk::path(name) };
    let found = Candidates::find(disk, config);
    config.aof.appendonly && found.snapshot.and(found.aof).is_none() && !disk.written_after(snapshot, aof).is_zero()
}

/// Whether the snapshot file is from this cluster node, and its AOF had the same data.
pub fn is_snapshot_in_aof(disk: &dyn Disk, config: &Config, node_id: &[u8]) -> bool {
    snapshot_fields(disk, config, [OF_NODE]).is_some_and(|[id]| id == node_id)
}

/// The position that the snapshot file records, if there is one.
pub fn snapshot_position(disk: &dyn Disk, config: &Config) -> Option<(ReplId, ReplOffset)> {
    let [id, offset] = snapshot_fields(disk, config, ["repl-id", "repl-offset"])?;
    Some((ReplId::parse(&id)?, ReplOffset(str::from_utf8(&offset).ok()?.parse().ok()?)))
}
