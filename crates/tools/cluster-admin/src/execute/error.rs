//! Why a step failed. Nodes are named by `host:port`.

use resp::Value;

use crate::{NodeId, Slot};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The source could not list or send its keys.
    #[error("cannot migrate keys: {0}")]
    Migration(NodeError),
    /// Both nodes have a key, and these refused `DEBUG DIGEST-VALUE`.
    #[error("a key exists on both nodes, and its values cannot be compared")]
    CannotCompare(Vec<NodeError>),
    #[error("{} keys have different values on {from} and {to}", keys.len())]
    KeysDiffer { from: String, to: String, keys: Vec<Vec<u8>> },
    /// The slot stays open, and so do those that were opened with it.
    #[error("{node} has no room for more keys of slot {slot}")]
    Full { node: String, slot: Slot },
    #[error("node {0} is not in the cluster")]
    UnknownNode(NodeId),
    #[error("Invalid IP address or hostname specified: {0}")]
    UnknownHost(String),
    #[error("timed out: {0}")]
    TimedOut(Unready),
}

/// A command that a node did not execute, or did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{address}: {}", refusal.text())]
pub struct NodeError {
    pub address: String,
    pub refusal: Refusal,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// An error reply.
    Error(String),
    /// There was no reply, so the command may have been executed.
    Lost(String),
}

/// What a cluster is still waiting for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    #[error("Node {to} does not know {node} yet")]
    Unknown { node: String, to: String },
    #[error("Node {0} is not ready yet")]
    Down(String),
    #[error(transparent)]
    Unreachable(NodeError),
}

impl NodeError {
    /// Whether it is an error reply that contains this text.
    pub(super) fn mentions(&self, part: &str) -> bool {
        matches!(&self.refusal, Refusal::Error(text) if text.contains(part))
    }

    pub(super) fn is_lost(&self) -> bool {
        matches!(self.refusal, Refusal::Lost(_))
    }
}

impl Refusal {
    /// `None` unless the reply is an error.
    pub fn of(reply: &Value) -> Option<Refusal> {
        reply.as_error().map(|text| Refusal::Error(String::from_utf8_lossy(text).into_owned()))
    }

    pub fn text(&self) -> &str {
        match self {
            Refusal::Error(text) | Refusal::Lost(text) => text,
        }
    }
}
