//! Keeps a primary under Sentinel from acknowledging writes while it may have been replaced.
//!
//! ```text
//!   while it leads    PUBLISH __sentinel__:hello …  ─► which Sentinels, which name, which epochs ─► sentinels-<port>.conf
//!
//!   it restarts       ─┐                ┌─ a majority names this server, and none has voted since ─► writes continue
//!   it has stalled    ─┼─► writes wait ─┼─ REPLICAOF                                              ─► a replica
//!   another is named  ─┘                └─ no Sentinel is heard                                   ─► writes continue
//!
//!   it has just restarted, and a replica has newer data ─► stale: writes wait, syncs are refused, Sentinels get an error for PING
//! ```
//!
//! Sentinels of every make publish hellos and count that error as no answer, so this works with those of Redis and Valkey too.
//! Reads are served meanwhile. Nothing expires, so that the server can continue as a replica without a full sync. Where the file
//! cannot be written, INFO omits `sentinel_guard`, and Sentinels wait for all of `down-after-milliseconds`.
//!
//! Redis accepts writes at once, and loses them when a Sentinel turns it into a replica about ten seconds later.

mod memory;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};

use journal::{ReplId, ReplOffset};
use keyspace::UnixMillis;
use parking_lot::Mutex;
use sentinel::Hello;
use sentinel::dataset::Origin;
use session::{ClientCard, Flag};

use self::memory::{Memory, Outcome, Watcher};
use crate::control::{Change, Control, Guard};
use crate::run::Executor;
use crate::server::{LogLevel, Server};
use platform::disk;

/// A process that has not run for this long may have been replaced.
const STALL_MS: i64 = 1_000;
/// How often at most the I/O threads record that the process runs.
const HEARTBEAT_MS: i64 = 200;
/// For how long after its start a primary accepts that a replica has newer data. Later only the Sentinels decide.
const YOUNG_MS: i64 = 15_000;
/// How long Sentinels take to reconnect to a restarted server.
const RECONNECT_MS: i64 = 1_200;
/// How long PING fails after the last claim. Redis Sentinel does not reconfigure a server that it sees as down.
const DOWN_MS: i64 = 3_000;
/// How long writes wait after the last claim, which covers the time from a promotion to this server's reconfiguration.
const CLAIM_MS: i64 = 20_000;
/// How long Sentinels get to replace a stale primary. After that it continues, and replicas that still hear hellos accept it.
pub(crate) const FAILOVER_MS: i64 = 120_000;

#[derive(Default, Debug)]
struct State {
    memory: Memory,
    origin: Origin,
    /// When this process began to serve as a primary that no command has confirmed.
    started: Option<i64>,
    /// The first and the last claim of a replica to have newer data.
    claims: Option<(i64, i64)>,
    /// The guard has been seen raised, so its absence means that a command has lifted it.
    is_holding: bool,
}

impl State {
    fn is_young(&self, now: i64) -> bool {
        self.started.is_some_and(|started| now - started < YOUNG_MS)
    }

    fn release(&mut self, now: i64, outcome: Option<Outcome>) {
        self.memory.stop_waiting(now, outcome);
        (self.claims, self.is_holding) = (None, false);
    }
}

/// The Sentinels that monitor this server.
#[derive(Default, Debug)]
pub struct Watched {
    state: Mutex<State>,
    /// When the process was last seen running; 0 unless this is a monitored primary. The wall clock also counts a suspended VM.
    heartbeat: AtomicI64,
}

impl Watched {
    /// Adds the fields that Sentinels and replicas read to INFO.
    pub(crate) fn info(&self, put: &mut dyn FnMut(&str, String)) {
        let state = self.state.lock();
        if state.claims.is_some() {
            put("sentinel_guard", "stale".to_owned());
        } else if state.memory.is_kept() {
            put("sentinel_guard", if state.memory.waits() { "waits" } else { "ready" }.to_owned());
        }
        for (index, (id, watcher)) in state.memory.watchers.iter().enumerate() {
            let route = watcher.route.map(|(ip, laddr)| format!(",ip={ip},laddr={laddr}")).unwrap_or_default();
            put(&format!("sentinel_watcher{index}"), format!("id={}{route}", String::from_utf8_lossy(id)));
        }
        put("master_repl_origin", state.origin.name().to_owned());
    }

    /// When a Sentinel was last heard, unless none monitors this server.
    pub(crate) fn last_heard(&self) -> Option<i64> {
        self.state.lock().memory.last_heard()
    }

    /// Whether this Sentinel monitors this server.
    pub(crate) fn has_watcher(&self, id: &[u8]) -> bool {
        self.state.lock().memory.watchers.contains_key(id)
    }

    /// The link to a primary is established, so the data have that primary's replication ID.
    pub(crate) fn synced(&self) {
        let mut state = self.state.lock();
        if matches!(state.origin, Origin::Untracked | Origin::Unverified) {
            state.origin = Origin::Loaded;
        }
    }

