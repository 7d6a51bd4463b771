//! Records with which data a server has started. They decide whether it may continue its archive.

use std::path::Path;

use crate::Loaded;
use crate::format::{Fork, TICKET_FILE, Ticket};
use journal::{ReplId, ReplOffset};
use node::handle::Handle;
use persistence::load::peek;
use platform::{disk, replication_id, state_file};

use crate::driver::Archive;

pub(super) fn fork((id, offset): (ReplId, ReplOffset)) -> Fork {
    Fork { id: id.to_string(), offset: offset.0 }
}

/// The data are loaded, from an AOF if `is_aof`. The caller holds the global lock, and no client has written yet.
pub(crate) fn loaded(server: &Handle<'_>, archive: &Archive, is_aof: bool) {
    let (control, journal) = (server.control.load(), server.journal);
    let (history, recovered) = (journal.history(), server.persistence.recovery.recovered());
    let position = match is_aof {
        true if control.is_replica() => Some((history.id, journal.end())),
        true => history.second().map(|(id, _)| (id, journal.end())),
        false => recovered.unwrap_or_else(|| peek::snapshot_position(server.disk, &control.config)),
    };
    // Keys that have expired during the load were in the file, and their deletions are in the journal.
    let has_expired =
        !control.is_replica() && history.second().is_some_and(|(_, fork)| !is_aof && fork < journal.end());
    if !control.is_replica() {
        journal.wake(replication_id(server.host));
    }
    // A restored snapshot that stayed would pass for the server's own after a crash, although the archive is newer.
    let ticket =
        state_file::read(server.disk, server.host, &statefile::ARCHIVE_TICKET, Path::new(TICKET_FILE), Ticket::parse);
    if let Some(ticket) = ticket.filter(|ticket| ticket.is_transient) {
        if ticket.position == peek::snapshot_position(server.disk, &control.config).map(fork) {
            server.disk.remove(disk::path(&control.config.snapshot.dbfilename));
            server.persistence.recovery.snapshot_removed();
        }
        let text = Ticket { is_transient: false, ..ticket }.to_text();
        if server.disk.replace(Path::new(TICKET_FILE), text.as_bytes()).is_err() {
            server.disk.remove(Path::new(TICKET_FILE));
        }
    }
    archive.loaded(Loaded {
        position: position.map(fork),
        is_empty: server.engine.counts().is_empty() && !has_expired,
        is_aof,
        place: format!("{} {}", server.host.process().boot_id, control.config.general.dir.escape_ascii()),
    });
}
