//! Removes the files that a rewrite has replaced, except for the increments that an absent member of the group will need.
//!
//! Any member may be the primary when the absent one returns, so all keep them. They stay in the manifest as history, which no start
//! loads. The oldest go first when they exceed `repl-backlog-disk-size`, or half of the space that they could take.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use ::aof::{File, Manifest, Names};
use config::Config;
use config::directives::replication::Durability;
use platform::disk;

use super::{Aof, AofError, State, write_manifest};

impl Aof {
    /// Whether every expected member of the group or shard is in sync. Until the first call, one is assumed to be behind.
    pub fn set_group_in_sync(&self, is_in_sync: bool) {
        self.is_group_in_sync.store(is_in_sync, Ordering::Relaxed);
    }

    /// Removes the kept files that are no longer needed, or no longer fit. It waits for the disk.
    pub fn review_history(&self, config: &Config) {
        // Before the first base, the manifest on disk must stay as it is.
        if self.replicates()
            && let Some(State { log, .. }) = self.lock().as_mut().filter(|state| !state.log.first_base)
        {
            self.collect_unless_disabled(&log.dir, &log.names, &mut log.manifest, config);
        }
    }

    pub(super) fn collect_unless_disabled(&self, dir: &Path, names: &Names, manifest: &mut Manifest, config: &Config) {
        if !config.aof.aof_disable_auto_gc
            && !manifest.history().is_empty()
            && let Err(why) = self.collect_except(dir, names, manifest, &self.kept(dir, manifest, config))
        {
            // The manifest on disk still names the removed files, as history.
            self.platform.warning(why.to_string());
        }
    }

    /// Removes all history but the files with these names.
    pub(super) fn collect_except(
        &self,
        dir: &Path,
        names: &Names,
        manifest: &mut Manifest,
        kept: &[PathBuf],
    ) -> Result<(), AofError> {
        let history = manifest.take_history_except(|file| kept.iter().any(|name| is_named(file, name)));
        if history.is_empty() {
            return Ok(());
        }
        self.index.lock().0.retain(|entry| !history.iter().any(|file| is_named(file, &entry.name)));
        for file in history {
            self.platform.log_step(log_text::aof::removing_history(&String::from_utf8_lossy(&file.name)));
            self.platform.disk.remove(&dir.join(disk::path(&file.name)));
        }
        Ok(write_manifest(&*self.platform.disk, dir, names, manifest)?)
    }

    /// The names of the history files to keep.
    fn kept(&self, dir: &Path, manifest: &Manifest, config: &Config) -> Vec<PathBuf> {
        let is_durable = config.has_group_guarantees() || config.replication.durability == Durability::Replicated;
        if !is_durable || self.is_group_in_sync.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let mut names =
            Vec::from_iter(self.index.lock().0.chunk_by(|a, b| a.name == b.name).map(|file| file[0].name.clone()));
        names.retain(|name| manifest.history().iter().any(|file| is_named(file, name)));
        let disk = &*self.platform.disk;
        let sizes = Vec::from_iter(names.iter().map(|name| disk.len(&dir.join(name)).unwrap_or(0)));
        let allowance = disk.space(dir).map_or(u64::MAX, |space| space.free.saturating_add(sizes.iter().sum()) / 2);
        let mut room = Some(config.replication.repl_backlog_disk_size.min(allowance));
        let dropped = sizes.iter().rposition(|size| {
            room = room.and_then(|room| room.checked_sub(*size));
            room.is_none()
        });
        names.split_off(dropped.map_or(0, |newest| newest + 1))
    }
}

fn is_named(file: &File, name: &Path) -> bool {
    disk::path(&file.name) == name
}
