//! Who watches all commands (MONITOR).

use bytes::Bytes;
use command::row::Row;
use keyspace::DbIndex;
use pubsub::What;
use resp::args::Args;
use resp::inline::quote;
use session::{Client, Flag};

use super::redact;
use crate::control::{Change, Control};
use crate::run::Executor;
use crate::server::Server;
use crate::stats::Counters;

/// Ends MONITOR for a client (RESET, a closed connection). The lines under way still come, and are dropped.
pub(crate) fn leave(executor: &mut Executor<'_>, client: &mut Client) {
    if client.card.is(Flag::Monitor) {
        client.card.set(Flag::Monitor, false);
        let id = client.id();
        executor.later(Change::new(move |control| {
            control.monitors = control.monitors.iter().filter(|monitor| monitor.client != id).cloned().collect();
        }));
    }
}

/// Lines that are going to be sent to all monitors as one block. They get their time when they are sent.
#[derive(Default)]
pub(crate) struct Lines(Vec<u8>);

impl Lines {
    pub(crate) fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Adds the line of a command.
    pub(crate) fn push(&mut self, db: DbIndex, from: &str, row: &Row, args: Args<'_>) {
        self.0.extend_from_slice(format!(" [{} {from}]", db.0).as_bytes());
        for arg in redact::shown(row, &args) {
            self.0.push(b' ');
            quote(&mut self.0, arg);
        }
        self.0.extend_from_slice(b"\r\n");
    }

    /// Sends all lines.
    pub(crate) fn send(&mut self, server: &Server, by: &Counters, control: &Control) {
        let now = server.engine.now_micros();
        let time = format!("+{}.{:06}", now / 1_000_000, now % 1_000_000);
        let lines = std::mem::take(&mut self.0);
        let mut block = Vec::with_capacity(time.len() + lines.len());
        // Arguments are quoted, so they hold no line end.
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            block.extend_from_slice(time.as_bytes());
            block.extend_from_slice(line);
        }
        let block = Bytes::from(block);
        for monitor in control.monitors.iter() {
            monitor.line.put(What::Monitored(block.clone()), 0);
            by.owed.add(server, monitor);
        }
    }
}
