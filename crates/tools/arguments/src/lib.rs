//! Command-line parsing for the tools.
//!
//! Each tool has one table of flags, from which its parser and `--help` text derive. The flags for the connection and the login
//! are the same in every tool, and are defined here.
//!
//! ```text
//!   Rubellite's own tools:   words ──► Grammar::parse ──► Arguments: flags by name, operands, the server
//!   redis-cli, -benchmark:   words ──► Table::read ─────► the tool's options, and where the command begins
//! ```
//!
//! A [`Grammar`] takes flags and operands in any order, and `--name=value` as well as `--name value`. A [`Table`] follows
//! `redis-cli`: flags precede the command, and there is no `--name=value`.
//!
//! Invariants
//! 1. An unknown flag is an error. There are no abbreviations.
//! 2. A flag's value is the next word, whatever it looks like. A missing value is an error.
//! 3. In a tool that connects, `-h` followed by a word is a hostname. Otherwise it requests help.
//! 4. A usage error is one line and never repeats a password.

#![forbid(unsafe_code)]

mod flag;
mod grammar;
mod help;
pub mod hooks;
mod invocation;
pub mod login;
pub mod number;
pub mod profile;
mod server;
mod title;
pub mod uri;
mod values;
pub mod version;

use std::ffi::OsString;

pub use flag::{Action, Ended, Flag, Table, path};
pub use grammar::{Failure, Grammar, Parsed, similar};
pub use help::{paragraph, wrap};
pub use invocation::invocation;
pub use server::{Fallback, Login, Server, tls};
pub use title::without_passwords;
pub use values::{Arguments, Flags};

/// A word of a command line as bytes.
pub fn bytes(word: &OsString) -> &[u8] {
    use std::os::unix::ffi::OsStrExt;
    word.as_os_str().as_bytes()
}
