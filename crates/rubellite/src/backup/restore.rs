//! Turns a plan into files.
//!
//! The first pass replays each shard and saves it. The second loads each file as a check, and adds the keys that `MIGRATE` had already
//! moved out of its slots. Only one shard is in memory at a time. The files stay in a hidden directory until all are complete.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use archive::catalog::{Catalog, Shard};
use archive::format::ID_FILE;
use archive::plan::{self, Plan, Point};
use archive::read::Target;
use archive::time::{AHEAD_MS, Utc};
use archive::{Error, Store};
use newtypes::Slot;
use node::drive::restore::{MovedKey, Restore};
use runtime::entropy;

use super::{progress_bar, say};
use crate::server::offline;

const DUMP: &str = "dump.rdb";
const INCOMPLETE: &str = ".incomplete-restore-";
/// A difference between the ends of the shards that is worth a warning.
const LAGGING_MS: i64 = 10_000;

fn failed(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Local(format!("{}: {error}", path.display()))
}

/// A directory that does not exist is empty, and so is a new file system.
pub fn check_empty(directory: &Path) -> Result<(), Error> {
    let mut entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(failed(directory))?.flatten().map(|entry| entry.file_name()),
    };
    let Some(name) = entries.find(|name| name != "lost+found") else { return Ok(()) };
    let advice = match name.as_encoded_bytes().starts_with(INCOMPLETE.as_bytes()) {
        true => ", left by an interrupted restore; empty the directory",
        false => "; restore into a new directory",
    };
    Err(Error::Local(format!("{} is not empty: it contains {name:?}{advice}", directory.display())))
}

pub fn run(
    store: &dyn Store,
    catalog: &Catalog,
    point: Point,
    history: Option<&str>,
    directory: &Path,
) -> Result<(), Error> {
    let plan = plan::plan(store, catalog, point, history)?;
    match plan.point {
        Point::Time(time) => say(format_args!("Restoring to {}", Utc(time))),
        Point::Offset(offset) => say(format_args!("Restoring to offset {offset}")),
        Point::Latest => {}
    }
    explain(catalog, &plan, point == Point::Latest && history.is_none());
    fs::create_dir_all(directory).map_err(failed(directory))?;
    let work = tempfile::Builder::new().prefix(INCOMPLETE).tempdir_in(directory).map_err(failed(directory))?;
    // A cluster's shards are published with their directories, and a single server's files one by one, the data last.
    let mut names: Vec<String> = (1..=plan.shards.len()).map(|number| format!("shard-{number}")).collect();
    restore_shards(store, catalog, &plan, work.path(), &names)?;
    let mut from = work.path().to_owned();
    if !catalog.format.cluster {
        from.extend(names.first());
        names = vec![ID_FILE.to_owned(), DUMP.to_owned()];
    }
    names.iter().try_for_each(|name| fs::rename(from.join(name), directory.join(name))).map_err(failed(directory))?;
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(failed(directory))
}

/// Says where the result may not be what the user expects.
fn explain(catalog: &Catalog, plan: &Plan<'_>, is_latest: bool) {
    for (shard, number) in plan.shards.iter().zip(1..) {
        let name = if catalog.format.cluster { format!("shard-{number}") } else { "the primary".to_owned() };
        if let (Point::Time(time), true) = (shard.point, shard.point != plan.point) {
            say(format_args!("Restoring {name} to {}, when keys that were moving had reached it", Utc(time)));
        }
        if let Some(ended) = shard.outlived().map(Utc) {
            say(format_args!("Warning: a replica of {name} was promoted, and archived until {ended}. It is left out."));
        }
        if let Some(last) = shard.before_restart(&catalog.shards[shard.name]).filter(|_| is_latest).map(Utc) {
            say(format_args!("Warning: {name} has restarted. If it lost data then, restore with --to-time {last}"));
        }
    }
    let Some(newest) = catalog.shards.values().flat_map(Shard::ranges).map(|(_, last)| last).max() else { return };
    if is_latest && matches!(plan.point, Point::Time(time) if newest - time > LAGGING_MS) {
        say(format_args!("Warning: some shards are archived up to {}, but others end here.", Utc(newest)));
    }
    if newest - runtime::clock::unix_us() / 1000 > AHEAD_MS {
        say(format_args!(
            "Warning: the archive reaches {}. A clock was ahead, so its times are unreliable.",
            Utc(newest)
        ));
    }
}