    /// This replica has loaded an AOF that goes on past its recorded position.
    pub(crate) fn loaded_unverified(&self) {
        self.state.lock().origin = Origin::Unverified;
    }

    /// What this server had when its process started.
    pub(crate) fn origin(&self) -> Origin {
        self.state.lock().origin
    }

    /// `REPLICAOF` has assigned a role.
    pub(crate) fn role_assigned(&self, now: UnixMillis) {
        let mut state = self.state.lock();
        state.release(now.0, None);
        state.started = None;
        self.heartbeat.store(0, Ordering::Relaxed);
    }
}

/// In the current directory: CONFIG SET may have changed it.
fn file_name(control: &Control) -> Vec<u8> {
    let name = format!("sentinels-{}.conf", control.config.main_port()).into_bytes();
    match control.config.general.dir.as_slice() {
        dir @ [b'/', ..] => [dir, b"/", &name].concat(),
        _ => name,
    }
}

/// Whether a client has the name that Sentinels give their connections.
pub(crate) fn is_sentinel(card: &ClientCard) -> bool {
    card.texts.lock().name.starts_with(b"sentinel-")
}

/// Whether a Sentinel is connected. After a restart without its directory, a server has no other sign of them until a hello arrives.
pub(crate) fn has_sentinel_client(server: &Server) -> bool {
    server.clients.cards.all().iter().any(|card| is_sentinel(card))
}

/// A client publishes on the Sentinels' channel.
pub(crate) fn hear(server: &Server, control: &Control, from: &ClientCard, message: &[u8]) {
    // Hellos in the replication stream are from the primary's Sentinels, which need not know this replica.
    let (false, Ok(hello)) = (from.is(Flag::Primary) || control.cluster.is_some(), Hello::parse(message)) else {
        return;
    };
    let now = server.engine.now().0;
    let laddr = from.laddr.map(|laddr| SocketAddr::new(laddr.ip().to_canonical(), laddr.port()));
    let route = from.addr.map(|addr| addr.ip().to_canonical()).zip(laddr);
    let mut state = server.life.watched.state.lock();
    state.memory.note_watcher(hello.runid, Watcher { heard: now, route });
    if control.is_replica() {
        return;
    }
    let config = &control.config.replication;
    let reached = laddr.is_some_and(|address| {
        let ip = address.ip().to_string().into_bytes();
        let announced = config.replica_announce_ip.as_deref() == Some(hello.primary_host);
        let port = if config.replica_announce_port != 0 { config.replica_announce_port } else { address.port() };
        (ip == hello.primary_host || announced) && (address.port() == hello.primary_port || port == hello.primary_port)
    });
    if !reached && state.memory.is_replaced_by(now, &hello) {
        drop(state);
        return server.host.log(LogLevel::Warning, log_text::start::REPLACED);
    }
    state.memory.hear(now, &hello, reached);
}

/// The data are loaded. Returns whether writes have to wait for the Sentinels.
pub(crate) fn comes_back(server: &Server, control: &Control) -> bool {
    let mut state = server.life.watched.state.lock();
    state.origin = match server.journal.history().second {
        _ if server.engine.counts().is_empty() => Origin::Empty,
        None if control.config.aof.appendonly => Origin::Untracked,
        _ if state.origin == Origin::Unverified => Origin::Unverified,
        _ => Origin::Loaded,
    };
    if control.cluster.is_some() || server.is_sentinel() {
        return false;
    }
    let (name, now) = (file_name(control), server.engine.now().0);
    state.started = (!control.is_replica()).then_some(now);
    if let Ok(Some(text)) = server.disk.read(disk::path(&name)) {
        state.memory.load(now, name, text, !control.is_replica());
    }
    state.is_holding = state.memory.waits();
    state.is_holding
}

/// A replica reports that it has data which this primary lacks.
pub(crate) fn claim(server: &Server) {
    let now = server.engine.now().0;
    let mut state = server.life.watched.state.lock();
    match state.claims {
        Some((first, _)) => state.claims = Some((first, now)),
        None if state.is_young(now) => {
            state.claims = Some((now, now));
            drop(state);
            server.host.log(LogLevel::Warning, log_text::start::STALE);
        }
        None => {}
    }
}

/// Whether a replica may sync. `position` is that of a replica that does not verify its primary itself, as Redis and Valkey do not.
pub(crate) fn admits_sync(server: &Server, position: Option<(ReplId, ReplOffset)>) -> bool {
    let now = server.engine.now().0;
    let state = server.life.watched.state.lock();
    let (is_stale, is_monitored) = (state.claims.is_some(), state.memory.last_heard().is_some());
    let history = server.journal.history();
    let is_ahead = position.is_some_and(|(id, offset)| match history.second {
        _ if offset.0 == 0 || history.covers(&id, offset) => false,
        Some((former, _)) => id == former,
        None => state.origin == Origin::Empty,
    });
    if !is_ahead || !is_stale && !state.is_young(now) {
        return !is_stale;
    }
    let has_just_started = state.started.is_some_and(|started| now - started < RECONNECT_MS);
    drop(state);
    if is_stale || is_monitored || has_sentinel_client(server) {
        claim(server);
        return false;
    }
    !has_just_started
}

