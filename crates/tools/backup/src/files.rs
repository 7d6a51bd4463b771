//! Restores into a directory. Each file is loaded once as a check, and all stay in a hidden directory until they are complete.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::ToSocketAddrs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use archive::format::{BaseInfo, ID_FILE, TICKET_FILE};
use archive::{Checksum, Error};
use runtime::entropy;
use runtime::files::{create_directory, sync_directory};
use service::drive::restore::Restore;
use tempfile::TempDir;

use super::Offline;
use super::job::Job;
use super::output::{count_keys, failed, now, say};
use super::replay::Replayer;
use super::snapshots;

const DUMP: &str = "dump.rdb";
const INCOMPLETE: &str = ".incomplete-restore-";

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

pub fn restore(job: &mut Job<'_>, directory: &Path, offline: Offline) -> Result<(), Error> {
    change_addresses(job)?;
    create_directory(directory).map_err(failed(directory))?;
    let work = tempfile::Builder::new().prefix(INCOMPLETE).tempdir_in(directory).map_err(failed(directory))?;
    let (replayer, ids) = (Replayer::new(job, work.path(), offline)?, node_ids(job));
    let has_subdirectories = job.catalog.format.cluster && job.options.shards.len() != 1;
    let mut keys = 0;
    for &index in &job.chosen {
        let place = if has_subdirectories { work.path().join(job.label(index)) } else { work.path().to_owned() };
        fs::create_dir_all(&place).map_err(failed(&place))?;
        keys += write_shard(job, &replayer, index, &ids, &place)?;
    }
    job.options.check_matches(keys)?;
    give_contents(work.path(), &fs::metadata(directory).map_err(failed(directory))?);
    let names = fs::read_dir(&work).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
    let mut names: Vec<std::ffi::OsString> = names.map_err(failed(directory))?;
    // The data appear last, so that they are never without the files that describe them.
    names.sort_by_key(|name| name == DUMP);
    let published = names.iter().try_for_each(|name| fs::rename(work.path().join(name), directory.join(name)));
    published.and_then(|()| sync_directory(directory)).map_err(failed(directory))
}

/// Files that root restores are closed to other users, so they get the owner and group of the server's directory. For any
/// other user this fails, and is not needed.
fn give_contents(directory: &Path, like: &fs::Metadata) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|it| it.is_dir()) {
            give_contents(&entry.path(), like);
        }
        let _ = lchown(entry.path(), Some(like.uid()), Some(like.gid()));
    }
}

/// Returns the number of keys.
fn write_shard(
    job: &Job<'_>,
    replayer: &Replayer<'_>,
    index: usize,
    ids: &[String],
    directory: &Path,
) -> Result<u64, Error> {
    let (dump, mut info) = (directory.join(DUMP), replayer.info(index).clone());
    let shard = &job.plan.shards[index];
    let save = |restore: &mut Restore<'_>, edits: bool| {
        if edits {
            restore.retain(&job.options.selection).map_err(Error::Local)?;
            replayer.change_ttls(index, restore)?;
        }
        // In a cluster, keys may have been moved between the shards.
        if job.is_latest() && !job.edits_keys() && !job.catalog.format.cluster {
            restore.set_position(&shard.position(restore.offset()));
        }
        restore.save().map(|()| restore.keys()).map_err(Error::Local)
    };
    let (mut keys, offset) = replayer
        .run(index, &dump, |restore| Ok((save(restore, job.edits_keys() && !info.is_site)?, restore.offset())))?;
    if job.edits_keys() && info.is_site {
        // The metadata would contradict the edited keys.
        info.is_site = false;
        keys = with_loaded(replayer, &info, &dump, |restore| save(restore, true))?;
        replayer.say("Warning: the file has plain data, without the metadata of an active-active site");
    }
    let (loaded, expired) =
        with_loaded(replayer, &info, &dump, |restore| Ok((restore.keys(), restore.expired(now()))))?;
    if loaded != keys {
        return Err(Error::Local(format!("the restored file loads {loaded} keys instead of {keys}")));
    }
    let place = job.plan.shards[index].layout.as_ref().map(|layout| {
        let slots = job.plan.owners.iter().filter(|owner| **owner == Some(index)).count();
        format!("{} ({}, {slots} slots): ", job.label(index), layout.address.escape_debug())
    });
    replayer.say(format_args!("{}{}, offset {offset}", place.unwrap_or_default(), count_keys(keys)));
    if expired > 0 {
        replayer.say(format_args!("Warning: {expired} of them have expired, so a server drops them. See --hold-ttls."));
    }
    // Edited data must not become the newest backup.
    if !job.edits_keys() {
        write(&directory.join(ID_FILE), &format!("{}\n", job.catalog.format.deployment))?;
        let ticket = shard.ticket(&job.catalog.shards[shard.name], job.is_latest(), offset);
        write(&directory.join(TICKET_FILE), &ticket.to_text())?;
    }
    if job.catalog.format.cluster {
        write(&directory.join("nodes.conf"), &job.plan.nodes_conf(index, ids))?;
    }
    let omissions = job.omissions();
    if !omissions.is_empty() {
        write(
            &directory.join(statefile::PARTIAL_RESTORE.name),
            &format!("Partial restore to {}:\n{}\n", job.point(), omissions.join("\n")),
        )?;
    }
    sync_directory(directory).map_err(failed(directory))?;
    Ok(keys)
}

