//! Turns the nodes' `timeout` off while the cluster manager runs.
//!
//! It has its own connections, which are idle while it measures or moves the slots of other nodes. Clients notice
//! nothing, because the proxy has its own `timeout`.

use client::Address;

use crate::error::Result;
use crate::pair::Pair;
use crate::work::Work;

/// In the record: the value that the nodes must get back, also after an interruption.
const SUSPENDED: &str = "suspended-timeout";

pub fn suspended(work: &mut Work, run: impl FnOnce(&mut Work) -> Result<()>) -> Result<()> {
    if saved(work).is_none() {
        let seconds = work.connect(&work.record.pairs[0].ours())?.setting("timeout")?;
        let Some(seconds) = seconds.filter(|seconds| seconds != "0") else { return run(work) };
        work.record.set_note(SUSPENDED, &seconds)?;
    }
    let outcome = set(work, "0", false).and_then(|()| run(work));
    let restored = restore(work);
    outcome.and(restored)
}

pub fn restore(work: &mut Work) -> Result<()> {
    let Some(seconds) = saved(work) else { return Ok(()) };
    set(work, seconds, true)?;
    work.record.set_note(SUSPENDED, "")
}

fn saved(work: &Work) -> Option<&str> {
    work.record.note(SUSPENDED).filter(|seconds| !seconds.is_empty())
}

/// Tries every node, and returns the first error.
fn set(work: &Work, seconds: &str, rewrites: bool) -> Result<()> {
    let set_on = |node: Address| -> Result<()> {
        let mut link = work.connect(&node)?;
        link.ask(&["CONFIG", "SET", "timeout", seconds])?;
        if rewrites {
            link.try_ask(&["CONFIG", "REWRITE"])?;
        }
        Ok(())
    };
    let outcomes: Vec<Result<()>> = work.record.pairs.iter().map(Pair::ours).map(set_on).collect();
    outcomes.into_iter().find(Result::is_err).unwrap_or(Ok(()))
}
