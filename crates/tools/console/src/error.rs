//! Why the console does not start, and why a request from the page fails.

use std::io;
use std::net::SocketAddr;

use client::{Address, os_text};
use cluster_admin::Slot;
use inspect::access::Failure;

use crate::json::legible;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot log in to {}: {}", .0, explain_failure(.1))]
    Login(Address, Failure),
    #[error("port {0} is already in use; choose another with --port, or omit it for a free one")]
    PortInUse(u16),
    #[error("port {0} requires root; choose one above 1023 with --port")]
    PortPrivileged(u16),
    #[error("cannot listen on {}: {}", .0, os_text(.1))]
    Listen(SocketAddr, io::Error),
}

/// Its text is shown on the page.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("The parameter {0} {1}.")]
    Parameter(&'static str, &'static str),
    #[error("Unbalanced quotes in the command.")]
    UnbalancedQuotes,
    #[error("Enter a command, such as INFO.")]
    EmptyCommand,
    #[error("The TTL must be a positive number of seconds.")]
    InvalidTtl,
    #[error("The number of slots must be from 1 to {}.", Slot::COUNT)]
    InvalidSlotCount,
    #[error("The action {action:?} is not supported for the type {kind:?}.")]
    UnsupportedEdit { action: String, kind: String },
    #[error("The type {0} belongs to a module. Use the module's commands in Prompt to read it.")]
    ModuleType(String),

    #[error("The console is read-only. {0}.")]
    ReadOnly(&'static str),
    #[error("{0} {1}, and the console is read-only. {2}.")]
    NeedsWrite(String, &'static str, &'static str),
    #[error("Prompt does not keep a connection. Instead of SELECT, use the Database field beside the command.")]
    Select,
    #[error("{0} needs a persistent connection, which Prompt does not keep. Use the Live view or rubellite cli.")]
    NeedsConnection(String),
    #[error("{0} is not a monitored node")]
    NotMonitored(String),

    #[error("{} is unreachable: {}", .0, explain_failure(.1))]
    Unreachable(String, Failure),
    #[error("{}", explain_failure(.0))]
    Connection(Failure),
    #[error("No reply came in time. The command may still be running, or take effect later.")]
    NoReply,
    /// An error reply.
    #[error("{}", refusal(.0))]
    Refused(Vec<u8>),
    #[error("No node is reachable.")]
    NoNode,
    #[error("No primary is reachable.")]
    NoPrimary,
    #[error("No cluster primary is reachable.")]
    NoClusterPrimary,
    #[error("{0:?} is not a reachable cluster primary.")]
    NotClusterPrimary(String),
    #[error("{0} is no longer a reachable primary. Restart the search.")]
    ScanInterrupted(String),
    #[error("The totals of this scan are no longer kept. Restart the search.")]
    ScanExpired,
    #[error("The primary {0} is unreachable, so its keys can be neither counted nor deleted.")]
    PrimaryMissing(String),
    #[error("A primary or its slots have changed since the count began. Cancel, and count again.")]
    NodesChanged,
    #[error("Slots are being migrated, so a scan can miss keys. Finish or fix the migration first.")]
    Migrating,
    #[error("The monitored servers hold several datasets. Choose one.")]
    SeveralDatasets,
    #[error("The chosen dataset no longer exists. Choose another.")]
    DatasetGone,
    #[error("{0} is no longer a part of this dataset. Search again.")]
    OtherDataset(String),
    #[error(
        "{0} has restarted or replicated another server, and may have other data than was shown. Refresh or search again."
    )]
    OtherHistory(String),
    #[error("{0} reports a change of servers, roles or slots. Try again in a moment.")]
    Stale(String),
    #[error("A failover needs a group, Cluster or Sentinel, so that clients find the new primary.")]
    NoFailover,
    #[error("The failover was requested, but has not completed. {0}.")]
    FailoverIncomplete(&'static str),
    #[error("Finding hot keys needs the HOTKEYS command or an LFU maxmemory-policy, and this server has neither.")]
    NoHotKeys,

    #[error("The key no longer exists: it was deleted or has expired.")]
    KeyGone,
    #[error("The key no longer exists, or has another type now. Nothing was changed.")]
    KeyChanged,
    #[error("A key with this name already exists. Nothing was changed.")]
    KeyExists,
    #[error("The value no longer exists.")]
    ValueGone,
    #[error("Another client has changed this value. Nothing was changed; refresh and try again.")]
    ValueChanged,
    #[error("That field or member already exists. Nothing was changed.")]
    ElementExists,
    #[error("Other clients write this key too often for a safe edit. Nothing was changed.")]
    Contended,

    #[error("The element was changed or removed. Refresh the key.")]
    ElementGone,

    #[error("{0} live views are already running. Stop one of them first.")]
    TooManyFeeds(usize),
    #[error("The live view has ended.")]
    NoFeed,

    #[error("There is no plan.")]
    NoPlan,
    #[error("A cluster operation is already running. Wait for it to finish, or stop it.")]
    PlanRunning,
    #[error("Cannot start the cluster manager: {}", os_text(.0))]
    Manager(io::Error),
}

impl Error {
    /// Whether a request was not executed because it went to a node that is down or does not own the key.
    pub fn is_misdirected(&self) -> bool {
        match self {
            Error::Unreachable(_, why) => why.is_down(),
            Error::Refused(text) => ["READONLY ", "MOVED "].iter().any(|code| text.starts_with(code.as_bytes())),
            _ => false,
        }
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Error {
        Error::Connection(error.into())
    }
}

fn refusal(text: &[u8]) -> String {
    match text.strip_prefix(b"NOPERM ") {
        Some(why) => format!("Permission denied by ACL: {}.", legible(why).0),
        None => legible(text).0,
    }
}

/// A failure as a clause, with the console's own remedies.
pub fn explain_failure(failure: &Failure) -> String {
    match failure {
        Failure::Login(text) | Failure::Info(text) if text.starts_with("NOAUTH") => {
            "a password is required (--askpass, REDISCLI_AUTH, -a PASSWORD or redis://USER:PASSWORD@HOST)"
        }
        Failure::Login(text) if text.starts_with("WRONGPASS") => "wrong username or password",
        Failure::NotListening => "connection refused",
        Failure::Closed => "the server has closed the connection",
        Failure::Protocol(why) => return format!("not a Redis-compatible server, or it requires TLS ({why})"),
        other => return other.to_string(),
    }
    .to_owned()
}
