//! The thread that uploads logs, and answers the clients that wait for the archive.

use std::path::Path;
use std::time::Duration;

use crate::format::Fork;
use crate::time::{AHEAD_MS, Utc};
use crate::{Error, Local, Situation, Store, StoreError, Uploader};
use node::control::{Control, Role};
use node::persistence::backups::BackupHandle;
use persistence::load::peek;
use platform::LogLevel;
use resp::error::persistence::{ARCHIVE_NOT_BEGUN, ARCHIVE_ON_REPLICA};

use super::{POLL, answer, failure, monotonic_ms, startup};
use crate::driver::state::{Archive, Goal, Work, is_spare, shard_name};

/// The pause after a failure, in ms.
const RETRY_MS: i64 = 1000;
/// The same after the store has refused the credentials.
const DENIED_MS: i64 = 10_000;
/// How long a client waits for a primary that may not begin, as in a cluster that has just been created.
const BEGIN_MS: i64 = 5000;

/// Runs until the server exits, and then uploads what is left. Returns whether the archive has everything.
pub fn run(server: &BackupHandle<'_>, archive: &Archive, store: &dyn Store) -> bool {
    let mut logs = Logs::default();
    while !server.life.is_over() {
        server.host.sleep(logs.step(server, archive, store));
    }
    // A log covers only the milliseconds before its own.
    let (_, ended_at) = server.journal.seal_time(server.engine.clock().unix_millis());
    server.host.sleep(Duration::from_millis(2));
    logs.finish(server, archive, store);
    let is_writing = logs.uploader.is_some() && !server.control.load().is_replica();
    !is_writing || archive.archiver.status().covers(ended_at + 1)
}

/// The state of the thread.
#[derive(Default)]
pub struct Logs {
    /// `None` until the data are loaded.
    uploader: Option<Uploader>,
    /// The monotonic time of the last failure, and the pause after it.
    failed: Option<(i64, i64)>,
    /// The position of the snapshot file, and the count and time of the saves when it was read.
    snapshot: (Option<Fork>, Option<(u64, i64)>),
}

impl Logs {
    /// Does what is due, and returns how long to sleep.
    pub fn step(&mut self, server: &BackupHandle<'_>, archive: &Archive, store: &dyn Store) -> Duration {
        let is_requested = [Goal::Flush, Goal::Base, Goal::Takeover].iter().any(|it| archive.requested(*it).is_some());
        if self
            .failed
            .is_some_and(|(at, pause)| monotonic_ms(server) < at + if is_requested { RETRY_MS } else { pause })
        {
            return POLL;
        }
        match (self.attempt(server, archive, store, false), is_requested) {
            (true, true) => Duration::from_millis(1),
            (true, false) => Duration::ZERO,
            (false, true) => POLL / 10,
            (false, false) => POLL,
        }
    }

    /// Uploads the last logs of a server that has stopped.
    pub fn finish(&mut self, server: &BackupHandle<'_>, archive: &Archive, store: &dyn Store) {
        while self.attempt(server, archive, store, true) {}
    }

