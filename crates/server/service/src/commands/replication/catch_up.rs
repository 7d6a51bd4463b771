//! When a replica gets a full sync although a partial one is possible.

use journal::{ReplId, ReplOffset};
use keyspace::Account;
use node::server::{LogLevel, Server};
use replication::Resync;

/// Bounds the time and the disk space that a member of a group or named cluster needs to catch up.
pub(super) fn prefers_full_sync(server: &Server, client: u64, (id, from): (ReplId, ReplOffset)) -> bool {
    let missing = server.journal.end().0.saturating_sub(from.0);
    let dataset = server.engine.ledger.bytes(Account::Keyspace);
    let prefers = Resync::is_too_long(missing, dataset)
        && server.journal.history().covers(&id, from)
        && server.durability.with(|state, _| state.may_force_full_sync(client)) == Some(true);
    if prefers {
        let text =
            format!("A replica lacks {missing} bytes of the stream, so a full sync of {dataset} bytes is faster");
        server.host.log(LogLevel::Notice, &text);
    }
    prefers
}
