//! What a start would find in the working directory, without loading it.

use std::path::PathBuf;

use ::aof::Names;
use config::Config;
use journal::{ReplId, ReplOffset};
use platform::disk::{self, Disk};
use rdb::{Decoder, Event};

use crate::aof::OF_NODE;

/// The auxiliary fields that are read here are among the first.
const HEAD: usize = 4096;

/// Whether a start would load an AOF.
pub fn has_aof(disk: &dyn Disk, config: &Config) -> bool {
    let name = &config.aof.appendfilename;
    let manifest = disk::path(&config.aof.appenddirname).join(disk::path(&Names::new(name).manifest()));
    config.aof.appendonly && disk.len(&manifest).or_else(|| disk.len(disk::path(name))).is_some()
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

/// Whether a start would load an AOF, although the snapshot file was written after that had begun.
pub fn hides_later_snapshot(disk: &dyn Disk, config: &Config) -> bool {
    let (name, snapshot) = (&config.aof.appendfilename, disk::path(&config.snapshot.dbfilename));
    let manifest = disk::path(&config.aof.appenddirname).join(disk::path(&Names::new(name).manifest()));
    let aof = if disk.len(&manifest).is_some() { manifest.as_path() } else { disk::path(name) };
    config.aof.appendonly && !disk.written_after(snapshot, aof).is_zero()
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

/// The values of these auxiliary fields, if the snapshot file begins with them in this order.
fn snapshot_fields<const N: usize>(disk: &dyn Disk, config: &Config, names: [&str; N]) -> Option<[Vec<u8>; N]> {
    let mut head = [0; HEAD];
    let len = disk.open(disk::path(&config.snapshot.dbfilename)).ok()??.read_at(0, &mut head).ok()?;
    let (mut decoder, mut values) = (Decoder::new(rdb::decode::Options::default()), Vec::new());
    decoder.feed(&head[..len]);
    while let Some(wanted) = names.get(values.len()) {
        match decoder.next().ok()?? {
            Event::Aux { name, value } if name == wanted.as_bytes() => values.push(value.to_vec()),
            Event::Header(_) | Event::Aux { .. } => {}
            _ => return None,
        }
    }
    values.try_into().ok()
}
