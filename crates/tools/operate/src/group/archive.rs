//! Makes a new primary the writer of its archive.

use crate::error::Result;
use crate::upgrade::operation::{Operation, answer, attempt};
use crate::wait::Seen;

pub const TAKE_OVER: &str = "make these data the newest backup";

/// Returns when the server's data can be restored. The upload of a base may outlast a request.
pub fn take_over(operation: &mut Operation, at: usize) -> Result<()> {
    operation.wait("waiting for the archive", |fleet| {
        let info = match answer(fleet, at) {
            Seen::Is(server) => server.info,
            Seen::NotYet(state) => return Ok(Seen::NotYet(state)),
        };
        fleet.progress.note(at, "upload", info.real("archive_uploaded_bytes"));
        attempt(fleet, at, &["ARCHIVE", if info.is("archive_writer_epoch", "0") { "TAKEOVER" } else { "FLUSH" }])
    })
}
