//! The source of a migration, and the cutover. It compares the data as `rubellite adopt` does.
//!
//! ```text
//!   compare ─► pause the source ─► catch up, count ─► fence it ─► catch up ─► promote ─► unpause
//! ```
//!
//! The first server is promoted only when it has all of a source that refuses writes, so that does not depend on the pause lasting.
//! After a crash at any point, the whole sequence can run again.

use std::time::{Duration, Instant};

use adopt::verify::{self, Link};
use discovery::Fields;

use crate::plan::migration::FENCE;
use crate::problem::{Cause::StepFailed, Problem};

const PAUSE_MS: &str = "5000";
const CATCH_UP: Duration = Duration::from_secs(3);
/// The comparison must end well before the pass does.
const COMPARISON: Duration = Duration::from_secs(30);
const LIMIT: &str = "min-replicas-to-write";
/// The fence has no effect while this is 0.
const LAG: &str = "min-replicas-max-lag";

impl From<verify::Error> for Problem {
    fn from(error: verify::Error) -> Problem {
        StepFailed.with(error.to_string())
    }
}

/// Its `INFO`, and the directive of the fence.
pub fn report(source: &mut Link) -> Result<Fields, Problem> {
    let (mut fields, limits) = (source.info()?, limits(source)?);
    fields.set(LIMIT, if limits.is(LAG, "0") { "0" } else { limits.text(LIMIT) });
    Ok(fields)
}

fn limits(source: &mut Link) -> Result<Fields, Problem> {
    Ok(Fields::of_reply(&source.ask(&["CONFIG", "GET", "min-replicas-*"])?))
}

/// `directives` are the names and values that the first server gets as it becomes the primary.
pub fn cut_over(source: &mut Link, first: &mut Link, directives: &[String]) -> Result<(), Problem> {
    let start = Instant::now();
    let compared = verify::compare(source, first, &mut |_| Ok(()))?;
    if let Some(key) = compared.different.first() {
        return Err(StepFailed.with(format!("{}, such as {key}", compared.line())));
    }
    StepFailed.unless(start.elapsed() < COMPARISON, "the comparison took too long")?;
    let before = limits(source)?;
    source.ask(&["CLIENT", "PAUSE", PAUSE_MS, "WRITE"])?;
    let ready = catch_up(source, first).and_then(|()| {
        verify::check_paused(source, first, &compared.busy)?;
        let fenced = fence(source, &FENCE.to_string(), "10").and_then(|()| catch_up(source, first));
        fenced.inspect_err(|_| drop(fence(source, before.text(LIMIT), before.text(LAG))))
    });
    // If the promotion fails, its outcome is unknown, and the fence stays.
    let result = ready.and_then(|()| promote(first, directives));
    let _ = source.try_ask(&["CLIENT", "UNPAUSE"]);
    result
}

fn fence(source: &mut Link, replicas: &str, lag: &str) -> Result<(), Problem> {
    source.ask(&["CONFIG", "SET", LAG, lag])?;
    source.ask(&["CONFIG", "SET", LIMIT, replicas])?;
    // Many servers have no file that they may write.
    let _ = source.try_ask(&["CONFIG", "REWRITE"]);
    Ok(())
}

fn promote(first: &mut Link, directives: &[String]) -> Result<(), Problem> {
    let settings = ["CONFIG", "SET"].into_iter().chain(directives.iter().map(String::as_str)).collect();
    let replies = first.pipeline(&[vec!["REPLICAOF", "NO", "ONE"], settings, vec!["CONFIG", "REWRITE"]])?;
    let refusal = replies.iter().find_map(|reply| reply.as_error());
    refusal.map_or(Ok(()), |error| Err(StepFailed.with(String::from_utf8_lossy(error))))
}

/// Waits until the replica has the source's stream up to now.
fn catch_up(source: &mut Link, first: &mut Link) -> Result<(), Problem> {
    let replication = |link: &mut Link| link.ask(&["INFO", "replication"]).map(|reply| Fields::of_info(&reply));
    let (goal, start) = (replication(source)?, Instant::now());
    StepFailed.unless(goal.is("role", "master"), "the source is no longer a primary")?;
    loop {
        let own = replication(first)?;
        let is_linked = own.is("master_link_status", "up") && own.is("master_replid", goal.text("master_replid"));
        if is_linked && own.number("slave_repl_offset") >= goal.number("master_repl_offset") {
            return Ok(());
        }
        StepFailed
            .unless(start.elapsed() < CATCH_UP, "the replica has not caught up, so writes continue on the source")?;
        std::thread::sleep(Duration::from_millis(1));
    }
}
