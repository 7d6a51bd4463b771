//! Requests to other nodes.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use cluster::{NodeIndex, View, ViewNode};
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

/// A request on which the node may work for `work_ms`. It logs in as a replica would, or else with `requirepass`.
pub fn request(control: &Control, node: &ViewNode, words: &[&[u8]], work_ms: u64) -> PeerRequest {
    let (config, mut auth, mut command) = (&control.config, Vec::new(), Vec::new());
    match (&config.replication.primaryuser, &config.replication.primaryauth, &config.security.requirepass) {
        (Some(user), Some(password), _) => encode::command(&mut auth, &[b"AUTH", &user[..], password]),
        (None, Some(password), _) | (_, None, Some(password)) => {
            encode::command(&mut auth, &[b"AUTH", &b"default"[..], password]);
        }
        (_, None, None) => {}
    }
    encode::command(&mut command, words);
    let peer = Peer {
        host: String::from_utf8_lossy(&node.ip).into_owned(),
        port: if config.tls.cluster { node.tls_port } else { node.port },
        source: config.network.bind_source_addr.clone(),
        auth,
    };
    let timeout = Duration::from_millis(work_ms.saturating_add(config.cluster.node_timeout.max(1000)));
    PeerRequest { peer, command, timeout }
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
