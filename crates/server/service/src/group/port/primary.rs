//! The primary's side of relayed connections: it gives out keys, verifies headers, and closes the connections of a
//! member whose heartbeats have stopped.

use std::net::SocketAddr;

use keyspace::WaitState;
use node::run::admission::login;
use node::server::{LogLevel, Server};
use resp::error::{self, Error};
use session::{Client, ClientInfo, Via};

use super::GroupPort;
use super::header::HEARTBEAT_MS;

/// The shortest silence that closes a connection.
const LEAST_SILENCE_MS: u64 = 1_000;
/// How long a key outlasts its connections, so that a member can relay at once after a pause.
const KEEP_KEY_MS: u64 = 60_000;

/// What a header has announced.
#[derive(PartialEq, Eq, Debug)]
pub enum Announced {
    Heartbeat,
    Client { relay: u64, address: SocketAddr },
}

/// `REPLCONF RELAY <run ID> MEMBER <address>`. The reply has the role, and a primary's ports and key.
pub(crate) fn answer(server: &Server, client: &mut Client, run_id: &[u8], address: &[u8]) -> Result<(), Error> {
    let control = server.control.load();
    login::protect_member(server, &control, client)?;
    if !authority::hello::is_runid(run_id) || address.len() > 512 {
        return Err(error::common::SYNTAX);
    }
    let fields = if control.is_replica() {
        "role:slave\r\n".to_owned()
    } else {
        let [run_id, address] = [run_id, address].map(|it| it.escape_ascii().to_string());
        let new_key = || platform::replication_id(&*server.host).to_string();
        let key = GroupPort::of(server).relays.lock().key(&run_id, &address, new_key);
        let key = key.ok_or(error::client::MAX_CLIENTS)?;
        let [port, sentinel] =
            [control.config.group_port(), control.config.group_sentinel_port()].map(Option::unwrap_or_default);
        format!("role:master\r\ngroup_port:{port}\r\ngroup_sentinel_port:{sentinel}\r\nkey:{key}\r\n")
    };
    client.out.bulk(fields.as_bytes());
    Ok(())
}

/// Verifies a header that has come from `peer`. `None`, with the reason in the log, if it is refused.
pub fn accept(server: &Server, line: &[u8], peer: SocketAddr) -> Option<Announced> {
    let (port, control) = (GroupPort::of(server), server.control.load());
    let accepted = port.relays.lock().accept(&control.config.group.list.as_ref()?.name, line);
    let log = |why| server.complain(&port.refused, &format!("Group: refused a relayed connection from {peer}: {why}"));
    let (relay, header) = accepted.map_err(log).ok()?;
    let Some(mut address) = header.client else { return Some(Announced::Heartbeat) };
    let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
    // The client is on the member's host, and must not seem to be on this one.
    if is_loopback(address) && !is_loopback(peer) {
        address.set_ip(peer.ip());
    }
    Some(Announced::Client { relay, address })
}

/// Closes the clients of silent members. The thread that reads the heartbeats calls it, twice per [`HEARTBEAT_MS`].
///
/// Each blocked client would take an element with it, so those are closed at about the time when writes resume without
/// the member. The others do no harm, and outlast a short interruption.
pub fn close_silent(server: &Server) {
    let mut relays = GroupPort::of(server).relays.lock();
    if !relays.advance(server.monotonic_ms()) {
        return;
    }
    let config = server.control.load().config.clone();
    let [blocked_ms, all_ms] = [config.replication.durability_timeout, config.group.down_after]
        .map(|ms| u64::from(ms).max(LEAST_SILENCE_MS) + HEARTBEAT_MS);
    relays.all.retain(|relay| relay.silent_ms < all_ms + KEEP_KEY_MS);
    let silent = relays.all.iter().filter(|relay| relay.silent_ms > blocked_ms.min(all_ms));
    let silent = Vec::from_iter(silent.map(|relay| (relay.id, relay.address.clone(), relay.silent_ms)));
    drop(relays);
    // A client that has been served stays, because its reply may still arrive.
    let ends_wait = |info: &ClientInfo| info.wait.lock().as_ref().is_some_and(|wait| wait.end(WaitState::Killed));
    for (id, address, ms) in silent {
        let mut closed = server.clients.connected.all();
        closed.retain(|info| {
            info.via.as_deref() == Some(&Via::Relay(id)) && (ms > all_ms || ends_wait(info)) && server.kill(info)
        });
        if let count @ 1.. = closed.len() {
            let text = format!("Group: {address} has been silent for {ms} ms. Closed {count} of its relayed clients");
            server.host.log(LogLevel::Warning, &text);
        }
    }
}
