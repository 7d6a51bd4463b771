//! ACL users: authentication and permission checks.
//!
//! ```text
//!   rules (SETUSER, `user` lines, the ACL file) ──► Users ──► User ──► Selector: bits of commands, patterns of keys and
//!                                                     │        │                  channels, databases
//!   AUTH name password ───────────────────────────────┘        └─ passwords, on or off
//!
//!   command + user ──► Users::check ──► allowed, or what is denied and where it stands
//! ```
//!
//! Rules are parsed once, when a user changes, so checking a command is a bitmap lookup. A user with all permissions, such
//! as the initial default user, is one bit in [`Users`] and skips the check.
//!
//! [`Users`] is immutable. A change builds a new value, which is published atomically with the rest of the server's control
//! state. The crate knows no client, file or clock. Its texts match Redis and Valkey byte for byte.
//!
//! Invariants
//! 1. Describing a user and applying that text to a new user yields an equal user.
//! 2. A rejected rule changes nothing, and neither do the other rules of the same call.
//! 3. The default user cannot be removed, and its ID never changes.
//! 4. The user of `member-password` is in no list, and no rule changes it.
//! 5. Every role that a user holds is in the same [`Users`], in the same version.
#![forbid(unsafe_code)]

mod check;
mod file;
mod log;
mod names;
mod password;
mod roles;
mod rule;
mod selector;
mod user;
mod users;

pub use check::{Asked, Denied, Reason};
pub use file::{Declared, Misdeclared, acl_lines, fingerprint, lines};
pub use log::{AclLog, Entry, Place};
pub use password::PasswordHash;
pub use roles::{Kind, held_roles};
pub use rule::{RuleError, Vocabulary};
pub use selector::Selector;
pub use user::{User, allows_channel};
pub use users::{Refused, UserId, Users};

/// The name of the user that every connection begins as.
pub const DEFAULT_USER: &[u8] = b"default";

#[cfg(test)]
mod testing;
