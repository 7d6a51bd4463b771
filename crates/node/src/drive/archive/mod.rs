//! The two threads that write a server's archive. Only they wait for the store.

mod bases;
mod exit;
mod logs;
mod startup;

use std::time::Duration;

pub use self::bases::{Bases, run as run_bases};
pub use self::exit::{needs_snapshot, save_snapshot};
pub use self::logs::{Logs, run as run_logs};
pub(super) use self::startup::loaded;
use crate::archive::{Archive, Request};
use crate::server::Server;

/// How often a thread looks for work.
const POLL: Duration = Duration::from_millis(50);

/// Replies to the waiting clients that `is_over` selects.
fn answer(server: &Server, archive: &Archive, error: Option<resp::error::Error>, is_over: impl Fn(&Request) -> bool) {
    for Request { client, thread, .. } in archive.take_requests(is_over) {
        server.clients.mailboxes[thread].post(session::Message::Answered { client, error: error.clone(), offset: 0 });
    }
}

fn monotonic_ms(server: &Server) -> i64 {
    (server.engine.clock().nanos() / 1_000_000) as i64
}

fn failure(error: &::archive::Error) -> Option<resp::error::Error> {
    Some(resp::error::persistence::archive_failed(&error.to_string().replace(char::is_control, " ")))
}
