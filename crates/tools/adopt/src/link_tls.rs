//! With `--tls`, the replication link between an old server and its replacement uses TLS too.

use client::Address;
use operate::link::Link;

use crate::error::Result;
use crate::record::Record;
use crate::work::Work;

/// The directive. In the record: its value before the adoption changed it.
const DIRECTIVE: &str = "tls-replication";

/// Makes the old primary replicate over TLS.
pub fn set(work: &mut Work, old: &mut Link) -> Result<()> {
    if let Some(before) = old.setting(DIRECTIVE)?.filter(|before| before != "yes") {
        work.record.set_note(DIRECTIVE, &before)?;
        old.ask(&["CONFIG", "SET", DIRECTIVE, "yes"])?;
    }
    Ok(())
}

pub fn was_set(record: &Record) -> bool {
    record.note(DIRECTIVE).is_some()
}

/// Gives the server that remains the original value.
pub fn restore(work: &Work, server: &Address) -> Result<()> {
    let Some(before) = work.record.note(DIRECTIVE) else { return Ok(()) };
    let mut link = work.connect(server)?;
    link.ask(&["CONFIG", "SET", DIRECTIVE, before])?;
    Ok(link.try_ask(&["CONFIG", "REWRITE"]).map(drop)?)
}
