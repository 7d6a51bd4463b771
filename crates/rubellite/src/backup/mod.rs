//! `rubellite restore` and `rubellite archive`: their arguments and output.

mod report;
mod restore;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;

use archive::catalog::Catalog;
use archive::plan::{Point, plan};
use archive::{Error, Store};
use indicatif::{ProgressBar, ProgressStyle};

const RESTORE: &str = "\
Usage: rubellite restore <url> <directory> [options]

Restores an archive (see archive-url) into a new or empty directory: a dump.rdb, or for a cluster one subdirectory per shard with
dump.rdb and nodes.conf. Without options it restores the latest archived time.

  --to-time <time>          Restore the writes made before this time: 2026-03-01T14:05:00Z, a local '2026-03-01 14:05:00'
                            or 14:05, or Unix seconds. Milliseconds are allowed.
  --to-offset <offset>      Restore the writes up to this replication offset. Not for several shards.
  --history <id>            Follow this replication ID, even after a replica has replaced its primary.
  --help                    Show this help.
";

const ARCHIVE: &str = "\
Usage: rubellite archive list|verify <url>

'list' shows the times that an archive can restore, its gaps, its bases, and when FLUSHALL or FLUSHDB ran. 'verify' checks every
object and rehearses a restore in a temporary directory; it exits with 1 if anything is damaged.

  --help                    Show this help.
";

/// Prints a line, which may have no reader.
fn say(line: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn fail(program: &str, cause: impl std::fmt::Display) -> i32 {
    let _ = writeln!(std::io::stderr(), "rubellite {program}: {cause}");
    1
}

/// It is drawn only on a terminal.
fn progress_bar(bytes: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{wide_bar} {bytes}/{total_bytes} {eta} {msg}");
    ProgressBar::new(bytes).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

fn wants_help(args: &[OsString]) -> bool {
    args.iter().skip(1).any(|word| word == "--help" || word == "-h")
}

fn open(url: &OsString) -> Result<(Box<dyn Store>, Catalog), String> {
    let store = archive_store::open(&url.to_string_lossy()).map_err(|error| format!("invalid URL: {error}"))?;
    let catalog = Catalog::read(&*store).map_err(|error| error.to_string())?;
    Ok((store, catalog))
}

struct Options<'a> {
    places: Vec<&'a OsString>,
    point: Point,
    history: Option<String>,
}

fn options(args: &[OsString]) -> Result<Options<'_>, String> {
    let (mut options, mut words) =
        (Options { places: Vec::new(), point: Point::Latest, history: None }, args.iter().skip(1));
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        if !text.starts_with('-') {
            options.places.push(word);
            continue;
        }
        let (name, value) = text.split_once('=').map_or((&*text, None), |(name, value)| (name, Some(value.to_owned())));
        let value = value.or_else(|| words.next().map(|value| value.to_string_lossy().into_owned()));
        match (name, value) {
            ("--to-time" | "--to-offset" | "--history", None) => return Err(format!("{name} needs a value")),
            ("--to-time" | "--to-offset", _) if options.point != Point::Latest => {
                return Err("give only one --to-time or --to-offset".to_owned());
            }
            ("--to-time", Some(value)) => {
                let time = archive::time::parse(&value, runtime::clock::unix_us() / 1000, &chrono::Local);
                options.point = Point::Time(time.map_err(|error| format!("invalid time {value:?}: {error}"))?);
            }
            ("--to-offset", Some(value)) => {
                options.point = Point::Offset(value.parse().map_err(|_| format!("invalid offset {value:?}"))?);
            }
            ("--history", value) => options.history = value,
            _ => return Err(format!("unknown option {name:?}; see --help")),
        }
    }
    Ok(options)
}

/// `rubellite restore`: the exit code.
pub fn restore_main(args: &[OsString]) -> i32 {
    if wants_help(args) {
        say(RESTORE.trim_end());
        return 0;
    }
    let run = || {
        let Options { places, mut point, history } = options(args)?;
        let [url, directory] = places[..] else { return Err("expected a URL and a directory; see --help".to_owned()) };
        restore::check_empty(Path::new(directory)).map_err(|error| error.to_string())?;
        let (store, mut catalog) = open(url)?;
        catalog.damage.iter().for_each(|damage| say(format_args!("Warning: {damage}")));
        loop {
            let Err(error) = restore::run(&*store, &catalog, point, history.as_deref(), Path::new(directory)) else {
                say(format_args!("Restored into {}", Path::new(directory).display()));
                return Ok(());
            };
            // Another base or an overlapping log may give the same data. The latest time must not silently become an earlier one.
            if let Error::Damaged { .. } = error {
                point = plan(&*store, &catalog, point, history.as_deref()).map_or(point, |plan| plan.point);
            }
            match &error {
                Error::Damaged { key, .. } if catalog.exclude(key) && point != Point::Latest => {
                    fail("restore", format_args!("{error}; trying without it"));
                }
                Error::Local(_) | Error::Store { .. } => return Err(error.to_string()),
                _ => return Err(format!("{error}\n{}", report::available(&catalog))),
            }
        }
    };
    run().map_or_else(|cause| fail("restore", cause), |()| 0)
}

/// `rubellite archive`: the exit code.
pub fn archive_main(args: &[OsString]) -> i32 {
    if wants_help(args) {
        say(ARCHIVE.trim_end());
        return 0;
    }
    type Action = fn(&dyn Store, Catalog) -> Result<bool, Error>;
    let (run, url) = match args {
        [_, action, url] if action == "list" => (report::list as Action, url),
        [_, action, url] if action == "verify" => (report::verify as Action, url),
        _ => return fail("archive", "expected 'list' or 'verify' and a URL; see --help"),
    };
    let result = open(url).and_then(|(store, catalog)| run(&*store, catalog).map_err(|error| error.to_string()));
    result.map_or_else(|cause| fail("archive", cause), |is_sound| i32::from(!is_sound))
}
