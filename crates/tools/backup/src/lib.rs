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

use std::ffi::OsStr;
use std::path::Path;

use archive::catalog::Catalog;
use archive::format::BaseInfo;
use archive::plan::Point;
use archive::{Error, Store};
use archive_store::Retries;
use arguments::{Arguments, Failure, Grammar};
use command::registry::Registry;
use node::server::Server;

use self::job::Job;
use self::live::Writer;
pub use self::options::RESTORE_FLAGS;
use self::options::{Options, RESTORE};
use self::output::{complain, failed, say};

/// Builds an empty server without threads or sockets, which can hold this base and saves to `dump`. A cluster node
/// keeps its own state in the directory `scratch`. The binary supplies it, because it implements the platform.
pub type Offline = fn(Registry, &BaseInfo, dump: &Path, scratch: Option<&Path>) -> Result<Server, String>;

pub const ARCHIVE: Grammar = Grammar {
    usage: "\
Usage: rubellite archive list|verify <url or directory>

'list' shows the times that an archive can restore, its gaps, its bases, and when FLUSHALL or FLUSHDB ran. 'verify' checks every
object and rehearses a restore in a temporary directory; it exits with 1 if anything is damaged.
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
    restore(&Options::read(arguments)?, offline).map_err(Failure::of)
}

fn restore(options: &Options, offline: Offline) -> Result<(), Error> {
    let Some(directory) = options.directory() else {
        let mut writer = Writer::connect(options, offline)?;
        let result = match options.snapshots.is_empty() {
            true => run_jobs(options, |job| writer.restore(job)),
            false => options.snapshots.iter().try_for_each(|file| writer.restore_snapshot(file)),
        };
        return writer.finish(result);
    };
    files::check_empty(directory)?;
    run_jobs(options, |job| files::restore(job, directory, offline))?;
    say(format_args!("Restored into {}", directory.display()));
    Ok(())
}

/// An argument of `--to-time` in UTC, so that each moment has one spelling. A time in the future is an error.
pub fn past_time(text: &str) -> Result<String, String> {
    let time = archive::time::Utc(options::time(text)?);
    if time.0 > output::now() { Err(format!("{time} is in the future")) } else { Ok(time.to_string()) }
}

/// For each history in an archive, the Unix time in milliseconds up to which its log is uploaded.
pub fn last_uploads(url: &str) -> Result<Vec<i64>, String> {
    let store = archive_store::open(url).map_err(|error| error.to_string())?;
    let shards = archive::catalog::Catalog::read(&*store).map_err(|error| error.to_string())?.shards;
    let histories = shards.values().flat_map(|shard| shard.histories.values());
    Ok(histories.filter_map(|history| history.logs.iter().map(|(log, _)| log.until).max()).collect())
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
    let words = time.into_iter().flat_map(|time| ["--to-time", time]).chain(["--", url]).map(OsStr::new);
    let arguments = RESTORE.arguments(words.chain([directory.as_os_str()]));
    let mut options = arguments.and_then(Options::read).map_err(Error::Local)?;
    let (store, catalog) = open(options.url())?;
    let whole = Job::new(&*store, &catalog, &options, options.point.unwrap_or(Point::Latest), &[]).map_err(
        |error| match error {
            Error::Empty => error,
            _ => Error::Local(format!("{error}\n{}", report::available(&catalog))),
        },
    )?;
    let shards = if catalog.format.cluster { whole.plan.shards.len() } else { 0 };
    if shards != addresses.len() {
        return Err(Error::Local(match shards {
            0 => "the archive is not that of a cluster".to_owned(),
            _ => format!("the archive needs a cluster of {shards} shards"),
        }));
    }
    options.shards.extend(catalog.format.cluster.then(|| (shard + 1).to_string()));
    options.addresses = (1..=shards).map(|number| number.to_string()).zip(addresses.iter().cloned()).collect();
    restore(&options, offline)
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
                if catalog.exclude(key) && (point != Point::Latest || options.allows_partial) =>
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
