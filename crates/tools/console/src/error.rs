//! Why the console does not start, and why a request from the page fails.

use std::net::SocketAddr;
use std::{fmt, io};

use client::{Address, Value};
use cluster_admin::Slot;

use crate::json;
use crate::link::Trouble;

#[derive(Debug)]
pub enum StartError {
    /// The message of the argument parser.
    Usage(String),
    Login(Address, Trouble),
    Listen(SocketAddr, io::Error),
}

/// Its text is shown on the page.
#[derive(Debug)]
pub enum Error {
    /// A parameter, and what it must be.
    Parameter(&'static str, &'static str),
    UnbalancedQuotes,
    EmptyCommand,
    InvalidTtl,
    InvalidSlotCount,
    UnsupportedEdit {
        action: String,
        kind: String,
    },
    ModuleType(String),

    ReadOnly,
    /// A command, and why a read-only console refuses it.
    NeedsWrite(String, &'static str),
    NeedsConnection(String),
    NotMonitored(String),

    Unreachable(String, Trouble),
    Connection(Trouble),
    /// An error reply.
    Refused(Vec<u8>),
    NoNode,
    NoPrimary,
    NoClusterPrimary,
    NotClusterPrimary(String),
    ScanInterrupted(String),
    NoFailover,
    NoHotKeys,

    KeyGone,
    KeyChanged,
    KeyExists,
    ValueGone,
    ValueChanged,
    ElementExists,
    Contended,

    NoPlan,
    PlanRunning,
    Manager(io::Error),
}

/// Turns an error reply into an error.
pub fn accepted(reply: Value) -> Result<Value, Error> {
    reply.as_error().map(<[u8]>::to_vec).map_or(Ok(reply), |text| Err(Error::Refused(text)))
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Error {
        Error::Connection(crate::link::away(error))
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::Usage(message) => f.write_str(message),
            StartError::Login(address, why) => write!(f, "cannot log in to {address}: {why}"),
            StartError::Listen(address, why) => match (address.port(), why.kind()) {
                (port, io::ErrorKind::AddrInUse) => {
                    write!(f, "port {port} is already in use; choose another with --port, or omit it for a free one")
                }
                (port, io::ErrorKind::PermissionDenied) => {
                    write!(f, "port {port} requires root; choose one above 1023 with --port")
                }
                _ => write!(f, "cannot listen on {address}: {}", client::os_text(why)),
            },
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use Error::*;
        f.write_str(match self {
            Parameter(name, rule) => &format!("The parameter {name} {rule}."),
            UnbalancedQuotes => "Unbalanced quotes in the command.",
            EmptyCommand => "Enter a command, such as INFO.",
            InvalidTtl => "The TTL must be a positive number of seconds.",
            InvalidSlotCount => &format!("The number of slots must be from 1 to {}.", Slot::COUNT),
            UnsupportedEdit { action, kind } => {
                &format!("The action {action:?} is not supported for the type {kind:?}.")
            }
            ModuleType(kind) => &format!("The type {kind} belongs to a module. Use its commands in Prompt to read it."),
            ReadOnly => "The console is read-only. Start it with --write, or log in with write access.",
            NeedsWrite(name, why) => &format!("{name} {why}, and the console is read-only. Start it with --write."),
            NeedsConnection(name) => {
                &format!("{name} needs a persistent connection, which the console does not keep. Use rubellite cli.")
            }
            NotMonitored(place) => &format!("{place} is not a monitored node"),
            Unreachable(place, why) => &format!("{place} is unreachable: {why}"),
            Connection(why) => &why.to_string(),
            Refused(text) => &match text.strip_prefix(b"NOPERM ") {
                Some(why) => format!("Permission denied by ACL: {}.", json::legible(why).0),
                None => json::legible(text).0,
            },
            NoNode => "No node is reachable.",
            NoPrimary => "No primary is reachable.",
            NoClusterPrimary => "No cluster primary is reachable.",
            NotClusterPrimary(place) => &format!("{place:?} is not a reachable cluster primary."),
            ScanInterrupted(place) => &format!("{place} is no longer a reachable primary. Restart the search."),
            NoFailover => "A failover needs Cluster or Sentinel, so that clients find the new primary.",
            NoHotKeys => {
                "Finding hot keys needs the HOTKEYS command or an LFU maxmemory-policy, and this server has neither. \
                 The slow log may name some."
            }
            KeyGone => "The key no longer exists: it was deleted or has expired.",
            KeyChanged => "The key no longer exists, or has another type now. Nothing was changed.",
            KeyExists => "A key with this name already exists. Nothing was changed.",
            ValueGone => "The value no longer exists.",
            ValueChanged => "Another client has changed this value. Nothing was changed; refresh and try again.",
            ElementExists => "That field or member already exists. Nothing was changed.",
            Contended => "Other clients write this key too often for a safe edit. Nothing was changed.",
            NoPlan => "There is no plan.",
            PlanRunning => "A cluster operation is already running. Wait for it to finish, or stop it.",
            Manager(why) => &format!("Cannot start the cluster manager: {}", client::os_text(why)),
        })
    }
}
