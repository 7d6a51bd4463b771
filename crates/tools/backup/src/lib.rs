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

use std::ffi::{OsStr, OsString};
use std::path::Path;

use archive::catalog::Catalog;
use archive::format::BaseInfo;
use archive::plan::Point;
use archive::{Error, Store};
use archive_store::Retries;
use command::registry::Registry;
use node::server::Server;

use self::job::Job;
use self::live::Writer;
use self::options::Options;
use self::output::{complain, failed, say};

/// Builds an empty server without threads or sockets, which can hold this base and saves to `dump`. A cluster node
/// keeps its own state in the directory `scratch`. The binary supplies it, because it implements the platform.
pub type Offline = fn(Registry, &BaseInfo, dump: &Path, scratch: Option<&Path>) -> Result<Server, String>;

const ARCHIVE: &str = "\
Usage: rubellite archive list|verify <url or directory>

'list' shows the times that an archive can restore, its gaps, its bases, and when FLUSHALL or FLUSHDB ran. 'verify' checks every
object and rehearses a restore in a temporary directory; it exits with 1 if anything is damaged.

  --help                    Show this help.
";

fn fail(program: &str, cause: impl std::fmt::Display) -> i32 {
    complain(format_args!("rubellite {program}: {cause}"));
    1
}

fn wants_help(args: &[OsString]) -> bool {
    args.iter().skip(1).any(|word| word == "--help" || word == "-h")
}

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

/// `rubellite restore`: the exit code.
pub fn restore_main(args: &[OsString], offline: Offline) -> i32 {
    if wants_help(args) {
        say(options::help().trim_end());
        return 0;
    }
    let result = Options::parse(&args[1..]).map_err(Error::Local).and_then(|options| restore(&options, offline));
    result.map_or_else(|cause| fail("restore", cause), |()| 0)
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
    let mut words: Vec<OsString> = vec![url.into(), directory.into()];
    words.extend(time.into_iter().flat_map(|time| ["--to-time".into(), time.into()]));
    let mut options = Options::parse(&words).map_err(Error::Local)?;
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
                fail("restore", format_args!("{error}; trying without it"));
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

/// `rubellite archive`: the exit code.
pub fn archive_main(args: &[OsString], offline: Offline) -> i32 {
    if wants_help(args) {
        say(ARCHIVE.trim_end());
        return 0;
    }
    let result = match args {
        [_, action, url] if action == "list" => open(url).and_then(|(store, catalog)| report::list(&*store, catalog)),
        [_, action, url] if action == "verify" => {
            open(url).and_then(|(store, catalog)| report::verify(&*store, catalog, offline))
        }
        _ => return fail("archive", "expected 'list' or 'verify' and a URL; see --help"),
    };
    result.map_or_else(|cause| fail("archive", cause), |is_sound| i32::from(!is_sound))
}
