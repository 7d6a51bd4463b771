//! The [`Lineage`] of a running server: what its snapshots and its AOF record.

use std::path::Path;

use ::aof::lineage::{AofLineage, Lineage};
use ::aof::{Manifest, Names};
use config::Config;
use platform::disk;

use super::Aof;

/// Never locked during disk I/O.
#[derive(Default)]
pub(super) struct Current {
    /// That of the last file. A server that has not loaded its directory has none.
    lineage: Option<Lineage>,
    pub(super) commanded_by: Option<u64>,
    /// The start has left an AOF out, and this is the lineage of what it has loaded instead. A snapshot of the same data
    /// keeps it, so that a start by mistake changes nothing about which file is later.
    pub(super) unchanged: Option<Option<Lineage>>,
}

impl Aof {
    /// A start continues this lineage. See [`Current::unchanged`].
    pub(crate) fn inherit_lineage(&self, lineage: Lineage, unchanged: Option<Option<Lineage>>) {
        *self.lineage.lock() = Current { lineage: Some(lineage), commanded_by: None, unchanged };
    }

    /// For a snapshot that begins now, after so many changes since the start.
    pub(crate) fn snapshot_lineage(&self, changes: u64) -> Option<Lineage> {
        let (is_aof_on, mut current) = (self.is_on() && !self.is_incomplete(), self.lineage.lock());
        if let (Some(unchanged), 0) = (current.unchanged, changes) {
            return unchanged;
        }
        let last = current.lineage.as_mut()?;
        last.generation += u64::from(!is_aof_on);
        Some(Lineage { is_aof_on, ..*last })
    }

    /// An AOF that a command has turned on is no longer needed for a start with `appendonly no`: the snapshot file has all its
    /// writes, or the operator has given them up. So from now on that start can restore a snapshot, as in Redis.
    pub fn retire_command(&self, config: &Config) {
        let (disk, name) = (&self.platform.disk, Names::new(&config.aof.appendfilename).lineage());
        let path = disk::path(&config.aof.appenddirname).join(disk::path(&name));
        let stored = disk.read(&path).ok().flatten().and_then(|file| AofLineage::parse(&file));
        if let Some(stored) =
            stored.filter(|it| it.commanded_by == Some(AofLineage::owner(&config.snapshot.dbfilename)))
            && let Err(error) = disk.replace(&path, AofLineage { commanded_by: None, ..stored }.to_text().as_bytes())
        {
            self.platform.warning(format!("Cannot write {}: {}", path.display(), error.text));
        }
    }

    /// Records that the files of this manifest have the latest data, or with `is_last` that they get no more.
    /// After a failure no snapshot claims to be later than they are.
    pub(super) fn record_lineage(&self, dir: &Path, names: &Names, manifest: &Manifest, is_last: bool) {
        let Current { lineage: Some(last), commanded_by, .. } = *self.lineage.lock() else { return };
        self.lineage.lock().unchanged = None;
        // A rewrite while the AOF is off is only a copy of the data.
        let commanded_by = commanded_by.filter(|_| is_last || self.is_on());
        let generation = last.generation + u64::from(!is_last);
        let lineage = Lineage { generation, is_aof_on: !is_last && self.is_on(), ..last };
        let text = AofLineage { lineage, base: manifest.base().map_or(0, |base| base.seq), commanded_by }.to_text();
        let path = dir.join(disk::path(&names.lineage()));
        let like = dir.join(disk::path(&names.manifest()));
        let how = disk::Making { like: Some(&like), ..disk::Making::default() };
        match self.platform.disk.replace_as(&path, how, text.as_bytes()) {
            Ok(()) => {
                self.lineage.lock().lineage.iter_mut().for_each(|it| it.generation = generation.max(it.generation))
            }
            Err(error) => self.platform.warning(format!("Cannot write {}: {}", path.display(), error.text)),
        }
    }
}
