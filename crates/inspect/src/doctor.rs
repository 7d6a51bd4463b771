//! `rubellite doctor`: what is wrong with a running deployment, or soon will be, why that matters, and what to do.
//!
//! ```text
//!   Picture ─► CHECKS: a row each ─► Finding { the row, a case for each server } ─► worst first ─► text │ --json
//! ```
//!
//! To add a check, add a row to the table of its subject in `checks/`, and below it an example in which it finds something.

mod checks;
mod report;

use crate::survey::survey;
use crate::text::shown;
use crate::words::Request;

/// Looks, judges, and says so: the text for standard output and the exit code. The error is why nobody could look.
pub fn run(request: &Request) -> Result<(String, i32), String> {
    let picture = survey(&request.access);
    let asked = picture.servers.first().ok_or("no server to check")?;
    if asked.info.is_empty() {
        return Err(format!("{}: {}", shown(&asked.address.to_string()), asked.silence()));
    }
    let findings = checks::examine(&picture);
    let text = if request.json { report::json(&picture, &findings) } else { report::text(&picture, &findings) };
    Ok((text, i32::from(!findings.is_empty())))
}
