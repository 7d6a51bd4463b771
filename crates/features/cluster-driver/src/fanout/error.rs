//! Why a cluster-wide query fails.

use resp::Error;

/// A message of another node cannot be decoded.
pub const MALFORMED: Error = Error::fixed("ERR malformed message in a cluster-wide query");
/// No node has served some slot in time.
pub const UNCOVERED: Error =
    Error::fixed("TRYAGAIN A hash slot is changing its owner, so the result would be incomplete");

/// How a node of Redis or Valkey replies.
pub(crate) const UNKNOWN_COMMAND: &[u8] = b"ERR unknown command";

pub(crate) fn unreachable(node: &str, why: &str) -> Error {
    Error::foreign(format!("CLUSTERDOWN Node {node} did not answer for its shard: {why}").as_bytes())
}

pub(crate) fn denied(node: &str, why: &[u8]) -> Error {
    let advice = b" refused this node's request; check primaryuser and primaryauth, or member-password: ";
    Error::composed(&[b"ERR Node ", node.as_bytes(), advice, why])
}

pub(crate) fn outdated(node: &str) -> Error {
    Error::foreign(format!("ERR Node {node} does not support cluster-wide queries").as_bytes())
}
