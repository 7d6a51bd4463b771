//! Passes what a primary learns from its Sentinels on to the authority. The rules are in [`authority::monitored`].

use std::sync::atomic::Ordering;

use authority::dataset::DataState;
use authority::monitored::isolation::PeerKind;
use authority::monitored::{Admission, Verdict};
use authority::{Evidence, Reason, Sentinels};
use journal::{ReplId, ReplOffset};
use keyspace::UnixMillis;
use platform::disk;
use replication::Announced;
use session::ClientInfo;

use crate::control::{Control, Pause, PauseReason, Role};
use crate::run::Executor;
use crate::server::{LogLevel, Server};
use crate::watched::{file_name, is_sentinel, position};

/// A process that has not run for this long may have been replaced.
const STALL_MS: i64 = 1_000;
/// How often at most the I/O threads record that the process runs.
const HEARTBEAT_MS: i64 = 200;

/// A replica refuses to sync. If it `claims` to replace this primary, writes may have to wait, and then do so at once.
pub fn refused_by(executor: &mut Executor<'_>, client: &ClientInfo, announced: &Announced, claims: bool) {
    let (server, control) = (executor.server, executor.control());
    let address = address_of(client, announced);
    if control.is_replica()
        || !server.with_settlement(&control, |it| it.refused_by(server.sentinel_time(), address, claims))
    {
        return;
    }
    match server.has_roster(&control) {
        true => server.host.log(LogLevel::Warning, log_text::start::STALE),
        false => executor.observe_soon(Evidence::Sentinels(Sentinels::Stale)),
    }
}

/// A replica has introduced itself. If it is this server's own primary, neither can sync. It is then listed for the Sentinels, which
/// would otherwise know only one of the two.
pub fn note_circle(server: &Server, control: &Control, client: &ClientInfo, announced: &Announced) {
    if let Role::Replica { host, port, online: false } = &control.role
        && let address = address_of(client, announced)
        && address.0.eq_ignore_ascii_case(host)
        && address.1 == *port
    {
        server.with_settlement(control, |it| it.refused_by(server.sentinel_time(), address, false));
    }
}

fn address_of(client: &ClientInfo, announced: &Announced) -> (String, u16) {
    let peer = || client.addr.map(|addr| addr.ip().to_canonical().to_string());
    (announced.ip.clone().or_else(peer).unwrap_or_default(), announced.port)
}

/// Whether a replica may sync from this position. One that does not verify its primary itself may make a claim by that.
pub fn admits_sync(
    executor: &mut Executor<'_>,
    client: &ClientInfo,
    announced: &Announced,
    position: Option<(ReplId, ReplOffset)>,
) -> bool {
    let (server, position) = (executor.server, position.filter(|_| !announced.verifies_primary));
    let (now, history) = (server.sentinel_time(), server.journal.history());
    let admission = server.with_settlement(&executor.control(), |it| {
        it.admits_sync(now, history, position, || server.has_sentinel_client())
    });
    if admission == Admission::Claim {
        refused_by(executor, client, announced, true);
    }
    admission == Admission::Yes
}

/// An operator or a Sentinel declares that this primary serves with the data that it has. The executor holds the global lock.
pub fn confirm_role(executor: &mut Executor<'_>) {
    let server = executor.server;
    server.watched.with(|monitored| monitored.role_confirmed(server.sentinel_time()));
    server.watched.stop_heartbeat();
    executor.observe(Evidence::RoleConfirmed);
}

/// Records who has sent `CLIENT PAUSE`.
pub fn note_pause(server: &Server, client: &ClientInfo) {
    server.watched.is_paused_by_sentinel.store(is_sentinel(client), Ordering::Relaxed);
}

/// Why this primary holds its writes for its Sentinels or a replica, and the command that ends the wait.
pub fn wait(server: &Server, control: &Control) -> Option<String> {
    if control.is_replica() || server.has_roster(control) {
        return None;
    }
    let is_paused = |reason: PauseReason| control.pauses[reason as usize].what != Pause::None;
    let is_paused = is_paused(PauseReason::Client)
        && !is_paused(PauseReason::Failover)
        && server.watched.is_paused_by_sentinel.load(Ordering::Relaxed);
    let (cause, state) = server.with_settlement(control, |it| (it.cause(), it.state()));
    let other = match control.authority.applies(Reason::ClusterRecovering) {
        true => Some(log_text::wait::COMPARING),
        false => (is_paused && state != DataState::Settled).then_some(log_text::wait::PAUSED),
    };
    cause.as_deref().or(other).map(|cause| log_text::wait::with_command(cause, control.cluster.is_some()))
}

