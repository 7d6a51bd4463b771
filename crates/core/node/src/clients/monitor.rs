//! Who watches all commands (MONITOR).

use bytes::Bytes;
use command::row::Row;
use keyspace::DbIndex;
use resp::args::Args;
use resp::inline::quote;
use session::pubsub::{Subscriber, What};

use super::owed::Owed;
use super::redact;

/// Lines that are going to be sent to all monitors as one block. They get their time when they are sent.
#[derive(Default)]
pub(crate) struct Lines(Vec<u8>);

impl Lines {
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Adds the line of a command.
    pub fn push(&mut self, db: DbIndex, from: &str, row: &Row, args: Args<'_>) {
        self.0.extend_from_slice(format!(" [{} {from}]", db.0).as_bytes());
        for arg in redact::shown(row, &args) {
            self.0.push(b' ');
            quote(&mut self.0, arg);
        }
        self.0.extend_from_slice(b"\r\n");
    }

    /// Sends all lines, with the time `now` in microseconds.
    pub fn send(&mut self, now: i64, owed: &Owed, monitors: &[Subscriber]) {
        let time = format!("+{}.{:06}", now / 1_000_000, now % 1_000_000);
        let lines = std::mem::take(&mut self.0);
        let mut block = Vec::with_capacity(time.len() + lines.len());
        // Arguments are quoted, so they hold no line end.
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            block.extend_from_slice(time.as_bytes());
            block.extend_from_slice(line);
        }
        let block = Bytes::from(block);
        for monitor in monitors {
            monitor.line.put(What::Monitored(block.clone()), 0);
            owed.add(monitor);
        }
    }
}
