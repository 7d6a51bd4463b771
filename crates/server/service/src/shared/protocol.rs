//! The two commands with which nodes exchange the value, and the nodes that they go to.
//!
//! | Command | Reply |
//! |---|---|
//! | `REPLCONF shared-config <stamp> for <purpose>` | The value, or an empty string if it has that stamp |
//! | `REPLCONF shared-config <node ID> for files` | A [`Report`](super::votes::Report). The ID is empty outside a cluster |
//! | `SYNCCONFIG <value> [<base>]` | The value's stamp once it is confirmed, or the node's own if it is refused |
//! | `SYNCCONFIG <value> restore` | The same. A replica returns a value to the primary that has lost it |
//!
//! `<base>` is the stamp of the edited value. If that had no users, `:` and the digest of the edited table follow.

use std::time::Duration;

use cluster_driver::agreement::{Stamp, Words};
use cluster_driver::fanout::peers;
use config::{Config, Endpoint};
use journal::ReplId;
use node::control::{Control, Role};
use node::server::Server;
use platform::sockets::{Peer, PeerReply};
use resp::args::Args;

use super::value::{Value, Version};

/// How long a node may be silent.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
const OPTION: &[u8] = b"shared-config";
/// In place of a base: any ancestor of the offered value.
pub(super) const RESTORE: &[u8] = b"restore";
/// In place of a purpose.
const FILES: &[u8] = b"files";

/// Why a node asks for the value.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// It replicates this history.
    Follow(ReplId),
    /// It is about to offer a change, and wants an error now if that would be refused.
    Change,
    /// It is about to offer the first role. 0.9.0 answers with a syntax error.
    Roles,
    /// It is a cluster primary that has just started.
    Start,
}

impl Purpose {
    pub(super) fn parse(word: &[u8]) -> Option<Purpose> {
        match word {
            b"change" => Some(Purpose::Change),
            b"roles" => Some(Purpose::Roles),
            b"start" => Some(Purpose::Start),
            id => ReplId::parse(id).map(Purpose::Follow),
        }
    }
}

pub(crate) fn question(known: Option<Version>, purpose: Purpose) -> Words {
    let purpose = match purpose {
        Purpose::Follow(id) => id.as_bytes().to_vec(),
        Purpose::Change => b"change".to_vec(),
        Purpose::Roles => b"roles".to_vec(),
        Purpose::Start => b"start".to_vec(),
    };
    vec![b"REPLCONF".to_vec(), OPTION.to_vec(), known.map_or_default(Version::stamp), b"for".to_vec(), purpose]
}

/// Whether these are the arguments of such a `REPLCONF`.
pub(crate) fn is_question(args: &Args<'_>) -> bool {
    args.len() == 5 && args.at(1).eq_ignore_ascii_case(OPTION)
}

/// Asks the node with this ID what its files say.
pub(super) fn files_question(node_id: &[u8]) -> Words {
    [&b"REPLCONF"[..], OPTION, node_id, b"for", FILES].map(<[u8]>::to_vec).into()
}

/// Whether a question is that one.
pub(crate) fn is_about_files(args: &Args<'_>) -> bool {
    args.at(4) == FILES
}

pub(crate) fn offer(value: &Value, base: Option<&Stamp>) -> Words {
    [b"SYNCCONFIG".to_vec(), value.encode().into_bytes()].into_iter().chain(base.cloned()).collect()
}

pub(crate) fn restoration(value: &Value) -> Words {
    offer(value, Some(&RESTORE.to_vec()))
}

/// The `<base>` of an offer, with the digest of the sender's own users if the change was made to those.
pub(super) fn base(version: Version, users: Option<&[u8]>) -> Stamp {
    users.map_or_else(|| version.stamp(), |digest| [&version.stamp()[..], &b":"[..], digest].concat())
}

/// The stamp and the digest of a [`base`].
pub(super) fn split_base(base: &[u8]) -> (Stamp, Option<&[u8]>) {
    let mut parts = base.splitn(2, |byte| *byte == b':');
    (parts.next().unwrap_or_default().to_vec(), parts.next())
}

/// Whether this is the error of Redis, Valkey or a node without `shared-config yes`.
pub(super) fn is_not_shared(error: &[u8]) -> bool {
    error.starts_with(resp::error::replication::unknown_replconf(OPTION).text())
}

/// Explains a node's error for [`Purpose::Roles`].
pub(super) fn roles_refusal(peer: &Peer, why: resp::Error) -> resp::Error {
    match why.text() == resp::error::common::SYNTAX.text() {
        true => resp::error::replication::older_node(&format!("{}:{}", peer.host, peer.port), "ACL roles"),
        false => why,
    }
}

/// The reply to a [`question`].
pub(crate) enum Answer {
    Same,
    Value(Value),
    NotShared,
}

impl Answer {
    /// The error is for the log.
    pub fn of(reply: PeerReply) -> Result<Answer, String> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match reply.map_err(|error| error.to_string())? {
            resp::Value::Bulk(bytes) if bytes.is_empty() => Ok(Answer::Same),
            resp::Value::Bulk(bytes) => Value::decode(&bytes).map(Answer::Value).map_err(|error| text(error.message())),
            resp::Value::Error(error) if is_not_shared(&error) => Ok(Answer::NotShared),
            other => Err(other.as_error().map_or("its reply is malformed".to_owned(), text)),
        }
    }
}

/// A replica's primary.
pub(crate) fn upstream(control: &Control) -> Option<Peer> {
    let (Role::Replica { host, port, .. }, config) = (&control.role, &control.config) else { return None };
    let mut peer = peers::at(config, host.clone(), *port, true);
    // The primary may need no password although this node has one.
    peer.logins.push(Vec::new());
    Some(peer)
}

/// A member of this node's group.
pub(crate) fn member(config: &Config, address: &Endpoint) -> Peer {
    peers::at(config, String::from_utf8_lossy(&address.host).into_owned(), address.port, true)
}

/// Sends a command in the background.
pub(crate) fn send(server: &Server, peer: Peer, words: &Words, done: impl FnOnce(PeerReply) + Send + 'static) {
    server.host.ask(peers::request_to(peer, words, TIMEOUT), Box::new(done));
}