fn restore_shards(
    store: &dyn Store,
    catalog: &Catalog,
    plan: &Plan<'_>,
    work: &Path,
    names: &[String],
) -> Result<(), Error> {
    let infos = plan.shards.iter().map(|shard| shard.base_info(store)).collect::<Result<Vec<_>, _>>()?;
    let bar = progress_bar(
        plan.shards
            .iter()
            .zip(&infos)
            .map(|(shard, info)| shard.log_bytes().saturating_add(info.size))
            .fold(0, u64::saturating_add),
    );
    let with_server = |index: usize, job: &mut dyn FnMut(&mut Restore<'_>) -> Result<(), Error>| {
        let scratch = tempfile::tempdir_in(work).map_err(failed(work))?;
        let scratch = Some(scratch.path()).filter(|_| catalog.format.cluster);
        let server = offline(&infos[index], &work.join(&names[index]).join(DUMP), scratch).map_err(Error::Local)?;
        job(&mut Restore::new(&server))
    };
    let mut moved: Vec<Vec<MovedKey>> = plan.shards.iter().map(|_| Vec::new()).collect();
    let mut results = Vec::new();
    for (index, shard) in plan.shards.iter().enumerate() {
        fs::create_dir(work.join(&names[index])).map_err(failed(work))?;
        with_server(index, &mut |restore| {
            shard.restore(store, &infos[index], restore, &|bytes| bar.inc(bytes))?;
            for (slot, owner) in Slot::all().zip(&plan.owners).filter(|(_, owner)| **owner != Some(index)) {
                let keys = restore.remove_slot(slot, plan.imports(index, slot.number())).map_err(Error::Local)?;
                if let Some(owner) = owner {
                    moved[*owner].extend(keys);
                }
            }
            results.push((restore.keys(), restore.offset()));
            restore.save().map_err(Error::Local)
        })?;
    }
    bar.set_message("checking");
    let new_id = |_| format!("{:016x}{:016x}{:08x}", entropy::seed(), entropy::seed(), entropy::seed() as u32);
    let ids: Vec<String> = names.iter().map(new_id).collect();
    for (index, (keys, offset)) in results.into_iter().enumerate() {
        let directory = work.join(&names[index]);
        with_server(index, &mut |restore| {
            let keys = check_and_merge(restore, &directory.join(DUMP), keys, &moved[index])?;
            let place = plan.shards[index].layout.as_ref().map(|layout| {
                let slots = plan.owners.iter().filter(|owner| **owner == Some(index)).count();
                format!("{} ({}, {slots} slots): ", names[index], layout.address.escape_debug())
            });
            bar.suspend(|| say(format_args!("{}{keys} keys, offset {offset}", place.unwrap_or_default())));
            Ok(())
        })?;
        write(&directory.join(ID_FILE), &format!("{}\n", catalog.format.deployment))?;
        if catalog.format.cluster {
            write(&directory.join("nodes.conf"), &plan.nodes_conf(index, &ids))?;
        }
        File::open(&directory).and_then(|directory| directory.sync_all()).map_err(failed(&directory))?;
    }
    bar.finish_and_clear();
    Ok(())
}

/// Returns the number of keys in the file at the end.
fn check_and_merge(restore: &mut Restore<'_>, dump: &Path, keys: u64, moved: &[MovedKey]) -> Result<u64, Error> {
    let (mut file, mut buffer) = (File::open(dump).map_err(failed(dump))?, vec![0; 1 << 20]);
    while let len @ 1.. = file.read(&mut buffer).map_err(failed(dump))? {
        restore.snapshot(&buffer[..len]).map_err(Error::Local)?;
    }
    restore.end_snapshot().map_err(Error::Local)?;
    if restore.keys() != keys {
        return Err(Error::Local(format!("the restored file loads {} keys instead of {keys}", restore.keys())));
    }
    if !moved.is_empty() {
        moved.iter().try_for_each(|key| restore.add(key)).and_then(|()| restore.save()).map_err(Error::Local)?;
    }
    Ok(restore.keys())
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    fs::write(path, text).and_then(|()| File::open(path)?.sync_all()).map_err(failed(path))
}
