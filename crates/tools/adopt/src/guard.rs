//! Keeps `repl-sync-guard` on in the new servers from their first start until `finish`, so that neither side of a pair
//! erases the other.

use client::Address;
use discovery::Fields;
use operate::link::Link;

use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::record::Record;
use crate::work::Work;

pub const DIRECTIVE: &str = "repl-sync-guard";

/// Whether a server refuses a full sync, as a replica or as a primary.
pub fn is_refusing(info: &Fields) -> bool {
    info.is("repl_sync_guard", "refusing")
}

fn set(link: &mut Link, is_on: bool) -> operate::Result<()> {
    link.ask(&["CONFIG", "SET", DIRECTIVE, if is_on { "yes" } else { "no" }]).map(drop)
}

/// What changes when a server, or the primary that it follows, restarts.
fn identity(info: &Fields) -> Option<&str> {
    if info.is("role", "master") { info.get("run_id") } else { info.get("master_replid").filter(|_| info.is_linked()) }
}

fn note(pair: &Pair) -> String {
    format!("source-{}", pair.number)
}

/// Records that the old server with this `INFO` has the data.
pub fn note_source(record: &mut Record, pair: &Pair, old: &Fields) -> Result<()> {
    identity(old).map_or(Ok(()), |identity| record.set_note(&note(pair), identity))
}

/// Whether the old server with this `INFO` has run ever since it was known to have the data.
pub fn is_source(record: &Record, pair: &Pair, old: &Fields) -> bool {
    identity(old).is_some_and(|identity| record.note(&note(pair)) == Some(identity))
}

/// The new server refuses the old one's data. That is overruled if the old one cannot have lost any: the new one then
/// holds the files of an earlier adoption, or has restarted as a primary. The configuration file keeps the guard.
pub fn overrule(work: &Work, pair: &Pair) -> Result<()> {
    match is_source(&work.record, pair, &work.info(&pair.old)?) {
        true => Ok(set(&mut work.connect(&pair.ours())?, false)?),
        false => Err(Error::SourceLost(pair.old.clone())),
    }
}

/// Turns the guard off for good. The migration does not depend on that, so a failure is only reported.
pub fn lift(work: &mut Work, server: &Address) {
    let lifted = work.connect(server).and_then(|mut link| {
        if link.setting(DIRECTIVE)?.as_deref() == Some("yes") {
            set(&mut link, false)?;
            // The user may run Rubellite without a writable file by now.
            link.try_ask(&["CONFIG", "REWRITE"])?;
        }
        Ok(())
    });
    if let Err(error) = lifted {
        work.screen.tell(&format!("{error}. Remove {DIRECTIVE} from its configuration"));
    }
}
