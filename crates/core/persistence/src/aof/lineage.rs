//! The [`Lineage`] of a running server: what its snapshots and its AOF record.

use std::path::Path;

use ::aof::lineage::{AofLineage, Lineage};
use ::aof::{Manifest, Names};
use platform::disk;

use super::Aof;

/// Never locked during disk I/O.
#[derive(Default)]
pub(super) struct Current {
    /// That of the last file. A server that has not loaded its directory has none.
    lineage: Option<Lineage>,
    pub(super) commanded_by: Option<u64>,
}

impl Aof {
    /// A start continues this lineage.
    pub(crate) fn inherit_lineage(&self, lineage: Lineage) {
        *self.lineage.lock() = Current { lineage: Some(lineage), commanded_by: None };
    }

    /// For a snapshot that begins now.
    pub(crate) fn snapshot_lineage(&self) -> Option<Lineage> {
        let (is_aof_on, mut current) = (self.is_on() && !self.is_incomplete(), self.lineage.lock());
        let last = current.lineage.as_mut()?;
        last.generation += u64::from(!is_aof_on);
        Some(Lineage { is_aof_on, ..*last })
    }

    /// Records that the files of this manifest have the latest data, or with `is_last` that they get no more.
    /// After a failure no snapshot claims to be later than they are.
    pub(super) fn record_lineage(&self, dir: &Path, names: &Names, manifest: &Manifest, is_last: bool) {
        let Current { lineage: Some(last), commanded_by } = *self.lineage.lock() else { return };
        let generation = last.generation + u64::from(!is_last);
        let lineage = Lineage { generation, is_aof_on: !is_last && self.is_on(), ..last };
        let text = AofLineage { lineage, base: manifest.base().map_or(0, |base| base.seq), commanded_by }.to_text();
        let path = dir.join(disk::path(&names.lineage()));
        match self.platform.disk.replace(&path, text.as_bytes()) {
            Ok(()) => {
                self.lineage.lock().lineage.iter_mut().for_each(|it| it.generation = generation.max(it.generation))
            }
            Err(error) => self.platform.warning(format!("Cannot write {}: {}", path.display(), error.text)),
        }
    }
}
