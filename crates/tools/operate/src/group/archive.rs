//! Makes a new primary the writer of its archive.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::error::{Error, Result};
use crate::upgrade::operation::{Operation, answer, attempt};
use crate::wait::Seen;

pub const TAKE_OVER: &str = "make these data the newest backup";
/// An idle writer uploads this often, or every `archive-interval` if that is longer.
const HEARTBEAT: Duration = Duration::from_secs(60);
/// A writer whose upload is this late has stopped.
const GRACE: Duration = Duration::from_secs(10);
/// After an outage of the store, a running writer uploads within this time.
const MIN_WATCH: Duration = Duration::from_secs(3);

/// The parts of `rubellite restore`. The binary supplies them, because they need a server.
#[derive(Clone, Copy)]
pub struct Backups {
    /// Checks the argument of `--to-time`, and returns it in UTC.
    pub past_time: fn(&str) -> Result<String, String>,
    /// Restores an archive to a time, into an empty directory.
    pub restore: fn(url: &str, time: &str, &Path) -> Result<(), String>,
    /// The Unix time in milliseconds of the newest log of each history in an archive.
    pub last_uploads: fn(url: &str) -> Result<Vec<i64>, String>,
}

/// Watches the archive until another server uploads to it, or the last writer's next upload is overdue.
pub fn has_other_writer(operation: &mut Operation, at: usize, url: &str, backups: Backups) -> Result<bool> {
    let period = Duration::from_secs(operation.read(at)?.config.number("archive-interval")).max(HEARTBEAT);
    let read = || (backups.last_uploads)(url).map_err(Error::Check);
    let (before, begun) = (read()?, Instant::now());
    let age_ms = before.iter().max().map_or(i64::MAX, |last| (runtime::clock::unix_us() / 1000).saturating_sub(*last));
    let watch = (period + GRACE).saturating_sub(Duration::from_millis(age_ms.max(0) as u64)).max(MIN_WATCH);
    operation.wait("watching the archive", |fleet| {
        let (elapsed, has_changed) = (begun.elapsed(), read()? != before);
        // An earlier run, or the server itself, may have taken the archive.
        let is_writer = fleet.read(at).info.number("archive_writer_epoch") > 0;
        if is_writer || has_changed || elapsed > watch {
            return Ok(Seen::Is(has_changed && !is_writer));
        }
        fleet.progress.note(at, "watched", elapsed.as_secs_f64());
        Ok(Seen::NotYet(format!("watching for {} s whether another server still writes the archive", watch.as_secs())))
    })
}

/// Returns when the server's data can be restored. The upload of a base may outlast a request.
pub fn take_over(operation: &mut Operation, at: usize) -> Result<()> {
    operation.wait("waiting for the archive", |fleet| {
        let info = match answer(fleet, at) {
            Seen::Is(server) => server.info,
            Seen::NotYet(state) => return Ok(Seen::NotYet(state)),
        };
        fleet.progress.note(at, "upload", info.real("archive_uploaded_bytes"));
        attempt(fleet, at, &["ARCHIVE", if info.is("archive_writer_epoch", "0") { "TAKEOVER" } else { "FLUSH" }])
    })
}
