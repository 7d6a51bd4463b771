//! Requests to other nodes.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use cluster::{NodeIndex, Slot, View, ViewNode};
use config::Config;
use node::control::Control;
use node::run::task::{Lock, Task};
use platform::sockets::{Peer, PeerRequest};
use resp::value::Value;
use resp::{Error, encode};

use crate::fanout::error;

/// The current control value, and its view of the cluster.
pub async fn current(task: &Task) -> Result<(Arc<Control>, Arc<View>), Error> {
    let control = task.locked(Lock::Nothing, |call| call.server.control.load()).await;
    let view = control.cluster.clone().ok_or(resp::error::cluster::DISABLED)?;
    Ok((control, view))
}

/// The primaries that own slots, by their lowest slot.
pub fn owners(view: &View) -> Vec<NodeIndex> {
    let mut owners = Vec::new();
    for (.., owner) in view.ranges() {
        if !owners.contains(&owner) {
            owners.push(owner);
        }
    }
    owners
}

/// Whether this node's shard owns slots.
pub fn has_slots(view: &View) -> bool {
    Slot::all().any(|slot| view.is_my_shards(slot))
}

/// How to reach another node. The logins are those of a replica, or else `requirepass`.
pub fn at(config: &Config, host: String, port: u16, is_upstream: bool) -> Peer {
    let own = config.security.requirepass.iter().filter(|_| config.replication.primaryauth.is_none());
    let with_user =
        |login: Vec<Vec<u8>>| [Vec::from_iter((login.len() == 1).then(|| b"default".to_vec())), login].concat();
    // A node that does not know `_member` may need no password.
    let none = config.security.member_password.iter().map(|_| Vec::new());
    let logins = config.peer_logins().chain(own.map(|password| vec![password.clone()])).map(with_user).chain(none);
    let (source, context) = (config.network.bind_source_addr.clone(), config.login_context());
    Peer { host, port, is_upstream, source, logins: logins.collect(), context }
}

/// How to reach a node of the cluster.
pub fn peer(config: &Config, node: &ViewNode) -> Peer {
    let port = if config.tls.cluster { node.tls_port } else { node.port };
    at(config, String::from_utf8_lossy(&node.ip).into_owned(), port, false)
}

/// How long a node may be silent that has no long work to do.
pub fn timeout(config: &Config) -> Duration {
    Duration::from_millis(config.cluster.node_timeout.max(1000))
}

/// A command for a peer.
pub fn request_to(peer: Peer, words: &[impl AsRef<[u8]>], timeout: Duration) -> PeerRequest {
    let mut command = Vec::new();
    encode::command(&mut command, words);
    PeerRequest { peer, command, max_age: Duration::MAX, timeout }
}

/// A request on which the node may work for `work_ms`.
pub fn request(control: &Control, node: &ViewNode, words: &[&[u8]], work_ms: u64) -> PeerRequest {
    let config = &control.config;
    request_to(peer(config, node), words, timeout(config).saturating_add(Duration::from_millis(work_ms)))
}

/// Sends a request at once. Its reply is a bulk string.
pub fn ask(task: &Task, request: PeerRequest) -> impl Future<Output = Result<Vec<u8>, Error>> + use<> {
    let node = format!("{}:{}", request.peer.host, request.peer.port);
    let reply = task.ask(request);
    async move {
        match reply.await {
            Ok(Value::Bulk(bytes)) => Ok(bytes),
            Ok(Value::Error(text)) if text.starts_with(b"NOAUTH") || text.starts_with(b"NOPERM") => {
                Err(error::denied(&node, &text))
            }
            Ok(Value::Error(text)) if text.starts_with(error::UNKNOWN_COMMAND) => Err(error::outdated(&node)),
            Ok(Value::Error(text)) => Err(Error::foreign(&text)),
            Ok(_) => Err(error::MALFORMED),
            Err(why) if why.kind() == ErrorKind::PermissionDenied => {
                Err(error::denied(&node, why.to_string().as_bytes()))
            }
            Err(why) => Err(error::unreachable(&node, &why.to_string())),
        }
    }
}
