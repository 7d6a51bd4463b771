//! Traits: what the server asks about a command where it judges it, and no client is told.
//!
//! Flags are names that clients see in `COMMAND INFO`. Some commands are treated in a way of their own that no flag tells: a
//! transaction is judged by what is in it, PING answers an error while nothing can be saved. Those facts stand in the command's
//! row, beside its flags, so that whoever judges asks for a trait and knows no command by its name.

use crate::row::bits;

bits! {
    /// See the head of this file.
    Traits(u16) {
        /// Carries out what has been queued, and is judged as all of that together.
        RUNS_QUEUE = 0, "";
        /// A client of RESP2 may say it while it is subscribed.
        WHILE_SUBSCRIBED = 1, "";
        /// Answers for the server's health: refused, as a write is, while nothing can be saved.
        TELLS_HEALTH = 2, "";
        /// Reads keys whose names it makes from patterns, which no key spec finds.
        READS_BY_PATTERN = 3, "";
        /// Its third argument is a payload, which may be unpacked before it runs.
        UNPACKS = 4, "";
        /// Runs a script, which may do whatever its flags allow, to keys that nobody has named too.
        RUNS_SCRIPT = 5, "";
        /// Also uses the keys that the values of its keys link to (`DataType::links`).
        FOLLOWS_LINKS = 6, "";
        /// In a cluster it answers for all shards (`Env::gather`). With `Flags::ADMIN`, it is the command by which a node asks
        /// another for its part of such a command of the same group.
        GATHERS = 7, "";
        /// Carries other commands, and is valid only on a link from another server. The ACL is checked for each of those instead.
        WRAPS_COMMANDS = 8, "";
        /// Its outcome depends on how the current time compares with a time that is stored in its key.
        COMPARES_TIME = 9, "";
        /// Replies with one element for each key, so the proxy may split it by slot. Unlike a tip, this is not told to clients.
        SPLITS_BY_SLOT = 10, "";
        /// Concerns one particular server or a link to it. The group port refuses it, because its clients do not choose
        /// the server that they reach.
        NEEDS_OWN_PORT = 11, "";
        /// Can replace or trim what is stored, although its flags and key specs, which are those of Redis, do not say so. If it has
        /// an argument named `trim`, only with that.
        DISCARDS = 12, "";
        /// Changes the TTLs of set members, which sites and some replicas do not support.
        SETS_MEMBER_TTLS = 13, "";
    }
}

/// The directive that says who may use a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permit {
    /// `enable-debug-command`.
    Debug,
    /// `enable-module-command`.
    Modules,
}
