//! Errors of `SAVE`, `BGSAVE` and `BGREWRITEAOF`.

use super::Error;

pub const SAVE_IN_PROGRESS: Error = Error::fixed("ERR Background save already in progress");
pub const NOTHING_TO_CANCEL: Error = Error::fixed("ERR Background saving is currently not in progress or scheduled");
pub const CHILD_ACTIVE: Error = Error::fixed(
    "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to schedule a \
     BGSAVE whenever possible.",
);
pub const REWRITE_IN_PROGRESS: Error = Error::fixed("ERR Background append only file rewriting already in progress");
pub const REWRITE_FAILED: Error =
    Error::fixed("ERR Can't execute an AOF background rewriting. Please check the server logs for more information.");

/// A command that stands in an append-only file and is not one of data. Clients do not see it: it ends the load.
pub fn cannot_replay(fullname: &str) -> Error {
    Error::composed(&[b"ERR '", fullname.as_bytes(), b"' cannot be replayed"])
}

/// A journal record that can be neither applied nor skipped.
pub fn bad_record(why: &str) -> Error {
    Error::composed(&[b"ERR ", why.as_bytes()])
}

pub const ARCHIVE_OFF: Error = Error::fixed("ERR Archiving is disabled. Set archive-url and restart the server.");
pub const ARCHIVE_ON_REPLICA: Error = Error::fixed("ERR Only a primary writes to the archive");
pub const ARCHIVE_NOT_BEGUN: Error =
    Error::fixed("ERR Archiving has not started: the cluster is down, or this primary may have been replaced");

/// An upload that a client waits for has failed. `cause` is one line.
pub fn archive_failed(cause: &str) -> Error {
    Error::composed(&[b"ERR Archiving failed: ", cause.as_bytes()])
}
