//! Makes a new primary the writer of its archive.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use cluster_admin::SlotSet;
use inspect::picture::Server;

use crate::error::{Error, Result};
use crate::upgrade::operation::{Operation, attempt};
use crate::wait::Seen;

pub const TAKE_OVER: &str = "make these data the newest backup";
/// The fields of `INFO` with a server's replication IDs.
pub const HISTORIES: [&str; 2] = ["master_replid", "master_replid2"];
const WRITER_EPOCH: &str = "archive_writer_epoch";
/// An idle writer uploads this often, or every `archive-interval` if that is longer.
const HEARTBEAT: Duration = Duration::from_secs(60);
/// A writer whose upload is this late has stopped.
const GRACE: Duration = Duration::from_secs(10);
/// After an outage of the store, a running writer uploads within this time.
const MIN_WATCH: Duration = Duration::from_secs(3);

type Outcome<T> = Result<T, String>;

/// The parts of `rubellite restore`. The binary supplies them, because they need a server.
#[derive(Clone, Copy)]
pub struct Backups {
    /// Checks the argument of `--to-time`, and returns it in UTC.
    pub past_time: fn(&str) -> Outcome<String>,
    /// Restores an archive into an empty directory, by default to the latest time, and returns that time. The shards of a
    /// cluster get the first of the addresses, and the subdirectories `shard-1` and so on.
    pub restore: fn(url: &str, time: Option<&str>, addresses: &[String], &Path) -> Outcome<String>,
    /// The IDs of the archived shards that were the last to have any of these slots.
    pub last_owners: fn(url: &str, &SlotSet) -> Outcome<Vec<String>>,
    /// Restores the latest data of one shard into an empty directory, and returns their time.
    pub restore_lost: fn(url: &str, id: &str, &Path) -> Outcome<String>,
    /// The Unix time in milliseconds of the newest log of each history in an archive, by its replication ID.
    pub last_uploads: fn(url: &str) -> Outcome<BTreeMap<String, i64>>,
}

/// Watches the archive until a server of another deployment uploads to it, or the last writer's next upload is overdue.
/// Each of `shards` has the indexes of its servers.
pub fn has_other_writer(operation: &mut Operation, shards: &[Vec<usize>], url: &str, backups: Backups) -> Result<bool> {
    let period = Duration::from_secs(operation.read(0)?.config.number("archive-interval")).max(HEARTBEAT);
    let read = || (backups.last_uploads)(url).map_err(Error::Check);
    let (before, begun, begun_ms) = (read()?, Instant::now(), runtime::clock::unix_us() / 1000);
    let mut own = BTreeSet::new();
    operation.wait("watching the archive", |fleet| {
        let (elapsed, uploads, servers) = (begun.elapsed(), read()?, fleet.read_all().servers);
        own.extend(servers.iter().flat_map(|it| HISTORIES.map(|name| it.info.text(name).to_owned())));
        let others = || uploads.iter().filter(|(id, _)| !own.contains(*id));
        let has_changed = others().any(|(id, time)| before.get(id) != Some(time));
        let age_ms = others().map(|(_, time)| begun_ms.saturating_sub(*time)).min().unwrap_or(i64::MAX);
        let watch = (period + GRACE).saturating_sub(Duration::from_millis(age_ms.max(0) as u64)).max(MIN_WATCH);
        // An earlier run, or the servers themselves, may have taken the archive.
        let is_writer = shards.iter().all(|it| it.iter().any(|at| servers[*at].info.number(WRITER_EPOCH) > 0));
        if is_writer || has_changed || elapsed > watch {
            return Ok(Seen::Is(has_changed && !is_writer));
        }
        fleet.progress.note(0, "watched", elapsed.as_secs_f64());
        Ok(Seen::NotYet(format!("watching for {} s whether another server still writes the archive", watch.as_secs())))
    })
}

/// Returns when the data of the primary among these servers can be restored. The upload of a base may outlast a request.
pub fn take_over(operation: &mut Operation, shard: &[usize]) -> Result<()> {
    operation.wait("waiting for the archive", |fleet| {
        let mut servers = shard.iter().map(|at| (*at, fleet.read(*at)));
        let Some((at, Server { info, .. })) = servers.find(|(_, it)| it.failure().is_none() && !it.is_replica()) else {
            return Ok(Seen::NotYet(format!("the primary of {} does not answer", fleet.names[shard[0]])));
        };
        fleet.progress.note(at, "upload", info.real("archive_uploaded_bytes"));
        match attempt(fleet, at, &["ARCHIVE", if info.is(WRITER_EPOCH, "0") { "TAKEOVER" } else { "FLUSH" }]) {
            // A cluster spreads its primaries by failovers.
            Err(error) if fleet.read(at).is_replica() => Ok(Seen::NotYet(error.to_string())),
            seen => seen,
        }
    })
}
