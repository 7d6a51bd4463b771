//! The frame of a task: its checks, its plan, and `--apply`.

use client::Address;
use inspect::text::shown;

use super::options::Request;
use crate::error::{Error, Result};
use crate::screen::{self, say};
use crate::upgrade::members::Outdated;
use crate::upgrade::operation::Operation;

pub const WAIT: &str = "wait until the group is whole";

/// Fails with this message unless the condition holds. The message may contain text from a server.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        match $condition {
            true => (),
            false => return Err($crate::error::Error::Check(inspect::text::shown(&format!($($message)+)))),
        }
    };
}
pub(super) use ensure;

/// Prints the steps and a note. With `--apply`, it runs `work` on these servers, and prints the result that this returns.
pub fn carry_out(
    request: &Request,
    servers: &[Address],
    steps: &[impl AsRef<str>],
    note: &str,
    work: impl FnOnce(&mut Operation) -> Result<String>,
) -> Result<()> {
    let lines = (1..).zip(steps).map(|(number, step)| format!("  {number}. {}\n", shown(step.as_ref())));
    screen::print(&format!("Plan:\n{}{note}\n", String::from_iter(lines)))?;
    if !request.apply {
        return say("Nothing was changed. Rerun with --apply to carry out the plan.");
    }
    let mut operation = Operation::new(request.fleet(servers), Outdated::NONE, request.within)?;
    match work(&mut operation) {
        Ok(result) => say(&result),
        Err(error @ Error::Finished(_)) => Err(error),
        Err(cause) => Err(Error::Unfinished(Box::new(cause))),
    }
}

pub fn joined(addresses: &[Address], separator: &str) -> String {
    Vec::from_iter(addresses.iter().map(Address::to_string)).join(separator)
}
