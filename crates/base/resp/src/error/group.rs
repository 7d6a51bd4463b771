//! Errors of a group's members.

use super::{Error, formatted};

const REFUSED: &str = "ERR Cannot change the group: ";

pub const WAITING: Error = Error::fixed("LOADING This server is waiting to join its group; see INFO group");
pub const MANAGED_SENTINEL: Error =
    Error::fixed("ERR This Sentinel belongs to a member of a group. Send the change to that server's own port");
pub const FOREIGN_PRIMARY: Error = Error::fixed(
    "ERR A member of a group replicates only an address of its list. To move data in, copy them to a single server, and make \
     that a group",
);
pub const NO_ROSTER: Error = Error::fixed("ERR The group has not been founded yet");

/// A member's `READONLY` error. It begins with Redis' text, `refusal`, because clients match on that.
pub fn read_only(refusal: &Error, group_port: u16) -> Error {
    let text = String::from_utf8_lossy(refusal.text());
    let text = text.trim_end_matches('.');
    formatted(format_args!("{text}. Connect to the group port, {group_port}, which always leads to the primary."))
}

/// A `CONFIG SET` that has changed nothing.
pub fn refused(why: &str) -> Error {
    formatted(format_args!("{REFUSED}{why}"))
}

/// A `CONFIG SET` whose list is in effect, on a server that would not restart as a member.
pub fn not_entered(why: &str) -> Error {
    formatted(format_args!("ERR The list is set, but this server has not become a lasting member: {why}"))
}

/// A directive that the group port does not take.
pub fn one_member_only(name: &str) -> Error {
    formatted(format_args!("ERR {name} applies to one member, so a failover would undo it. Use each member's own port"))
}

/// Whether [`refused`] has made this error, perhaps on another server.
pub fn is_refusal(error: &Error) -> bool {
    error.text().starts_with(REFUSED.as_bytes())
}
