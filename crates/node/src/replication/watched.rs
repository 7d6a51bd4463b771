//! Passes what a primary learns from its Sentinels on to the authority. The rules are in [`sentinel::monitored`].

use std::sync::atomic::Ordering;

use authority::{Evidence, Sentinels};
use journal::{ReplId, ReplOffset};
use keyspace::UnixMillis;
use platform::disk;
use sentinel::monitored::{Admission, Verdict};

use crate::run::Executor;
use crate::server::{LogLevel, Server};
use crate::watched::file_name;

/// A process that has not run for this long may have been replaced.
const STALL_MS: i64 = 1_000;
/// How often at most the I/O threads record that the process runs.
const HEARTBEAT_MS: i64 = 200;

/// A replica reports that it has data which this primary lacks.
pub(crate) fn claim(server: &Server) {
    if server.watched.with(|monitored| monitored.claim(server.sentinel_time())) {
        server.host.log(LogLevel::Warning, log_text::start::STALE);
    }
}

/// Whether a replica may sync. `position` is that of a replica that does not verify its primary itself.
pub(crate) fn admits_sync(server: &Server, position: Option<(ReplId, ReplOffset)>) -> bool {
    let (now, history) = (server.sentinel_time(), server.journal.history());
    let admission = server.watched.with(|it| it.admits_sync(now, history, position, || server.has_sentinel_client()));
    if admission == Admission::Claim {
        claim(server);
    }
    admission == Admission::Yes
}

/// Records who has sent `REPLICAOF`: a Sentinel's order authorizes less than an operator's.
pub(crate) fn note_order(server: &Server, info: &session::ClientInfo) {
    if crate::watched::is_sentinel(info) {
        server.watched.with(|monitored| monitored.ordered_by_sentinel());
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
pub(crate) fn tick(executor: &mut Executor<'_>, wall_time: UnixMillis) {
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
        return server.host.log(LogLevel::Notice, line);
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

#[cfg(test)]
mod tests {
    use crate::testing::{Node, Peer};

    /// Three Sentinels name the primary at this port, in this epoch.
    fn hellos(node: &mut Node, sentinel: Peer, port: u16, epoch: u64) {
        for n in 1..=3 {
            let hello = format!("127.0.0.1,26379,{n:040},{epoch},m,127.0.0.1,{port},{epoch}");
            node.say(sentinel, &format!("PUBLISH __sentinel__:hello {hello}"));
        }
    }

    /// A primary that has just started without files, a Sentinel's connection and a client's.
    fn started() -> (Node<'static>, Peer, Peer) {
        let mut node = Node::start("");
        assert!(!node.server.recall_sentinels(&node.server.control.load()));
        let (sentinel, client) = (node.connect(), node.connect());
        node.say(sentinel, "CLIENT SETNAME sentinel-00000000-cmd");
        (node, sentinel, client)
    }

    #[test]
    fn the_first_write_after_a_stall_waits_for_new_hellos() {
        let (mut node, sentinel, client) = started();
        hellos(&mut node, sentinel, 6379, 0);
        node.pass(100);
        node.pass_idle(5_000);
        assert_eq!(node.say(client, "SET k v"), "", "the control thread has not run yet");
        hellos(&mut node, sentinel, 6379, 0);
        node.pass(300);
        assert_eq!(node.heard(client), "", "those hellos were queued during the stall");
        hellos(&mut node, sentinel, 6379, 0);
        node.pass(100);
        assert_eq!(node.heard(client), "+OK\r\n");
    }

    #[test]
    fn a_server_without_sentinels_writes_after_a_stall() {
        let (mut node, _, client) = started();
        node.pass(100);
        node.pass_idle(5_000);
        assert_eq!(node.say(client, "SET k v"), "+OK\r\n");
    }

    #[test]
    fn a_hello_that_names_a_newer_primary_stops_writes() {
        let (mut node, sentinel, client) = started();
        hellos(&mut node, sentinel, 6379, 0);
        hellos(&mut node, sentinel, 6380, 1);
        node.pass(100);
        assert_eq!(node.say(client, "SET k v"), "");
        node.say(sentinel, "REPLICAOF 127.0.0.1 6380");
        assert_eq!(node.server.engine.keys(keyspace::DbIndex(0)), 0);
    }

    #[test]
    fn a_new_primary_steps_aside_for_a_replica_with_data_until_it_is_told_otherwise() {
        let psync = format!("PSYNC {} 500", "a".repeat(40));
        let previous_release = format!("REPLCONF capa vector-sets capa arrays\r\n{psync}");
        for request in ["REPLCONF capa newer-data", &psync, &previous_release] {
            let (mut node, sentinel, client) = started();
            let [replica, other] = [node.connect(), node.connect()];
            node.say(replica, request);
            node.pass(100);
            assert!(node.say(other, "PSYNC ? -1").starts_with("-NOMASTERLINK"));
            assert!(node.say(sentinel, "PING").starts_with("-STALE"));
            assert_eq!(node.say(client, "PING"), "+PONG\r\n");
            assert_eq!(node.say(client, "SET k v"), "");
            node.say(other, "REPLICAOF NO ONE");
            node.say(replica, "REPLCONF capa newer-data");
            node.pass(100);
            assert_eq!(node.heard(client), "+OK\r\n");
            assert_eq!(node.say(sentinel, "PING"), "+PONG\r\n");
        }
    }

    #[test]
    fn a_primary_that_has_started_empty_is_ready_when_no_group_claims_it() {
        use crate::server::Readiness::{Ready, Undecided, Unready};
        let mut alone = Node::start("");
        alone.server.recall_sentinels(&alone.server.control.load());
        assert_eq!(alone.server.readiness(), Undecided);
        alone.pass(1_200);
        assert_eq!(alone.server.readiness(), Ready);

        let (mut node, sentinel, replica) = started();
        node.pass(1_200);
        assert!(matches!(node.server.readiness(), Unready(_)), "a Sentinel is connected, and has not named it");
        hellos(&mut node, sentinel, 6379, 0);
        assert_eq!(node.server.readiness(), Ready);
        node.say(replica, "REPLCONF capa newer-data");
        assert!(matches!(node.server.readiness(), Unready(_)));
    }

    #[test]
    fn an_established_primary_ignores_a_claim() {
        let (mut node, _, client) = started();
        node.pass(15_000);
        node.say(client, "REPLCONF capa newer-data");
        node.pass(100);
        assert_eq!(node.say(client, "SET k v"), "+OK\r\n");
    }
}