/// This server exits. A monitored primary records where its data files end, to recognise a restore at its next start.
pub fn shut_down(server: &Server, control: &Control) {
    let (aof, journal) = (&server.persistence.aof, &server.journal);
    let end = match aof.is_on() {
        // The AOF records its position only once it is replicated.
        true => (aof.replicates() && journal.is_awake())
            .then(|| (journal.history().last_written(journal.end()), journal.end())),
        false => server.persistence.status().history.file_end,
    };
    if let Some(end) = end.filter(|_| !control.loading && !control.is_replica() && !server.has_roster(control)) {
        server.with_settlement(control, |monitored| monitored.shut_down(position(end)));
        save_now(server, control);
    }
}

/// Brings the file of a monitored server up to date, and waits for the disk.
pub fn save_now(server: &Server, control: &Control) {
    let (now, name) = (server.sentinel_time(), file_name(control));
    if let Some((name, text)) = server.watched.with(|it| it.has_sentinels().then(|| it.unwritten(now, name))?) {
        save(server, now, name, text);
    }
}

/// Records who has sent `REPLICAOF`: a Sentinel's order authorizes less than an operator's.
pub fn note_order(server: &Server, info: &ClientInfo) {
    if is_sentinel(info) {
        server.watched.with(|monitored| monitored.ordered_by_sentinel());
    }
}

/// Logs a change of role that this client has ordered. A Sentinel's order is a step of a failover.
pub fn log_order(server: &Server, client: &ClientInfo, text: &str) {
    match is_sentinel(client) {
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
    watch_peers(server, &control, now);
    let wait = wait(server, &control);
    if std::mem::replace(&mut *server.watched.logged_wait.lock(), wait.clone()) != wait
        && let Some(line) = wait
    {
        let is_grave = control.authority.applies(Reason::StaleData) || control.authority.applies(Reason::Isolated);
        server.host.log(if is_grave { LogLevel::Warning } else { LogLevel::Notice }, &line);
    }
    let is_saved = server.watched.save_pass.load(Ordering::Relaxed) <= server.files.thread.done();
    let is_elected = |it: &roster::Member| it.leads() && it.roster().is_some_and(|it| !it.witnesses.is_empty());
    let leads_group =
        control.config.group.list.is_some() && server.durability.with(|it, _| is_elected(&it.member)) == Some(true);
    let decided = server.with_settlement(&control, |monitored| {
        monitored.set_leads_group(leads_group);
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
        Verdict::Isolated => Evidence::Sentinels(Sentinels::Isolated),
    });
    if let Verdict::Released(line) = verdict {
        return server.host.log_step(LogLevel::Notice, line);
    }
    if let Some((name, text)) = unwritten.filter(|_| is_saved) {
        let pass = server.files.submit(move |server| save(server, now, name, text));
        server.watched.save_pass.store(pass, Ordering::Relaxed);
    }
}

/// Reports the traffic of a monitored primary's Sentinels and replicas, and probes those that are missing.
fn watch_peers(server: &Server, control: &Control, now: i64) {
    if control.is_replica() || server.has_roster(control) || !server.watched.with(|it| it.has_sentinels()) {
        return;
    }
    let replicas = server.replication.replicas();
    let probes = server.watched.with(|monitored| {
        for replica in replicas.iter().filter(|it| it.announced().port != 0) {
            let address = (replica.ip(), replica.announced().port);
            match replica.is_online() && replica.has_acked() && !replica.declines_promotion() {
                true => monitored.isolation.connected(now, PeerKind::Replica, address, replica.id()),
                false => monitored.isolation.forget(&address),
            }
        }
        monitored.isolation.tick(now, |id| Some(server.clients.connected.get(id)?.bytes_in.load(Ordering::Relaxed)))
    });
    probes.into_iter().for_each(|address| server.watched.probe(&*server.host, control, address));
}

fn save(server: &Server, now: i64, name: Vec<u8>, text: Vec<u8>) {
    let result = disk::write_file(&*server.disk, disk::path(&name), &mut |write| write(&text));
    let shown = String::from_utf8_lossy(&name).into_owned();
    let is_news = server.watched.with(|monitored| monitored.written(now, result.is_ok().then_some((name, text))));
    if let (true, Err(why)) = (is_news, result) {
        server.host.log(LogLevel::Warning, &log_text::start::watchers_not_kept(&shown, &why));
    }
}