/// Holds writes if the process has not been running. Called before a client's input is executed, because after a stall the I/O
/// threads may run before the control thread does.
#[inline]
pub(crate) fn check_stall(executor: &mut Executor<'_>, now: UnixMillis) {
    let last = executor.server.life.watched.heartbeat.load(Ordering::Relaxed);
    if last != 0 && (now.0 - last).abs() >= HEARTBEAT_MS {
        beat(executor, now.0, last);
    }
}

#[cold]
fn beat(executor: &mut Executor<'_>, now: i64, last: i64) {
    let server = executor.server;
    let watched = &server.life.watched;
    if now - last >= STALL_MS {
        let mut state = watched.state.lock();
        // Every thread comes here until the guard is raised. The first one starts the wait.
        let is_first = state.memory.wait_after_stall(now, last);
        drop(state);
        if is_first {
            server.host.log(LogLevel::Warning, &log_text::start::stalled(now - last));
        }
        if executor.control().guard.is_none() {
            executor.lease.release();
            if !set_guard(executor, Some(Guard::Waits)) {
                return;
            }
        }
    }
    let _ = watched.heartbeat.compare_exchange(last, now, Ordering::Relaxed, Ordering::Relaxed);
}

/// False if the change is still queued for the global lock. Commands that start now run after it.
fn set_guard(executor: &mut Executor<'_>, guard: Option<Guard>) -> bool {
    executor.later(Change::new(move |control| control.guard = guard.filter(|_| !control.is_replica())));
    executor.make_changes();
    executor.control().guard == guard
}

/// Ten times a second: raises or lifts the guard, and keeps the file up to date.
pub(crate) fn tick(executor: &mut Executor<'_>, now: UnixMillis) {
    check_stall(executor, now);
    let (server, control, now) = (executor.server, executor.control(), now.0);
    let watched = &server.life.watched;
    let mut state = watched.state.lock();
    if control.loading || state.memory.is_blank() && state.claims.is_none() && control.guard.is_none() {
        return;
    }
    if control.is_replica() {
        state.memory.forget_groups();
    }
    if control.is_replica() || state.is_holding && control.guard.is_none() {
        state.release(now, None);
        state.started = None;
    }
    let is_armed = state.memory.is_monitored(now) || state.memory.waits();
    if !is_armed {
        watched.heartbeat.store(0, Ordering::Relaxed);
    } else if watched.heartbeat.load(Ordering::Relaxed) == 0 {
        watched.heartbeat.store(now, Ordering::Relaxed);
    }
    let outcome = match state.claims {
        Some((first, last)) => (now - last >= CLAIM_MS || now - first >= FAILOVER_MS).then_some(Outcome::Silence),
        None => state.memory.outcome(now),
    };
    if let Some(outcome) = outcome {
        state.release(now, Some(outcome));
        drop(state);
        set_guard(executor, None);
        let line = if outcome == Outcome::Confirmed { log_text::start::CONFIRMED } else { log_text::start::UNGUARDED };
        return server.host.log(LogLevel::Notice, line);
    }
    let wanted = match state.claims {
        Some((_, last)) if now - last < DOWN_MS => Some(Guard::Stale),
        claims => (claims.is_some() || state.memory.waits()).then_some(Guard::Waits),
    };
    state.is_holding = wanted.is_some() && control.guard.is_some();
    let unwritten = if wanted.is_none() { state.memory.unwritten(now, file_name(&control)) } else { None };
    drop(state);
    if wanted != control.guard && !matches!(control.guard, Some(Guard::Refuses(_))) {
        set_guard(executor, wanted);
    }
    if let Some((name, text)) = unwritten {
        save(server, now, name, text);
    }
}

fn save(server: &Server, now: i64, name: Vec<u8>, text: Vec<u8>) {
    let result = disk::write_file(&*server.disk, disk::path(&name), &mut |write| write(&text));
    let shown = String::from_utf8_lossy(&name).into_owned();
    let is_news = server.life.watched.state.lock().memory.note_written(now, result.is_ok().then_some((name, text)));
    if let (true, Err(why)) = (is_news, result) {
        server.host.log(LogLevel::Warning, &log_text::start::watchers_not_kept(&shown, &why));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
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
        assert!(!comes_back(node.server, &node.server.control.load()));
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
    fn an_established_primary_ignores_a_claim() {
        let (mut node, _, client) = started();
        node.pass(YOUNG_MS);
        node.say(client, "REPLCONF capa newer-data");
        node.pass(100);
        assert_eq!(node.say(client, "SET k v"), "+OK\r\n");
    }
}
