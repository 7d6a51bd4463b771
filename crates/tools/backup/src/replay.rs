//! Builds the data of the chosen shards in memory, one shard at a time.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use archive::Error;
use archive::format::BaseInfo;
use indicatif::ProgressBar;
use newtypes::Slot;
use service::drive::restore::{Comparison, LastComparison, MovedKey, Restore};
use tempfile::TempDir;

use super::Offline;
use super::job::Job;
use super::output::{count_keys, failed, progress_bar, say};

pub struct Replayer<'a> {
    job: &'a Job<'a>,
    pub offline: Offline,
    /// For temporary files.
    work: &'a Path,
    infos: BTreeMap<usize, BaseInfo>,
    /// For each shard, the keys that `MIGRATE` had already moved out of its slots.
    moved: BTreeMap<usize, Vec<MovedKey>>,
    bar: ProgressBar,
}

impl<'a> Replayer<'a> {
    /// If a chosen shard was in the middle of a `MIGRATE`, this replays the target to fetch the keys back.
    pub fn new(job: &'a Job<'a>, work: &'a Path, offline: Offline) -> Result<Self, Error> {
        let plan = &job.plan;
        let imported = |index: usize| {
            let owned = Slot::all().zip(&plan.owners).filter_map(|(slot, owner)| Some((slot, (*owner)?)));
            owned.filter(move |(slot, owner)| {
                *owner != index && job.chosen.contains(owner) && plan.imports(index, slot.number())
            })
        };
        let importers: Vec<usize> = (0..plan.shards.len()).filter(|index| imported(*index).next().is_some()).collect();
        let (mut infos, mut bytes) = (BTreeMap::new(), 0_u64);
        for &index in importers.iter().chain(&job.chosen) {
            let info = plan.shards[index].base_info(job.store)?;
            bytes = bytes.saturating_add(info.size).saturating_add(plan.shards[index].log_bytes);
            infos.insert(index, info);
        }
        let databases = infos.values().map(|info| info.databases).max().unwrap_or(0);
        if let Some(db) = job.options.selection.databases.iter().find(|db| **db >= databases) {
            return Err(Error::Local(format!("there is no database {db}: the archived server has {databases}")));
        }
        let replayer = Replayer { job, offline, work, infos, moved: BTreeMap::new(), bar: progress_bar(bytes) };
        let mut moved = BTreeMap::<usize, Vec<MovedKey>>::new();
        for index in importers {
            replayer.replay(index, work, None, |restore| {
                for (slot, owner) in imported(index) {
                    moved.entry(owner).or_default().extend(restore.remove_slot(slot, true).map_err(Error::Local)?);
                }
                Ok(())
            })?;
        }
        Ok(Replayer { moved, ..replayer })
    }

    /// Calls `work` with exactly the keys of a chosen shard. If it saves them, they go to `dump`.
    pub fn run<T>(
        &self,
        index: usize,
        dump: &Path,
        work: impl FnOnce(&mut Restore<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut last = LastComparison::default();
        if self.job.options.compares {
            self.job.plan.shards[index].read_stream(self.job.store, self.info(index), &mut last)?;
            if last.found.is_none() {
                let name = self.job.label(index);
                self.say(format_args!(
                    "Not compared with {name}: no DURABILITY COMPARE has finished since its newest base"
                ));
            }
        }
        self.replay(index, dump, last.found.map(|it| it.offset), |restore| {
            last.found.map_or(Ok(()), |comparison| self.compare(index, comparison, restore))?;
            self.remove_foreign_slots(index, restore)?;
            self.moved.get(&index).into_iter().flatten().try_for_each(|key| restore.add(key)).map_err(Error::Local)?;
            work(restore)
        })
    }

    /// Keys that `MIGRATE` had brought here are restored with their slot's owner, which may not be chosen.
    fn remove_foreign_slots(&self, index: usize, restore: &mut Restore<'_>) -> Result<(), Error> {
        let Job { plan, chosen, .. } = self.job;
        for (slot, owner) in Slot::all().zip(&plan.owners).filter(|(_, owner)| **owner != Some(index)) {
            let source = owner.filter(|owner| !chosen.contains(owner) && plan.imports(index, slot.number()));
            let moved = restore.remove_slot(slot, source.is_some()).map_err(Error::Local)?;
            if let Some(source) = source.filter(|_| !moved.is_empty()) {
                self.say(format_args!(
                    "Warning: this leaves out {} of slot {}, which was migrating. To get them, restore --shard {}",
                    count_keys(moved.len() as u64),
                    slot.number(),
                    plan.shards[source].name,
                ));
            }
        }
        Ok(())
    }

    /// Applies the options for TTLs.
    pub fn change_ttls(&self, index: usize, restore: &mut Restore<'_>) -> Result<(), Error> {
        let Job { store, options, plan, .. } = self.job;
        let time = plan.shards[index].data_time(*store)?;
        options
            .ttls(time)
            .map_or(Ok(()), |ttls| restore.change_ttls(&options.selection, ttls, time).map_err(Error::Local))
    }

    pub fn info(&self, index: usize) -> &BaseInfo {
        &self.infos[&index]
    }

    /// In a cluster, a directory for the state of an offline node.
    pub fn scratch(&self) -> Result<Option<TempDir>, Error> {
        self.job.catalog.format.cluster.then(|| tempfile::tempdir_in(self.work)).transpose().map_err(failed(self.work))
    }

    /// Prints a line above the progress bar.
    pub fn say(&self, line: impl Display) {
        self.bar.suspend(|| say(line));
    }

    fn compare(&self, index: usize, comparison: Comparison, restore: &Restore<'_>) -> Result<(), Error> {
        let (name, Comparison { offset, digest }) = (self.job.label(index), comparison);
        if restore.digest != Some(digest) {
            return Err(Error::Local(format!(
                "the restored data differ from those that {name} had at offset {offset}. Run 'rubellite compare' to \
                 check its replicas, then ARCHIVE BASE to store its current data, and DURABILITY COMPARE to check those"
            )));
        }
        self.say(format_args!("The restored data equal those that {name} had at offset {offset}: digest {digest}"));
        Ok(())
    }

    fn replay<T>(
        &self,
        index: usize,
        dump: &Path,
        hashes_at: Option<u64>,
        work: impl FnOnce(&mut Restore<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (info, scratch, registry) =
            (self.info(index), self.scratch()?, self.job.options.registry().map_err(Error::Local)?);
        let server = (self.offline)(registry, info, dump, scratch.as_ref().map(TempDir::path)).map_err(Error::Local)?;
        let mut restore = Restore::new(&server);
        restore.hashes_at = hashes_at;
        self.job.plan.shards[index].restore(self.job.store, info, &mut restore, &|bytes| self.bar.inc(bytes))?;
        work(&mut restore)
    }
}
