//! Why slots were not moved, or not all of them.

use std::fmt;

use cluster_admin::capacity::FULL;
use structures::number::human_bytes;

use super::Manager;
use super::execute::Halt;
use crate::failure::{Failure, fatal};

/// Why a reshard or a rebalance has stopped. Nodes are named by `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BalanceError {
    /// These nodes do not answer, or are marked FAIL. Nothing has moved.
    Unreachable(Vec<String>),
    /// The nodes disagree, or slots are open or uncovered. Nothing has moved.
    Unhealthy,
    /// The node does not count CPU time for each slot. Nothing has moved.
    NoSlotStats { node: String },
    /// A source or target has fewer running copies than `durability-min-copies`. Nothing has moved.
    TooFewCopies { node: String, copies: u64, needed: u64 },
    /// The plan would fill a target. Nothing has moved.
    WouldFill { node: String, needed: u64, limit: u64 },
    /// A target has no room for the next slots, which stay with their source.
    Full { node: String, needed: u64, limit: u64 },
    /// A command failed.
    Node { node: String, reason: String },
    /// An atomic migration failed.
    Migration(String),
    /// Moving keys with `MIGRATE` failed. Slots may be left open.
    Keys(String),
    /// The cause has been printed, or standard output is closed.
    Reported,
}

impl fmt::Display for BalanceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let usage = |needed: &u64, limit: &u64| {
            format!("would use about {} of its maxmemory of {}", human_bytes(*needed), human_bytes(*limit))
        };
        match self {
            Self::Unreachable(nodes) => write!(f, "Cannot reach {}. No slots were moved.", nodes.join(", ")),
            Self::Unhealthy => write!(f, "Please fix your cluster problems before rebalancing"),
            Self::NoSlotStats { node } => write!(
                f,
                "Node {node} does not count CPU time per slot. Enable it on all nodes with: --cluster call {node} \
                 CONFIG SET cluster-slot-stats-enabled yes"
            ),
            Self::TooFewCopies { node, copies, needed } => write!(
                f,
                "The shard of {node} has {copies} of the {needed} copies that durability-min-copies requires, so it \
                 cannot commit writes. No slots were moved. Add or start its replicas first."
            ),
            Self::WouldFill { node, needed, limit } => write!(
                f,
                "Node {node} {}, which is over {FULL}%. No slots were moved. Raise its maxmemory, or give it fewer slots.",
                usage(needed, limit)
            ),
            Self::Full { node, needed, limit } => write!(
                f,
                "Node {node} {} with the next slots, so they were not moved. Raise its maxmemory and try again.",
                usage(needed, limit)
            ),
            Self::Node { node, reason } => write!(f, "Node {node}: {reason}"),
            Self::Migration(why) => write!(f, "Atomic slot migration failed: {why}"),
            Self::Keys(why) => write!(f, "Moving keys failed: {why}"),
            Self::Reported => {
                write!(f, "The cluster manager failed. `--cluster check` shows the state of the cluster.")
            }
        }
    }
}

impl std::error::Error for BalanceError {}

impl From<Failure> for BalanceError {
    fn from(_: Failure) -> Self {
        BalanceError::Reported
    }
}

impl From<Halt> for BalanceError {
    fn from(halt: Halt) -> Self {
        match halt {
            Halt::Failure(failure) => failure.into(),
            Halt::Refused { text, .. } | Halt::Told(text) => BalanceError::Keys(text),
        }
    }
}

impl Manager {
    /// Prints the error and ends the subcommand.
    pub fn abort<T>(&self, error: BalanceError) -> Result<T, Failure> {
        match error {
            BalanceError::Reported => Err(super::FAILED),
            BalanceError::Unhealthy => self.refuse(&format!("*** {error}")),
            BalanceError::Migration(_) => self.refuse(&error.to_string()),
            BalanceError::Keys(text) if text.contains("SETSLOT only with") => self.refuse(&format!(
                "[ERR] A primary became a replica during the move ({text}). Close any open slots with --cluster fix, \
                 then run the command again."
            )),
            BalanceError::Keys(text) => self.refuse(&match self.words.is_redis {
                false => format!("clusterManagerMoveSlot failed: {text}"),
                true if self.request.command.as_deref() == Some("rebalance") => {
                    format!("*** clusterManagerMoveSlot: {text}")
                }
                true => format!("clusterManagerMoveSlot: {text}"),
            }),
            _ => self.refuse(&format!("[ERR] {error}")),
        }
    }

    /// Like `fail`, but the line goes to standard error where standard output is for JSON.
    pub fn refuse<T>(&self, line: &str) -> Result<T, Failure> {
        if self.is_silent { Err(fatal(line)) } else { self.fail(&format!("{line}\n")) }
    }
}
