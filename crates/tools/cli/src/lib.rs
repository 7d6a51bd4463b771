//! The command-line client: `redis-cli`, `valkey-cli` and `rubellite cli`.
//!
//! ```text
//!   words ──flags──► Options ─┬► Session ──┬── modes    --scan, --pipe, --rdb, --ldb, …
//!                             │            ├── oneshot  a command, a script
//!                             │            └── repl     lines typed, or from a pipe
//!                             │                   │
//!                             │   command ──► client ──► server
//!                             │   format  ◄── Value ◄──┘
//!                             └► manager       --cluster create, check, fix, reshard, …
//! ```
//!
//! Scripts parse its output, so flags, exit codes, well-known error lines and all non-terminal output match Redis and
//! Valkey byte for byte. Interactive output is Rubellite's own.
//!
//! Invariants
//! 1. Replies go to standard output, errors to standard error.
//! 2. No input from the server or the user causes a panic.
//! 3. The exit code is 0 if a reply arrived, including an error reply (1 with `-e`, or as `rubellite cli`). It is 1
//!    if none arrived, or if a command was withheld because authentication or `SELECT` failed (`unmet.rs`).
//! 4. The process exits only through the result of [`main`], with one documented exception (`modes/pipe.rs`).
//!
//! `docs/reference/cli.md` lists the differences from `redis-cli`.

#![forbid(unsafe_code)]

mod cluster_request;
mod command;
mod debugger;
mod docs;
mod editor;
mod failure;
mod flags;
mod format;
mod help;
mod hint;
mod history;
mod input;
mod live;
mod manager;
mod messages;
mod modes;
mod oneshot;
mod options;
mod oversize;
mod preferences;
mod prefixes;
mod quoted;
mod repl;
mod screen;
mod session;
mod signals;
mod unmet;
mod vocabulary;

use std::ffi::OsString;

use arguments::profile::Profile;

pub use crate::input::ask_password;
pub use crate::manager::{BalanceError, slot_memory};
pub use crate::prefixes::{Prefixes, Usage};
use crate::screen::complain;
use failure::Failure;
use flags::Parsed;
use options::Options;
use session::Session;
use vocabulary::Vocabulary;

/// Runs the tool: `args` begins with the name it was called by, which chooses its vocabulary. The
/// result is the exit code.
pub fn main(args: &[OsString]) -> i32 {
    let program = args.first().map_or_default(|name| name.to_string_lossy().into_owned());
    let vocabulary = Vocabulary::of(&program);
    let words: Vec<OsString> = flags_from_environment().chain(args.iter().skip(1).cloned()).collect();
    match flags::parse(&words, &vocabulary, screen::is_for_people()) {
        Err(line) => {
            complain!("{line}");
            1
        }
        Ok(Parsed::Print(text)) => i32::from(screen::print(text.as_bytes()).is_err()),
        Ok(Parsed::Run { options, warnings, command }) => {
            warnings.iter().for_each(|line| complain!("{line}"));
            match run(*options, vocabulary, command) {
                Ok(code) | Err(Failure::Exit(code)) => code,
                Err(_) => 1,
            }
        }
    }
}

/// The flags that Valkey's environment variables stand for. Those of the command line follow, and so override them.
fn flags_from_environment() -> impl Iterator<Item = OsString> {
    let variables = [("VALKEYCLI_HOST", "-h"), ("VALKEYCLI_PORT", "-p"), ("VALKEYCLI_USER", "--user")];
    variables.into_iter().filter_map(|(name, flag)| Some([flag.into(), std::env::var_os(name)?])).flatten()
}

fn run(mut options: Options, vocabulary: Vocabulary, command: Vec<Vec<u8>>) -> Result<i32, Failure> {
    if options.ask_password {
        options.server.password = Some(input::ask_password("Please input password: ").map_err(failure::fatal)?);
    } else if options.server.password.is_none() {
        options.server.password = vocabulary.env("AUTH").as_ref().map(|value| arguments::bytes(value).to_vec());
    }
    if vocabulary.is_own() {
        options.exit_on_error = true;
        follow_profile(&mut options).map_err(failure::fatal)?;
    }
    if options.manager.command.is_some() {
        return manager::run(options, vocabulary);
    }
    let mode = options.modes.first().cloned();
    let mut session = Session::new(options, vocabulary);
    match mode {
        Some(mode) => modes::run(&mut session, mode, command),
        None if command.is_empty() => repl::run(session),
        None => oneshot::run(&mut session, command),
    }
}

/// Completes the options from `RUBELLITE_CONFIG`. Without an address, commands go to the primary, or that of their key.
fn follow_profile(options: &mut Options) -> Result<(), String> {
    let Some(profile) = Profile::despite_mistakes()? else { return Ok(()) };
    profile.complete(&mut options.server);
    options.server.prepare()?;
    if options.manager.command.is_some() {
        return Ok(());
    }
    options.cluster |= !options.server.is_named && profile.layout_file().is_some();
    profile.choose(&mut options.server)
}
