//! `rubellite restore` and `rubellite archive`.
//!
//! ```text
//!   options ─► job ─► replay ─┬─► files             a directory
//!           └─► snapshots ────┴─► live ─► router    a running deployment
//! ```

#![forbid(unsafe_code)]

mod files;
mod job;
mod live;
mod options;
mod output;
mod replay;
mod report;
mod router;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::Path;

use archive::catalog::Catalog;
use archive::format::BaseInfo;
use archive::plan::{Point, Scope, plan_for};
use archive::{Error, Store};
use archive_store::Retries;
use arguments::{Arguments, Failure, Grammar};
use command::registry::Registry;
use newtypes::SlotSet;
use node::server::Server;

use self::job::Job;
use self::live::Writer;
use self::options::Options;
pub use self::options::RESTORE_FLAGS;
use self::output::{complain, failed, say};

/// Builds an empty server without threads or sockets, which can hold this base and saves to `dump`. A cluster node
/// keeps its own state in the directory `scratch`. The binary supplies it, because it implements the platform.
pub type Offline = fn(Registry, &BaseInfo, dump: &Path, scratch: Option<&Path>) -> Result<Server, String>;

pub const ARCHIVE: Grammar = Grammar {
    usage: "\
Usage: rubellite archive list|verify <url or directory>

'list' shows the times that an archive can restore, its gaps, its bases, and when FLUSHALL or FLUSHDB ran. 'verify' checks every
object and rehearses a restore in a temporary directory; it exits with 1 if anything is damaged, or if the restored data differ
from the primary's in the last comparison that the logs hold.
",
    operands: (2, "'list' or 'verify' and a URL"),
    ..Grammar::EMPTY
};

fn open(url: &OsStr) -> Result<(Box<dyn Store>, Catalog), Error> {
    let retries = Retries::Patient(|error| complain(format_args!("Waiting for the store: {error}")));
    let mut url = url.to_string_lossy().into_owned();
    if !url.contains("://") {
        let path = Path::new(&url);
        url = format!("file://{}", path.canonicalize().map_err(failed(path))?.display());
    }
    let store = archive_store::open_with(&url, retries);
    let store = store.map_err(|error| Error::Local(format!("invalid URL: {error}")))?;
    let catalog = Catalog::read(&*store)?;
    Ok((store, catalog))
}

/// Runs `rubellite restore`.
pub fn restore_main(arguments: Arguments, offline: Offline) -> Result<(), Failure> {
    let options = Options::read(arguments)?;
    match options.directory() {
        Some(directory) => restore_files(&options, directory, offline).map(drop),
        None => restore_live(&options, offline),
    }
    .map_err(Failure::of)
}

fn restore_live(options: &Options, offline: Offline) -> Result<(), Error> {
    let mut writer = Writer::connect(options, offline)?;
    let result = match options.snapshots.is_empty() {
        true => run_jobs(options, |job| writer.restore(job)),
        false => options.snapshots.iter().try_for_each(|file| writer.restore_snapshot(file)),
    };
    writer.finish(result)
}

/// Returns the point that it has restored, as text.
fn restore_files(options: &Options, directory: &Path, offline: Offline) -> Result<String, Error> {
    files::check_empty(directory)?;
    let mut point = String::new();
    run_jobs(options, |job| {
        point = job.point();
        files::restore(job, directory, offline)
    })?;
    say(format_args!("Restored into {}", directory.display()));
    Ok(point)
}

/// An argument of `--to-time` in UTC, so that each moment has one spelling. A time in the future is an error.
pub fn past_time(text: &str) -> Result<String, String> {
    let time = archive::time::Utc(options::time(text)?);
    if time.0 > output::now() { Err(format!("{time} is in the future")) } else { Ok(time.to_string()) }
}

/// The history of each shard's writer, and the Unix time in milliseconds up to which its log is uploaded.
pub fn last_uploads(url: &str) -> Result<BTreeMap<String, i64>, String> {
    let store = archive_store::open(url).map_err(|error| error.to_string())?;
    archive::last_uploads(&*store).map_err(|error| error.to_string())
}

/// The IDs of the archived shards that were the last to have any of these slots.
pub fn last_owners(url: &str, slots: &SlotSet) -> Result<Vec<String>, Error> {
    let (store, catalog) = open(url.as_ref())?;
    let plan = plan_for(&*store, &catalog, Point::Latest, None, &Scope { allows_partial: true, ..Scope::default() })?;
    let owners = BTreeSet::from_iter(slots.iter().filter_map(|slot| *plan.owners.get(slot.index())?));
    Ok(owners.into_iter().map(|index| plan.shards[index].name.to_owned()).collect())
}