    /// Returns whether it has made progress.
    fn attempt(&mut self, server: &BackupHandle<'_>, archive: &Archive, store: &dyn Store, is_closing: bool) -> bool {
        let (control, files) = (server.control.load(), Files(server));
        if self.uploader.is_none() && !control.recovering {
            self.uploader = archive.take_loaded().map(|loaded| Uploader::new(loaded, &files));
        }
        let Some(uploader) = &mut self.uploader else { return false };
        let before = archive.archiver.status();
        if is_closing && control.is_replica() && before.timeline.is_none() {
            return false;
        }
        let saves = server.persistence.status().history;
        if self.snapshot.1.replace((saves.saves, saves.last_save)) != self.snapshot.1 {
            self.snapshot.0 = peek::snapshot_position(server.disk, &control.config).map(startup::fork);
        }
        let takeover = archive.requested(Goal::Takeover);
        // A client that waits for a base needs no log before that base is stored.
        let awaits_writer = archive.requested(Goal::Base).is_some() && before.timeline.is_none();
        let is_urgent = takeover.is_some() || archive.requested(Goal::Flush).is_some() || awaits_writer;
        let (_, now) = server.journal.seal_time(server.engine.clock().unix_millis());
        let snapshot = self.snapshot.0.clone();
        let situation = Situation { snapshot, is_urgent, is_closing, takeover, ..situation(server, &control, now) };
        let result = uploader.step(&archive.archiver, store, &files, &situation);
        match &result {
            Ok(false) => {}
            Ok(true) => archive.report(Work::Logs, clock_fault(server, archive).or(uploader.warning()).as_ref()),
            // A planned failover has overtaken the step.
            Err(Error::Refused(_)) if server.control.load().is_replica() => {}
            Err(error) => {
                archive.report(Work::Logs, Some(error));
                // A takeover that came during the step gets its own attempt.
                answer(server, archive, failure(error), |request| {
                    request.time <= now && (request.goal != Goal::Takeover || takeover.is_some())
                });
                let is_denied = matches!(error, Error::Store { cause: StoreError::Denied(_), .. });
                self.failed = Some((monotonic_ms(server), if is_denied { DENIED_MS } else { RETRY_MS }));
            }
        }
        let epoch = archive.archiver.status().epoch;
        if epoch > before.epoch {
            server.host.log(LogLevel::Notice, &format!("Archive: this server is the writer, in epoch {epoch}"));
        }
        answer_requests(server, archive, &situation);
        result == Ok(true)
    }
}

/// Times in the archive never go back, so they are wrong until a clock that was set back has caught up.
fn clock_fault(server: &BackupHandle<'_>, archive: &Archive) -> Option<Error> {
    let until = archive.archiver.status().until;
    let cause =
        || format!("the clock was set back, so writes are archived as if made at {}, until a restart", Utc(until));
    (until - server.engine.clock().unix_millis() > AHEAD_MS).then(|| Error::Local(cause()))
}

fn situation(server: &BackupHandle<'_>, control: &Control, now: i64) -> Situation {
    let nodes = control.cluster.iter().flat_map(|view| view.nodes());
    let mut cluster_shards: Vec<String> = nodes.map(|node| node.shard.to_string()).collect();
    cluster_shards.sort_unstable();
    cluster_shards.dedup();
    let aof = &server.persistence.aof;
    // A node that becomes a replica has its primary's shard in the view before it has the new role.
    let is_joining = control.cluster.as_ref().is_some_and(|view| !view.me().is_primary);
    Situation {
        now,
        shard: shard_name(control),
        cluster_shards,
        monotonic: monotonic_ms(server),
        is_linked: matches!(control.role, Role::Replica { online: true, .. }),
        fsynced: (aof.is_on() && !aof.is_incomplete()).then(|| server.journal.fsynced.get().0),
        is_primary: !control.is_replica(),
        may_begin: control.authority.verdict(false) == authority::Verdict::Open && !is_joining,
        is_spare: is_spare(control),
        committed: server.committed(),
        // Early by one poll, so that no write waits longer than the interval.
        interval: i64::from(control.config.archive.interval) * 1000 - POLL.as_millis() as i64,
        ..Situation::default()
    }
}

fn answer_requests(server: &BackupHandle<'_>, archive: &Archive, situation: &Situation) {
    let status = archive.archiver.status();
    answer(server, archive, None, |request| match request.goal {
        Goal::Flush | Goal::Takeover => status.covers(request.time + 1),
        Goal::Base => status.covers(0) && status.base.is_some_and(|base| base.time > request.time),
    });
    if !situation.is_primary {
        answer(server, archive, Some(ARCHIVE_ON_REPLICA), |request| request.time < situation.now);
    } else if status.timeline.is_none() && !situation.may_begin {
        answer(server, archive, Some(ARCHIVE_NOT_BEGUN), |request| request.time + BEGIN_MS < situation.now);
    }
}

struct Files<'s>(&'s BackupHandle<'s>);

impl Local for Files<'_> {
    fn read(&self, name: &str) -> Option<Vec<u8>> {
        self.0.disk.read(Path::new(name)).ok()?
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        self.0.disk.replace(Path::new(name), text.as_bytes()).map_err(|error| Error::Local(error.to_string()))
    }

    fn pause(&self) {
        self.0.host.sleep(Duration::from_millis(1));
    }
}