fn with_loaded<T>(
    replayer: &Replayer<'_>,
    info: &BaseInfo,
    dump: &Path,
    work: impl FnOnce(&mut Restore<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    snapshots::read_as(replayer.offline, info, dump, replayer.scratch()?.as_ref().map(TempDir::path), work)
}

/// New IDs keep the restored nodes apart from every other cluster. Shards that are restored separately, to the same time and
/// addresses, must agree on them.
fn node_ids(job: &Job<'_>) -> Vec<String> {
    let seed = match job.options.shards.is_empty() {
        true => format!("{} {}", entropy::seed(), entropy::seed()),
        false => {
            format!("{} {:?}", job.point(), job.options.addresses.iter().map(|(_, it)| it).collect::<BTreeSet<_>>())
        }
    };
    let id = |name: &str| {
        let mut hash = Checksum::default();
        let parts = [(); 3].map(|()| {
            hash.update(format!("{seed} {name}").as_bytes());
            hash.finish()
        });
        parts.concat()[..40].to_owned()
    };
    job.plan.shards.iter().map(|shard| id(shard.name)).collect()
}

fn change_addresses(job: &mut Job<'_>) -> Result<(), Error> {
    let options = job.options;
    for (shard, address) in &options.addresses {
        let index = job.index_of(shard)?;
        let Some(layout) = &mut job.plan.shards[index].layout else {
            return Err(Error::Local("--address is only for the archive of a cluster".to_owned()));
        };
        layout.address =
            resolve(address).map_err(|cause| Error::Local(format!("invalid address {address:?}: {cause}")))?;
    }
    let mut seen = BTreeSet::new();
    match job.plan.shards.iter().flat_map(|shard| &shard.layout).find(|layout| !seen.insert(&layout.address)) {
        Some(layout) if !options.addresses.is_empty() => {
            Err(Error::Local(format!("two shards have the address {:?}", layout.address)))
        }
        Some(layout) => {
            say(format_args!("Warning: two shards have the address {:?}. See --address.", layout.address));
            Ok(())
        }
        None => Ok(()),
    }
}

/// From `host:port[@bus-port]` to the form of `nodes.conf`.
fn resolve(address: &str) -> std::io::Result<String> {
    let (place, bus) = address.split_once('@').map_or((address, None), |(place, bus)| (place, Some(bus)));
    let place = place.to_socket_addrs()?.min_by_key(|it| it.is_ipv6()).ok_or(ErrorKind::NotFound)?;
    let bus = bus.map_or(place.port().checked_add(newtypes::BUS_PORT_OFFSET), |bus| bus.parse().ok());
    let bus = bus.ok_or_else(|| std::io::Error::other("it needs a valid @bus-port"))?;
    Ok(format!("{}:{}@{bus}", place.ip(), place.port()))
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    fs::write(path, text).and_then(|()| File::open(path)?.sync_all()).map_err(failed(path))
}
