//! Errors of server commands that belong to no other subject: SHUTDOWN, logs, latency, memory, LOLWUT, modules.

use super::{Error, formatted, naming};

// --- SHUTDOWN
pub const SHUTDOWN_FAILED: Error = Error::fixed("ERR Errors trying to SHUTDOWN. Check logs.");
pub const SHUTDOWN_NOT_RUNNING: Error = Error::fixed("ERR No shutdown in progress.");
pub const SHUTDOWN_FAILOVER: Error = Error::fixed("ERR SHUTDOWN FAILOVER is only supported in cluster mode.");
pub const NO_RESTART: Error = Error::fixed("ERR This server cannot restart itself");

/// For `CONFIG CHECK` and `SHUTDOWN RESTART`.
pub fn cannot_restart(reason: &str) -> Error {
    formatted(format_args!("ERR The server cannot restart: {}", reason.replace(char::is_control, " ")))
}

// --- what a connection is told that came to the wrong port
pub const PLAIN_ON_TLS_PORT: Error = Error::fixed("ERR I/O error: plaintext connection to a TLS port");

// --- SLOWLOG and COMMANDLOG
pub const COMMANDLOG_COUNT: Error = Error::fixed("ERR count should be greater than or equal to -1");
pub const COMMANDLOG_TYPE: Error =
    Error::fixed("ERR type should be one of the following: slow, large-request, large-reply");

// --- LATENCY, MEMORY, LOLWUT
pub fn no_latency_samples(event: &[u8]) -> Error {
    naming("ERR No samples available for event '", event, "'")
}

// --- MODULE
pub const NO_MODULES: Error = Error::fixed("ERR This server has no loadable modules");
