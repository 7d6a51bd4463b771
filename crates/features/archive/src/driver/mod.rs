//! The two threads that write a server's archive. Only they wait for the store.

mod bases;
mod exit;
mod logs;
mod startup;
mod state;

use std::time::Duration;

pub use self::bases::{Bases, run as run_bases};
pub use self::exit::{needs_snapshot, save_snapshot};
pub use self::logs::{Logs, run as run_logs};
use node::feature::{Event, Feature};
use node::handle::Handle;

pub use self::state::{Archive, Goal, Request, shard_name};

/// How often a thread looks for work.
const POLL: Duration = Duration::from_millis(50);

impl Feature for Archive {
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>) {
        match event {
            Event::Loaded { from_aof } => startup::loaded(server, self, from_aof),
            Event::ControlChanged { before, after } => self.observe(before, after),
            Event::KeysMigrated { history, offset } => self.note_migrated(history, offset),
            Event::Tick => self.tick(&server.control.load(), server.persistence.spill.status()),
            _ => {}
        }
    }
}

/// Replies to the waiting clients that `is_over` selects.
fn answer(
    server: &Handle<'_>,
    archive: &Archive,
    error: Option<resp::error::Error>,
    is_over: impl Fn(&Request) -> bool,
) {
    for Request { client, thread, .. } in archive.take_requests(is_over) {
        server.clients.mailboxes[thread].post(session::Message::Answered { client, error: error.clone(), offset: 0 });
    }
}

fn monotonic_ms(server: &Handle<'_>) -> i64 {
    server.monotonic_ms() as i64
}

fn failure(error: &crate::Error) -> Option<resp::error::Error> {
    Some(resp::error::persistence::archive_failed(&error.to_string().replace(char::is_control, " ")))
}
