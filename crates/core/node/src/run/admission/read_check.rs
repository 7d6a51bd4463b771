//! Whether the keys of this server are those of its deployment. If not, a read would deny a key that exists, or return an outdated value.
//!
//! Admission asks for commands and transactions, and a script for each of its calls.

use command::row::{Flags, Row};
use command::traits::Traits;
use resp::error::{self, Error};

use crate::control::{Control, Role};
use crate::server::Server;

/// The error for a read of keys.
#[inline]
pub(crate) fn read_error(server: &Server, control: &Control) -> Option<Error> {
    match control.role {
        _ if control.config.is_superseded() => Some(error::replication::SUPERSEDED),
        Role::Replica { online: false, .. } if lacks_data(server, control) => Some(error::replication::NEVER_SYNCED),
        _ => None,
    }
}

/// Whether a command itself reads keys. `DBSIZE` describes this server, as `INFO keyspace` does.
pub(crate) fn reads_keys(row: &Row) -> bool {
    row.has(Flags::READONLY) && !row.is(Traits::RUNS_SCRIPT) && row.fullname != "dbsize"
}

/// Whether a replica awaits its first sync, or has given up its data for one. A damaged or waiting member has its own error.
#[cold]
fn lacks_data(server: &Server, control: &Control) -> bool {
    let (is_hollow, is_new) =
        server.replication.with(|state| (state.is_hollow(), !state.guard.has_synced() && !state.is_failing_over()));
    !control.is_damaged
        && control.authority.on_data().reason().is_none()
        && (is_hollow || is_new && server.engine.counts().is_empty())
}
