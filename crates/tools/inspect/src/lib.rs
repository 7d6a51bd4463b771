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
pub mod durability;
pub mod facts;
pub mod group;
mod hello;
pub mod hosts;
pub mod login;
pub mod machine;
mod options;
pub mod picture;
pub mod probe;
pub mod renames;
mod shard_memory;
pub mod sites;
pub mod slot_waits;
pub mod standbys;
pub mod survey;
pub mod text;
mod top;
pub mod traffic;

use std::io::Write;

use arguments::{Arguments, Failure};

pub use options::{DOCTOR, ServersIn, TOP};

/// Runs `rubellite doctor`.
pub fn doctor_main(arguments: Arguments, servers_in: ServersIn) -> Result<(), Failure> {
    let (text, code) = doctor::run(&options::doctor(arguments, servers_in)?).map_err(|line| Failure::Error(2, line))?;
    print(&text);
    if code == 0 { Ok(()) } else { Err(Failure::Reported(code)) }
}

/// Runs `rubellite top`.
pub fn top_main(arguments: Arguments) -> Result<(), Failure> {
    top::run(&options::top(arguments)?).map(|text| print(&text)).map_err(|line| Failure::Error(2, line))
}

/// A closed pipe is not an error.
fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}
