//! Errors of active-active replication.

use super::{Error, formatted};

pub const NOT_A_SITE: Error = Error::fixed("ERR This server is not an active-active site");
pub const MALFORMED: Error = Error::fixed("ERR Malformed site message");
pub const ON_REPLICA: Error = Error::fixed("ERR This command cannot be used on a replica of a site");
pub const OUT_OF_SEQUENCE: Error = Error::fixed("ERR An earlier message of this link is missing");
pub const PATCH_MISSED: Error = Error::fixed("ERR This site lacks the value that a patch changes");
pub const REFILLING: Error = Error::fixed("LOADING This site is receiving its data from a peer");
pub const UNTRACKED: Error =
    Error::fixed("ERR The data were changed by a primary without site-name. Restart the nodes of this site empty");

pub fn unsupported(command: &str) -> Error {
    formatted(format_args!("ERR '{command}' is not supported on an active-active site"))
}

pub fn unsupported_key(key: &[u8], what: &str) -> Error {
    formatted(format_args!("ERR Key '{}' is not supported on an active-active site: it is {what}", shortened(key)))
}

pub fn unknown_peer(site: &str, peer: &[u8]) -> Error {
    formatted(format_args!("ERR Site '{site}' does not have '{}' in its site-peers", shortened(peer)))
}

pub fn wrong_name(site: &str, expected: &[u8]) -> Error {
    formatted(format_args!("ERR The name of this site is '{site}' and not '{}'", shortened(expected)))
}

fn shortened(name: &[u8]) -> impl std::fmt::Display {
    name[..name.len().min(64)].escape_ascii()
}
