//! Errors of `rubellite proxy`, and the servers' errors that it has to recognise.

use std::fmt::Display;

use super::{Error, cut_to, formatted};

pub const PROTECTED_MODE: Error = Error::fixed(
    "DENIED The proxy is running in protected mode: the upstream's default user has no password, so only loopback \
     clients are served. Set a password on the servers, or start the proxy with '--protected-mode no'.",
);
pub const TRACKING_NEEDS_RESP3: Error =
    Error::fixed("ERR Client-side caching through the proxy needs RESP3 (HELLO 3), without REDIRECT");
pub const SCAN_CURSOR_TOO_LARGE: Error =
    Error::fixed("ERR SCAN through the proxy needs permission to run CLUSTERSCAN on these servers");
pub const RENAMED_FOR_ALL_SHARDS: Error =
    Error::fixed("ERR This renamed command would see one shard only. Give the proxy the servers' rename-command lines");
pub const UNEXPECTED_REPLY: Error = Error::fixed("ERR The proxy received an unexpected reply from a server");
pub const WAIT_LOST: Error = Error::fixed(
    "ERR The proxy cannot confirm this client's earlier writes, because their connection or their primary is gone",
);
pub const KEYLESS_SCRIPT: Error = Error::fixed(
    "CROSSSLOT The script declares no keys and accesses data, so it would see only one shard of the cluster. Declare its \
     keys, or use a Sentinel group",
);
pub const WIDE_SCRIPT: Error = Error::fixed(
    "CROSSSLOT The script uses the whole keyspace, as with KEYS or SCAN, but would see only one shard of the cluster. Start \
     its pattern with the hash tag of its keys, or run that command outside the script",
);

pub fn unsupported(fullname: &str) -> Error {
    formatted(format_args!("ERR The proxy does not support '{fullname}'; connect to a server directly"))
}

pub fn unsupported_in_multi(fullname: &str) -> Error {
    formatted(format_args!("ERR The proxy does not support '{fullname}' inside a transaction"))
}

/// `can_split` says whether `cross-slot split` would allow the request.
pub fn cross_slot(one: &[u8], other: &[u8], can_split: bool) -> Error {
    let split: &[u8] = if can_split { b", or start the proxy with '--cross-slot split'" } else { b"" };
    Error::composed(&[
        b"CROSSSLOT Keys in request don't hash to the same slot: '",
        cut_to(one, 128),
        b"' and '",
        cut_to(other, 128),
        b"'. Give them a common hash tag, as in {user1}:a and {user1}:b",
        split,
    ])
}

/// The request never reached a server.
pub fn unavailable(reason: impl Display) -> Error {
    formatted(format_args!("TRYAGAIN The request was not executed: {reason}"))
}

/// The request was sent, and the connection ended before its reply.
pub fn outcome_unknown(server: impl Display, reason: impl Display) -> Error {
    formatted(format_args!("ERR The outcome is unknown: the request was sent to {server}, but {reason}"))
}

/// The same for a blocking pop. Job workers spend their time in one, and exit on an `ERR`. Libraries treat `LOADING` like a
/// lost connection, after which a worker pops again.
pub fn pop_outcome_unknown(server: impl Display, reason: impl Display) -> Error {
    formatted(format_args!("LOADING The outcome is unknown: the blocking request was sent to {server}, but {reason}"))
}

/// One part of a split write failed after others had succeeded.
pub fn partly_applied(error: &[u8]) -> Error {
    Error::composed(&[error, b" (the command was split by slot, and other parts of it were applied)"])
}

/// A command for all nodes failed on these, and succeeded on others.
pub fn not_on_all_nodes(nodes: impl Display, error: &[u8]) -> Error {
    let head = format!("ERR The command was applied on some nodes, but failed on {nodes}: ");
    Error::composed(&[head.as_bytes(), error])
}

/// The code of a function that is called without keys could not be read.
pub fn keyless_unchecked(error: &[u8]) -> Error {
    Error::composed(&[error, b" (the proxy needs FUNCTION LIST to check a function that is called without keys)"])
}

/// Servers dropped the connection whenever this read was sent.
pub fn read_ends_connection(server: impl Display) -> Error {
    formatted(format_args!(
        "ERR The connection to {server} was lost each time that this request was sent. Its reply may exceed the server's \
         client-output-buffer-limit, or take longer than upstream-timeout"
    ))
}

/// Whether a cluster node has refused a request or a script's command because of the slots of its keys.
pub fn is_cross_slot(error: &[u8]) -> bool {
    let has = |text: &[u8]| memchr::memmem::find(error, text).is_some();
    error.starts_with(b"CROSSSLOT ") || has(b"access a non local key") || has(b"do not hash to the same slot")
}

/// Whether the server does not accept the connection's credentials.
pub fn is_login_failure(error: &[u8]) -> bool {
    error.starts_with(b"WRONGPASS ") || error.starts_with(b"NOAUTH ") || error.starts_with(b"ERR AUTH ")
}

pub fn is_missing_library(error: &[u8]) -> bool {
    error.starts_with(b"ERR Library not found")
}

/// A split transaction failed after `done` of its commands had run. `partly` says that part of the next one ran too.
pub fn transaction_cut(done: usize, partly: bool, total: usize, error: &[u8]) -> Error {
    let next = if partly { " and part of the next" } else { "" };
    let head = format!(
        "ERR The transaction was split by slot, and only the first {done} of its {total} commands{next} were applied \
         before this error: "
    );
    Error::composed(&[head.as_bytes(), error])
}

/// Why a transaction was discarded, if the error says so.
pub fn execabort_cause(error: &[u8]) -> Option<&[u8]> {
    error.strip_prefix(b"EXECABORT Transaction discarded because of: ")
}

/// Whether the server ended a blocking command, unexecuted, because its role changed.
pub fn is_forced_unblock(error: &[u8]) -> bool {
    error.starts_with(b"UNBLOCKED force unblock")
}

pub fn is_noscript(error: &[u8]) -> bool {
    error.starts_with(b"NOSCRIPT No matching script") && !is_raised_in_script(error)
}

/// Whether the error is one with which a server rejects a script before it starts. A script that has already written can
/// raise an error with the same code, but not with these texts unless it imitates them.
pub fn is_refusal_before_script(error: &[u8]) -> bool {
    const TEXTS: [&[u8]; 6] = [
        b"TRYAGAIN Multiple keys request during rehashing of slot",
        b"CLUSTERDOWN The cluster is down",
        b"CLUSTERDOWN Hash slot not served",
        b"READONLY Can not run script with write flag on readonly replica",
        b"READONLY You can't write against a read only replica.",
        b"MASTERDOWN Link with MASTER is down",
    ];
    let is_loading = error.starts_with(b"LOADING ") && error.ends_with(b" is loading the dataset in memory");
    (is_loading || TEXTS.iter().any(|text| error.starts_with(text))) && !is_raised_in_script(error)
}

fn is_raised_in_script(error: &[u8]) -> bool {
    memchr::memmem::find(error, b" script: ").is_some()
}

/// Whether the server has refused the connection because of one of its `maxclients` limits.
pub fn is_connection_limit(error: &[u8]) -> bool {
    error.starts_with(b"ERR max number of clients")
}
