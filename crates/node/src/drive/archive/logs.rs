//! The thread that uploads logs, and answers the clients that wait for the archive.

use std::path::Path;
use std::time::Duration;

use ::archive::format::ID_FILE;
use ::archive::time::{AHEAD_MS, Utc};
use ::archive::{Error, Situation, Store, Uploader};
use resp::error::persistence::{ARCHIVE_NOT_BEGUN, ARCHIVE_ON_REPLICA};

use super::{POLL, answer, failure};
use crate::archive::{Archive, Work, shard_name};
use crate::control::{Control, Gate};
use crate::server::{LogLevel, Server};

/// The pause after a failure, in ms.
const RETRY_MS: i64 = 1000;
/// How long a client waits for a primary that may not begin, as in a cluster that has just been created.
const BEGIN_MS: i64 = 5000;

/// Runs until the server exits, and then uploads what is left. Returns whether the archive has everything.
pub fn run(server: &Server, store: &dyn Store) -> bool {
    let Some(archive) = &server.archive else { return true };
    let (mut uploader, mut retry_at) = (Uploader::default(), 0);
    let mut deployment = read_id(server);
    let (mut ended_at, monotonic_ms) = (None, || (server.engine.clock().nanos() / 1_000_000) as i64);
    loop {
        let control = server.control.load();
        let now = server.engine.clock().unix_millis();
        if server.is_over() && ended_at.is_none() {
            ended_at = Some(server.journal.seal_time(now).1);
        }
        let is_requested = archive.requested(Work::Logs).is_some() || archive.requested(Work::Bases).is_some();
        if control.recovering || monotonic_ms() < retry_at && ended_at.is_none() {
            if ended_at.is_some() {
                return true;
            }
            server.host.sleep(POLL);
            continue;
        }
        let status = archive.archiver.status();
        if status.timeline.is_none() && uploader.deployment().is_none() {
            // An operator may have written it to resolve a conflict.
            deployment = read_id(server);
        }
        let mut situation = situation(server, &control, now);
        situation.deployment = deployment.clone();
        // A client that waits for a base needs no log before that base is stored.
        situation.is_urgent = ended_at.is_some() || archive.requested(Work::Logs).is_some() && status.base.is_some();
        let began = monotonic_ms();
        let result =
            uploader.step(&archive.archiver, store, &situation, &|| server.host.sleep(Duration::from_millis(1)));
        let result = result.and_then(|has_worked| save_id(server, &uploader, &mut deployment).map(|()| has_worked));
        match &result {
            Ok(false) => {}
            Ok(true) => archive.report(Work::Logs, clock_fault(server, archive).as_ref()),
            Err(error) => {
                archive.report(Work::Logs, Some(error));
                answer(server, archive, failure(error), |request| request.time <= now);
                retry_at = monotonic_ms() + RETRY_MS;
            }
        }
        if control.is_replica() && status.timeline.is_none() {
            // Listing a large directory is slow, and a replica is in no hurry.
            retry_at = retry_at.max(monotonic_ms() + (monotonic_ms() - began).min(RETRY_MS));
        }
        if is_requested {
            answer_requests(server, archive, &situation);
        }
        if let Some(ended_at) = ended_at {
            let is_complete = !situation.is_primary || archive.archiver.status().covers(ended_at + 1);
            if is_complete || result.is_err() || result == Ok(false) && now > ended_at + 1 {
                return is_complete;
            }
        }
        if result != Ok(true) {
            server.host.sleep(if is_requested || ended_at.is_some() { POLL / 10 } else { POLL });
        } else if situation.is_urgent {
            server.host.sleep(Duration::from_millis(1));
        }
    }
}

/// Times in the archive never go back, so they are wrong until a clock that was set back has caught up.
fn clock_fault(server: &Server, archive: &Archive) -> Option<Error> {
    let until = archive.archiver.status().until;
    let cause = || format!("the clock was set back, so writes are archived as if made at {}", Utc(until));
    (until - server.engine.clock().unix_millis() > AHEAD_MS).then(|| Error::Local(cause()))
}

fn situation(server: &Server, control: &Control, now: i64) -> Situation {
    let nodes = control.cluster.iter().flat_map(|view| view.nodes());
    let mut cluster_shards: Vec<String> = nodes.map(|node| node.shard.to_string()).collect();
    cluster_shards.sort_unstable();
    cluster_shards.dedup();
    Situation {
        now,
        shard: shard_name(control),
        cluster_shards,
        deployment: None,
        is_primary: !control.is_replica(),
        may_begin: control.guard.is_none()
            && matches!(control.gate, Gate::Off | Gate::Open)
            && !control.loading
            && control.cluster.as_ref().is_none_or(|view| view.is_ok()),
        committed: if server.durability.is_on() { server.journal.committed.get().0 } else { u64::MAX },
        // Early by one poll, so that no write waits longer than the interval.
        interval: i64::from(control.config.archive.interval) * 1000 - POLL.as_millis() as i64,
        is_urgent: false,
    }
}

fn answer_requests(server: &Server, archive: &Archive, situation: &Situation) {
    let status = archive.archiver.status();
    answer(server, archive, None, |request| match request.work {
        Work::Logs => status.covers(request.time + 1),
        Work::Bases => status.covers(0) && status.base.is_some_and(|base| base.time > request.time),
    });
    if !situation.is_primary {
        answer(server, archive, Some(ARCHIVE_ON_REPLICA), |request| request.time < situation.now);
    } else if status.timeline.is_none() && !situation.may_begin {
        answer(server, archive, Some(ARCHIVE_NOT_BEGUN), |request| request.time + BEGIN_MS < situation.now);
    }
}

fn read_id(server: &Server) -> Option<String> {
    let text = server.disk.read(Path::new(ID_FILE)).ok()??;
    Some(String::from_utf8_lossy(&text).trim().to_owned()).filter(|id| !id.is_empty())
}

fn save_id(server: &Server, uploader: &Uploader, saved: &mut Option<String>) -> Result<(), Error> {
    let Some(id) = uploader.deployment().filter(|id| saved.as_deref() != Some(*id)) else { return Ok(()) };
    let written = server.disk.replace(Path::new(ID_FILE), format!("{id}\n").as_bytes());
    written.map_err(|error| Error::Local(error.to_string()))?;
    server.host.log(LogLevel::Notice, &format!("Archive: this server belongs to deployment {id}"));
    *saved = Some(id.to_owned());
    Ok(())
}
