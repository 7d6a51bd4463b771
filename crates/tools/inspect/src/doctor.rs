//! `rubellite doctor`: what is wrong with a running deployment, or soon will be, why that matters, and what to do.
//!
//! ```text
//!   Picture ─► CHECKS: a row each ─► Finding { the row, a case for each server } ─► worst first ─► text │ --json
//! ```
//!
//! To add a check, add a row to the table of its subject in `checks/`, and below it an example in which it finds something.

mod checks;
mod outlook;
mod repeat;
mod report;
mod survival;
mod verdict;

pub use checks::{Finding, Gravity, REFILL, Remedy};
pub use outlook::outlook;
pub use repeat::{Glance, repeat};
pub use verdict::Verdict;

use crate::options::Request;
use crate::survey::Surveyor;
use crate::text::shown;
use crate::{hosts, sites};

/// The text for standard output and the exit code. The error says why the server could not be inspected.
pub(crate) fn run(request: &Request) -> Result<(String, i32), String> {
    let access = &request.access;
    let mut sites = sites::survey(&mut Surveyor::single_use(access).measuring_slots(), &[access.server.address()]);
    sites.iter_mut().for_each(|site| hosts::name_nodes(&mut site.picture));
    let verdict = Verdict::of(sites);
    let asked = verdict.servers().next().ok_or("no server to check")?;
    if asked.info.is_empty() {
        return Err(format!("{}: {}", shown(&asked.address.to_string()), asked.silence()));
    }
    let text = if request.json { report::json(&verdict) } else { report::text(&verdict) };
    Ok((text, i32::from(!verdict.findings.is_empty())))
}
