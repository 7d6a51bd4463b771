//! Passes what a primary learns from its Sentinels on to the authority. The rules are in [`authority::monitored`].

use std::sync::atomic::Ordering;

use authority::monitored::{Admission, Verdict};
use authority::{Evidence, Sentinels};
use journal::{ReplId, ReplOffset};
use keyspace::UnixMillis;
use platform::disk;

use crate::run::Executor;
use crate::server::{LogLevel, Server};
use crate::watched::file_name;

/// A process that has not run for this long may have been replaced.
const STALL_MS: i64 = 1_000;
/// How often at most the I/O threads record that the process runs.
const HEARTBEAT_MS: i64 = 200;

/// A replica reports that it has data which this primary lacks.
pub fn claim(server: &Server) {
    if server.watched.with(|monitored| monitored.claim(server.sentinel_time())) {
        server.host.log(LogLevel::Warning, log_text::start::STALE);
    }
}

/// Whether a replica may sync. `position` is that of a replica that does not verify its primary itself.
pub fn admits_sync(server: &Server, position: Option<(ReplId, ReplOffset)>) -> bool {
    let (now, history) = (server.sentinel_time(), server.journal.history());
    let admission = server.watched.with(|it| it.admits_sync(now, history, position, || server.has_sentinel_client()));
    if admission == Admission::Claim {
        claim(server);
    }
    admission == Admission::Yes
}

/// Records who has sent `REPLICAOF`: a Sentinel's order authorizes less than an operator's.
pub fn note_order(server: &Server, info: &session::ClientInfo) {
    if crate::watched::is_sentinel(info) {
        server.watched.with(|monitored| monitored.ordered_by_sentinel());
    }
}

/// Logs a change of role that this client has ordered. A Sentinel's order is a step of a failover.
pub fn log_order(server: &Server, client: &session::ClientInfo, text: &str) {
    match crate::watched::is_sentinel(client) {
        true => server.host.log_step(LogLevel::Notice, text),
        false => server.host.log(LogLevel::Notice, text),
    }
}

/// Holds writes if the process has not been running. Called before a client's input is executed, because after a stall the I/O
/// threads may run before the control thread does.
#[inline]
pub(crate) fn check_stall(executor: &mut Executor<'_>, now: UnixMillis) {
    if let Some(last) = executor.server.watched.heartbeat().filter(|last| (now.0 - last).abs() >= HEARTBEAT_MS) {
        beat(executor, now.0, last);
    }
}

#[cold]
fn beat(executor: &mut Executor<'_>, now: i64, last: i64) {
    let server = executor.server;
    if now - last >= STALL_MS {
        // Every thread comes here until writes are held. The first one starts the wait.
        if server.watched.with(|monitored| monitored.stalled(server.sentinel_time(), last)) {
            server.host.log(LogLevel::Warning, &log_text::start::stalled(now - last));
        }
        if !executor.present().authority.awaits_confirmation() {
            executor.lease.release();
            executor.observe_soon(Evidence::Sentinels(Sentinels::Unconfirmed));
            if !executor.present().authority.awaits_confirmation() {
                return;
            }
        }
    }
    server.watched.beat(last, now);
}

/// Ten times a second: informs the authority, and keeps the file up to date.
pub fn tick(executor: &mut Executor<'_>, wall_time: UnixMillis) {
    check_stall(executor, wall_time);
    let (server, control, now) = (executor.server, executor.control(), executor.server.sentinel_time());
    if control.loading {
        return;
    }
    let is_saved = server.watched.save_pass.load(Ordering::Relaxed) <= server.files.thread.done();
    let decided = server.watched.with(|monitored| {
        let verdict = monitored.tick(now, control.is_replica(), control.authority.awaits_confirmation())?;
        match monitored.watches_for_stalls(now) {
            true => server.watched.beat(0, wall_time.0),
            false => server.watched.stop_heartbeat(),
        }
        Some((verdict, (verdict == Verdict::Open).then(|| monitored.unwritten(now, file_name(&control))).flatten()))
    });
    let Some((verdict, unwritten)) = decided else { return };
    executor.observe_soon(match verdict {
        Verdict::Released(_) => Evidence::RoleConfirmed,
        Verdict::Open => Evidence::Sentinels(Sentinels::NoDoubt),
        Verdict::Waits => Evidence::Sentinels(Sentinels::Unconfirmed),
        Verdict::Stale => Evidence::Sentinels(Sentinels::Stale),
    });
    if let Verdict::Released(line) = verdict {
        return server.host.log_step(LogLevel::Notice, line);
    }
    if let Some((name, text)) = unwritten.filter(|_| is_saved) {
        let pass = server.files.submit(move |server| save(server, now, name, text));
        server.watched.save_pass.store(pass, Ordering::Relaxed);
    }
}

fn save(server: &Server, now: i64, name: Vec<u8>, text: Vec<u8>) {
    let result = disk::write_file(&*server.disk, disk::path(&name), &mut |write| write(&text));
    let shown = String::from_utf8_lossy(&name).into_owned();
    let is_news = server.watched.with(|monitored| monitored.written(now, result.is_ok().then_some((name, text))));
    if let (true, Err(why)) = (is_news, result) {
        server.host.log(LogLevel::Warning, &log_text::start::watchers_not_kept(&shown, &why));
    }
}
