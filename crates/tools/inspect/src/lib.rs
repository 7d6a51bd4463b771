//! The model of a running deployment, which all tools share, and two of those tools: `rubellite doctor` and `rubellite top`.
//!
//! ```text
//!   Access ─► Probe: one connection ─► Server ─► top: two readings ─► rates ─► a screen
//!               ▲                        │
//!            Surveyor ◄── neighbours ────┘
//!               └─► Survey ─► which gaps are acceptable? ─► Picture ─► doctor: CHECKS ─► findings with their remedies
//! ```
//!
//! They also work with Redis and Valkey, which are sent only standard commands.
//!
//! Invariants
//! 1. Only read-only commands are sent for a reading (all are in `probe.rs` and `hello.rs`).
//! 2. Checks and views are pure functions of a `Picture`, the collected state.
//! 3. Missing or forbidden data produce no finding; the summary and the report say what could not be checked.
//! 4. Key and client names are escaped, so they cannot inject terminal sequences or alter a suggested command (`text.rs`).
//! 5. Passwords are never printed, nor sent to an address from a Sentinel hello message (`survey.rs`).
//! 6. Only the checks of `doctor` decide what is a problem. `top` and the console show their verdict.

#![forbid(unsafe_code)]

pub mod access;
mod acl;
pub mod compare;
pub mod doctor;
pub mod draft;
pub mod durability;
pub mod facts;
pub mod group;
mod hello;
pub mod hosts;
pub mod login;
pub mod machine;
pub mod picture;
pub mod probe;
pub mod renames;
mod shard_memory;
pub mod sites;
pub mod standbys;
pub mod survey;
pub mod text;
mod top;
pub mod traffic;
mod words;

use std::ffi::OsString;
use std::io::Write;

/// Runs `rubellite doctor`: `args` begins with the program's name. The result is the exit code: 0 when nothing was found, 1 when
/// something was, 2 when nobody could look.
pub fn doctor_main(args: &[OsString]) -> i32 {
    match words::doctor(args.get(1..).unwrap_or_default()) {
        Err(line) => complain("doctor", &line),
        Ok(words::Parsed::Print(text)) => print(&text),
        Ok(words::Parsed::Run(request)) => match doctor::run(&request) {
            Err(line) => complain("doctor", &line),
            Ok((text, code)) => print(&text).max(code),
        },
    }
}

/// Runs `rubellite top`. The exit code is 0 when it was left, or has shown a server; 2 when there was nothing to show.
pub fn top_main(args: &[OsString]) -> i32 {
    let request = match words::top(args.get(1..).unwrap_or_default()) {
        Err(line) => return complain("top", &line),
        Ok(words::Parsed::Print(text)) => return print(&text),
        Ok(words::Parsed::Run(request)) => request,
    };
    match top::run(&request) {
        Err(line) => complain("top", &line),
        Ok(text) => print(&text),
    }
}

/// Who has stopped reading wants no more.
fn print(text: &str) -> i32 {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    0
}

fn complain(tool: &str, line: &str) -> i32 {
    // Nobody may be there to read it.
    let _ = writeln!(std::io::stderr(), "rubellite {tool}: {line}");
    2
}
