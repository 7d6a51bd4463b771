//! The source of a migration, and the cutover. It compares the data as `rubellite adopt` does.
//!
//! ```text
//!   compare ─► pause the source ─► catch up, count ─► fence it ─► catch up ─► promote ─► unpause
//! ```
//!
//! The first server is promoted only when it has all of a source that refuses writes, so that does not depend on the pause lasting.
//! After a crash before the promotion, the planner lifts the fence, and the whole sequence runs again.

use std::time::{Duration, Instant};

use client::Client;
use discovery::Fields;
use operate::link::Link;
use operate::scan_compare;

use crate::desired::migration::{self, LIMITS};
use crate::problem::{Cause::StepFailed, Problem};

const PAUSE_MS: &str = "5000";
const CATCH_UP: Duration = Duration::from_secs(3);
const HELLOS: Duration = Duration::from_secs(3);
/// The comparison must end well before the pass does.
const COMPARISON: Duration = Duration::from_secs(30);

impl From<operate::Error> for Problem {
    fn from(error: operate::Error) -> Problem {
        StepFailed.with(match error {
            operate::Error::KeyDiffers(key) => format!("a key differs{}", database(&key)),
            // The rest of this reply names the key.
            operate::Error::Refused { address, command, reply } if reply.starts_with("NOPERM") => {
                format!("{address}: {command}: NOPERM")
            }
            error => error.to_string(),
        })
    }
}

/// Where a key is that a comparison has named. Its name is data, which readers of the status, the Events and the log must not see.
fn database(key: &str) -> String {
    let number = key.rsplit_once(" (database ").and_then(|(_, rest)| rest.strip_suffix(')')?.parse::<u32>().ok());
    number.map(|number| format!(", in database {number}")).unwrap_or_default()
}

/// Its `INFO`, and the directives of the fence.
pub fn report(source: &mut Link) -> Result<Fields, Problem> {
    let mut fields = source.info()?;
    let config = Fields::of_reply(&source.ask(&["CONFIG", "GET", "min-replicas-*"])?);
    LIMITS.iter().for_each(|name| fields.set(name, config.number(name)));
    Ok(fields)
}

/// Whether Sentinels monitor the source under this name. Each publishes a hello every two seconds, which the read timeout exceeds.
pub fn has_group(mut source: Client, group: &str) -> bool {
    let start = Instant::now();
    let mut next = source.call(&["SUBSCRIBE", "__sentinel__:hello"]);
    while let Ok(message) = next
        && start.elapsed() < HELLOS
    {
        let hello = message.as_array().and_then(|parts| parts.last()?.as_str());
        if hello.is_some_and(|hello| hello.split(',').nth(4) == Some(group)) {
            return true;
        }
        next = source.next_value();
    }
    false
}

/// `directives` are the names and values that the first server gets as it becomes the primary.
pub fn cut_over(source: &mut Link, fence: [u64; 2], first: &mut Link, directives: &[String]) -> Result<(), Problem> {
    let start = Instant::now();
    let compared = scan_compare::compare(source, first, &mut |_| Ok(()))?;
    if let Some(key) = compared.different.first() {
        return Err(StepFailed.with(compared.line() + &database(key)));
    }
    StepFailed.unless(start.elapsed() < COMPARISON, "the comparison took too long")?;
    let current = report(source)?;
    let before = migration::limits(&current);
    StepFailed.unless(before == fence || !migration::is_fenced(&current), "another resource has been cut over")?;
    source.ask(&["CLIENT", "PAUSE", PAUSE_MS, "WRITE"])?;
    let ready = catch_up(source, first).and_then(|()| {
        scan_compare::check_paused(source, first, &compared.busy)?;
        set_limits(source, fence).and_then(|()| catch_up(source, first)).map_err(|mut problem| {
            if let Err(rollback) = set_limits(source, before) {
                problem.message +=
                    &format!(". The source may still refuse writes ({}): {}", LIMITS[0], rollback.message);
            }
            problem
        })
    });
    // If the promotion fails, its outcome is unknown, and the fence stays until the next pass has seen it.
    let result = ready.and_then(|()| promote(first, directives));
    let _ = source.try_ask(&["CLIENT", "UNPAUSE"]);
    result
}

pub fn set_limits(source: &mut Link, limits: [u64; 2]) -> Result<(), Problem> {
    let [replicas, lag] = limits.map(|number| number.to_string());
    source.ask(&["CONFIG", "SET", LIMITS[0], &replicas, LIMITS[1], &lag])?;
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
        StepFailed.unless(start.elapsed() < CATCH_UP, "the replica has not caught up")?;
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_names_no_key() {
        let (address, command) = (client::Address::tcp("old", 1), "DUMP".to_owned());
        let reply = "NOPERM no permissions to access the 'secret' key".to_owned();
        for (error, message) in [
            (operate::Error::KeyDiffers("secret (database 1) (database 3)".into()), "a key differs, in database 3"),
            (operate::Error::Refused { address, command, reply }, "old:1: DUMP: NOPERM"),
        ] {
            assert_eq!(Problem::from(error).message, message);
        }
    }
}
