//! Command-line parsing for the tools that connect to a server.
//!
//! Each tool has one table of flags, from which its parser and `--help` text derive. The connection and authentication
//! flags are the same in every tool and are defined here.
//!
//! ```text
//!   words ──► Table::read ──► the tool's draft of its options          -h db -n 3   get key
//!               │     └─────► where the command begins                 └──flags──┘ └command┘
//!               └ Server::flags (-h -p -s -a --user -u --mptcp), TLS, the tool's own
//! ```
//!
//! Invariants
//! 1. Flags precede the command, which starts at the first word that is neither a flag nor a flag's argument.
//! 2. A flag's argument is the next word, whatever it looks like. A missing argument is an error.
//! 3. `-h` followed by a word is a hostname; as the last word it requests help.
//! 4. A usage error is one line and never repeats a password.
//!
//! As in `redis-cli`, there are no abbreviations, no `--flag=value` and no flags after the command.

#![forbid(unsafe_code)]

mod flag;
mod help;
mod invocation;
pub mod number;
mod server;
pub mod uri;
pub mod version;

use std::ffi::OsString;

pub use flag::{Action, Ended, Flag, Table, path};
pub use help::wrap;
pub use invocation::invocation;
pub use server::{Login, Server, tls};

/// A word of a command line as bytes.
pub fn bytes(word: &OsString) -> &[u8] {
    use std::os::unix::ffi::OsStrExt;
    word.as_os_str().as_bytes()
}
