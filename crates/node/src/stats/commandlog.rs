//! The commands that took longest, the largest requests and the largest replies.
//!
//! ```text
//!   after every command:  microseconds ─► slow            each with a threshold of its own (-1: none is noted) and a
//!                         bytes in     ─► large-request   greatest length
//!                         bytes out    ─► large-reply
//! ```

use std::collections::VecDeque;

use command::registry::RowId;
use command::row::{Flags, Row};
use config::directives::commandlog::Commandlog;
use parking_lot::Mutex;
use resp::args::Args;
use resp::error::{self, Error};
use session::Client;

use crate::cluster::stats::request_bytes;
use crate::run::Executor;
use crate::run::script::withheld::SMALL_REPORT;

/// What an entry was noted for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// It took long.
    Slow,
    /// It was long.
    LargeRequest,
    /// Its reply was.
    LargeReply,
}

impl Kind {
    const ALL: [Kind; 3] = [Kind::Slow, Kind::LargeRequest, Kind::LargeReply];

    /// The kind of this name.
    pub fn parse(word: &[u8]) -> Result<Self, Error> {
        match word.to_ascii_lowercase().as_slice() {
            b"slow" => Ok(Kind::Slow),
            b"large-request" => Ok(Kind::LargeRequest),
            b"large-reply" => Ok(Kind::LargeReply),
            _ => Err(error::server::COMMANDLOG_TYPE),
        }
    }

    /// From which value on a command is noted, and how many are kept.
    fn limits(self, config: &Commandlog) -> (i64, u64) {
        match self {
            Kind::Slow => (config.execution_slower_than, config.slow_execution_max_len),
            Kind::LargeRequest => (config.request_larger_than, config.large_request_max_len),
            Kind::LargeReply => (config.reply_larger_than, config.large_reply_max_len),
        }
    }

    /// What a command that took so long, and answered so many bytes, is measured by.
    fn value(self, nanos: u64, reply: usize, args: &Args<'_>) -> u64 {
        match self {
            Kind::Slow => nanos / 1000,
            Kind::LargeRequest => request_bytes(args),
            Kind::LargeReply => reply as u64,
        }
    }
}

/// One command that was noted.
#[derive(Debug)]
pub struct Entry {
    /// Its number.
    pub id: u64,
    /// When it ran, in milliseconds.
    pub at: i64,
    /// Microseconds or bytes.
    pub value: u64,
    /// What was sent, the command's name first; long ones are cut.
    pub args: Vec<Vec<u8>>,
    /// Who has sent it.
    pub peer: String,
    /// And how that client calls itself.
    pub name: Vec<u8>,
}

/// The newest entries of one kind.
#[derive(Default, Debug)]
pub struct Log {
    /// The newest first.
    pub entries: VecDeque<Entry>,
    next_id: u64,
}

/// The logs of a server, one of each kind.
#[derive(Default, Debug)]
pub struct CommandLogs([Mutex<Log>; 3]);

impl CommandLogs {
    /// The log of a kind.
    pub fn of(&self, kind: Kind) -> &Mutex<Log> {
        &self.0[kind as usize]
    }
}

/// Notes a command that took so long, and answered so many bytes, wherever it exceeds a threshold.
#[inline(always)]
pub(crate) fn consider(
    executor: &mut Executor<'_>,
    id: RowId,
    nanos: u64,
    reply: usize,
    client: &Client,
    args: &Args<'_>,
) {
    let config = &executor.present().config.commandlog;
    // A threshold that is not set (-1) is the greatest of all.
    if Kind::ALL.iter().any(|kind| kind.value(nanos, reply, args) >= kind.limits(config).0 as u64) {
        note(executor, id, nanos, reply, client, *args);
    }
}

#[cold]
fn note(executor: &mut Executor<'_>, id: RowId, nanos: u64, reply: usize, client: &Client, args: Args<'_>) {
    let control = executor.control();
    let config = &control.config.commandlog;
    for kind in Kind::ALL {
        let (threshold, max) = kind.limits(config);
        if threshold < 0 || max == 0 {
            continue;
        }
        let value = kind.value(nanos, reply, &args);
        let row = executor.server.registry.row(id);
        if value < threshold as u64 || row.has(Flags::SKIP_COMMANDLOG) {
            continue;
        }
        let entry = Entry {
            id: 0,
            at: executor.server.engine.now().0,
            value,
            args: trimmed(row, args, config),
            peer: client.card.address(),
            name: client.card.texts.lock().name.clone(),
        };
        executor.report(entry.args.iter().map(Vec::len).sum::<usize>() + SMALL_REPORT, move |executor| {
            let log = &mut *executor.server.stats.command_logs.of(kind).lock();
            log.entries.push_front(Entry { id: log.next_id, ..entry });
            log.entries.truncate(max as usize);
            log.next_id += 1;
        });
    }
}

fn trimmed(row: &Row, args: Args<'_>, config: &Commandlog) -> Vec<Vec<u8>> {
    let (most, longest) = (config.entry_max_argc as usize, config.entry_max_string_len as usize);
    let kept = if args.len() > most { most - 1 } else { args.len() };
    let mut list: Vec<Vec<u8>> = crate::clients::redact::shown(row, &args)
        .take(kept)
        .map(|arg| {
            if arg.len() <= longest {
                return arg.to_vec();
            }
            let mut cut = arg[..longest].to_vec();
            cut.extend_from_slice(format!("... ({} more bytes)", arg.len() - longest).as_bytes());
            cut
        })
        .collect();
    if kept < args.len() {
        list.push(format!("... ({} more arguments)", args.len() - kept).into_bytes());
    }
    list
}