/// Restores the latest data of the shard with this ID, whatever the others have. Returns their time.
pub fn restore_lost_shard(url: &str, id: &str, directory: &Path, offline: Offline) -> Result<String, Error> {
    let mut options = Options::of(url, None, directory)?;
    options.shards.push(id.to_owned());
    restore_files(&options, directory, offline)
}

/// Restores all shards, by default to the latest time, and returns that time. The shards of a cluster get the first of
/// `addresses`, which is otherwise empty.
pub fn restore_all(
    url: &str,
    time: Option<&str>,
    addresses: &[String],
    directory: &Path,
    offline: Offline,
) -> Result<String, Error> {
    let mut options = Options::of(url, time, directory)?;
    let (point, shards) =
        whole_plan(&options, |shards| shards <= addresses.len() && (shards > 0 || addresses.is_empty()))?;
    if shards == 0 {
        // A file of the latest time has a replication position, and would pass for the former data.
        options.point = Some(point);
    }
    options.set_addresses(&addresses[..shards]);
    restore_files(&options, directory, offline)
}

/// Restores one shard, counted from 0, of a new deployment. `addresses` has one entry for each shard of a cluster, and is otherwise
/// empty. It fails unless the whole archive covers the time and has that layout, so that all shards agree on the result.
pub fn restore_shard(
    url: &str,
    time: Option<&str>,
    shard: usize,
    addresses: &[String],
    directory: &Path,
    offline: Offline,
) -> Result<(), Error> {
    let mut options = Options::of(url, time, directory)?;
    let (_, shards) = whole_plan(&options, |shards| shards == addresses.len())?;
    options.shards.extend((shards > 0).then(|| (shard + 1).to_string()));
    options.set_addresses(addresses);
    restore_files(&options, directory, offline).map(drop)
}

/// The point of a restore of all shards, and their number, which is 0 without a cluster. It fails unless that number `fits`.
fn whole_plan(options: &Options, fits: impl Fn(usize) -> bool) -> Result<(Point, usize), Error> {
    let (store, catalog) = open(options.url())?;
    let whole =
        Job::new(&*store, &catalog, options, options.point.unwrap_or(Point::Latest), &[]).map_err(
            |error| match error {
                Error::Empty => error,
                _ => Error::Local(format!("{error}\n{}", report::available(&catalog))),
            },
        )?;
    match if catalog.format.cluster { whole.plan.shards.len() } else { 0 } {
        shards if fits(shards) => Ok((whole.plan.point, shards)),
        0 => Err(Error::Local("the archive is not that of a cluster".to_owned())),
        shards => Err(Error::Local(format!("the archive needs a cluster of {shards} shards"))),
    }
}

/// Plans again after each damaged object, because another base or an overlapping log may give the same data.
fn run_jobs(options: &Options, mut run: impl FnMut(&mut Job<'_>) -> Result<(), Error>) -> Result<(), Error> {
    let (store, mut catalog) = open(options.url())?;
    catalog.damage.iter().for_each(|damage| say(format_args!("Warning: {damage}")));
    let mut point = options.point.unwrap_or(Point::Latest);
    let mut damaged = Vec::new();
    loop {
        let result = Job::new(&*store, &catalog, options, point, &damaged).and_then(|mut job| {
            // The latest time must not silently become an earlier one.
            point = job.plan.point;
            job.announce();
            run(&mut job)
        });
        let Err(error) = result else { return Ok(()) };
        let advice = match &error {
            Error::Damaged { key, .. }
                if catalog.exclude(&*store, key)? && (point != Point::Latest || options.allows_partial) =>
            {
                complain(format_args!("rubellite restore: {error}; trying without it"));
                damaged.push(key.clone());
                continue;
            }
            Error::Local(_) | Error::Store { .. } => return Err(error),
            Error::SeveralShards => ", or choose one with --shard",
            _ if options.allows_partial => "",
            Error::Slots { .. } | Error::Moving { .. } => {
                ". Choose shards with --shard, or restore what there is with --partial"
            }
            Error::Time(_) => ". With --partial the last earlier time is restored, if there is one",
            _ => "",
        };
        return Err(Error::Local(format!("{error}{advice}\n{}", report::available(&catalog))));
    }
}

/// Runs `rubellite archive`.
pub fn archive_main(mut arguments: Arguments, offline: Offline) -> Result<(), Failure> {
    let (action, url) = (arguments.operand()?, arguments.operand()?);
    let is_sound = match action.to_str() {
        Some("list") => open(&url).and_then(|(store, catalog)| report::list(&*store, catalog)),
        Some("verify") => open(&url).and_then(|(store, catalog)| report::verify(&*store, catalog, offline)),
        _ => return Err(ARCHIVE.expected().into()),
    };
    is_sound.map_err(Failure::of)?.then_some(()).ok_or(Failure::Reported(1))
}
