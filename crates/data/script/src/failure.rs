//! What a client hears when a script fails.

use lua::{Cause, Run, Value};
use resp::Reply;
use resp::error::script;

use crate::host::Ended;
use crate::runner::Outcome;

/// Writes the error that ended a run. The host's own reasons are the host's to tell.
pub fn write(run: &mut Run<'_>, reply: &mut Reply) -> Result<Outcome, Ended> {
    let failure = run.failure();
    match failure.cause {
        Cause::Host | Cause::Interrupt => return Err(Ended),
        Cause::Memory => {
            reply.error(&script::failed(run.error_text().as_bytes()));
            return Ok(Outcome::OutOfMemory);
        }
        Cause::Error | Cause::Depth => {}
    }
    let (message, is_counted) = describe(run);
    if run.is_ended() {
        // Its metatable has a say in what an error's fields are.
        return Err(Ended);
    }
    match failure.place {
        Some((chunk, line)) => reply.error(&script::failed_at(&message, &source(&chunk), line)),
        None => reply.error_bytes(&message),
    }
    Ok(if failure.cause == Cause::Depth { Outcome::TooDeep } else { Outcome::Failed { is_counted } })
}

/// What Lua calls the source of a chunk: a name after `@`, or the text of what was compiled by `loadstring`.
fn source(chunk: &[u8]) -> Vec<u8> {
    match chunk.strip_circumfix(b"[string \"", b"\"]") {
        Some(text) => text.to_vec(),
        None => [b"@", chunk].concat(),
    }
}

/// The message with its code, and whether the statistics know it: a command that fails has been counted when it did.
pub fn describe(run: &mut Run<'_>) -> (Vec<u8>, bool) {
    let thrown = run.thrown();
    if !thrown.is_table() {
        let text = run.shown(thrown).unwrap_or(Value::NIL);
        return ([b"ERR ", run.bytes_of(text).unwrap_or_default()].concat(), false);
    }
    let name = run.text(b"err");
    let text = run.index(thrown, name).map(|text| run.stringify(text)).unwrap_or(Value::NIL);
    let message = run.bytes_of(text).unwrap_or(script::UNKNOWN_ERROR.text()).to_vec();
    (message, run.field(thrown, "ignore_error_stats_update") == Value::TRUE)
}
