//! The commands that took longest, the largest requests and the largest replies.
//!
//! ```text
//!   after every command:  microseconds ─► slow            each with a threshold of its own (-1: none is noted) and a
//!                         bytes in     ─► large-request   greatest length
//!                         bytes out    ─► large-reply
//! ```

use std::collections::VecDeque;

use config::Config;
use parking_lot::Mutex;
use resp::args::Args;
use resp::error::{self, Error};

use crate::slots::request_bytes;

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
    #[inline]
    fn limits(self, config: &Config) -> (i64, u64) {
        let config = &config.commandlog;
        match self {
            Kind::Slow => (config.execution_slower_than, config.slow_execution_max_len),
            Kind::LargeRequest => (config.request_larger_than, config.large_request_max_len),
            Kind::LargeReply => (config.reply_larger_than, config.large_reply_max_len),
        }
    }

    /// What a command that took so long, and answered so many bytes, is measured by.
    #[inline]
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
struct Log {
    /// The newest first.
    entries: VecDeque<Entry>,
    next_id: u64,
}

/// The logs of a server, one of each kind.
#[derive(Default, Debug)]
pub struct CommandLogs([Mutex<Log>; 3]);

impl CommandLogs {
    /// Reads the entries of a kind, the newest first.
    pub fn read<R>(&self, kind: Kind, read: impl FnOnce(&VecDeque<Entry>) -> R) -> R {
        read(&self.0[kind as usize].lock().entries)
    }

    /// Deletes the entries of a kind.
    pub fn clear(&self, kind: Kind) {
        self.0[kind as usize].lock().entries.clear();
    }

    /// Adds an entry under the next id, and keeps the newest `max`.
    pub fn add(&self, kind: Kind, entry: Entry, max: u64) {
        let log = &mut *self.0[kind as usize].lock();
        log.entries.push_front(Entry { id: log.next_id, ..entry });
        log.entries.truncate(max as usize);
        log.next_id += 1;
    }
}

/// A command that stays below all of these goes into no log.
#[derive(Clone, Copy)]
pub struct Thresholds {
    /// Its time.
    pub nanos: u64,
    /// The bytes of its request, as it came.
    pub request: usize,
    /// The bytes of its reply.
    pub reply: usize,
}

impl Thresholds {
    /// One that is not set (-1) is the greatest of all.
    #[inline]
    pub fn of(config: &Config) -> Self {
        let [slow, request, reply] = Kind::ALL.map(|kind| kind.limits(config).0 as u64);
        Thresholds { nanos: slow.saturating_mul(1000), request: request as usize, reply: reply as usize }
    }
}

/// Whether a command that took so long, and replied with so many bytes, reaches any threshold.
#[inline(always)]
pub fn reaches_any(config: &Config, nanos: u64, reply: usize, args: &Args<'_>) -> bool {
    // A threshold that is not set (-1) is the greatest of all.
    Kind::ALL.iter().any(|kind| kind.value(nanos, reply, args) >= kind.limits(config).0 as u64)
}

/// The logs that such a command goes into: each with the measured value and the log's maximum length.
pub fn reached(config: &Config, nanos: u64, reply: usize, args: &Args<'_>) -> impl Iterator<Item = (Kind, u64, u64)> {
    Kind::ALL.into_iter().filter_map(move |kind| {
        let ((threshold, max), value) = (kind.limits(config), kind.value(nanos, reply, args));
        (max > 0 && value >= threshold as u64).then_some((kind, value, max))
    })
}

/// The arguments as an entry holds them, of a command that has `count`.
pub fn trimmed<'a>(args: impl Iterator<Item = &'a [u8]>, count: usize, config: &Config) -> Vec<Vec<u8>> {
    let (most, longest) = (config.commandlog.entry_max_argc as usize, config.commandlog.entry_max_string_len as usize);
    let kept = if count > most { most - 1 } else { count };
    let mut list: Vec<Vec<u8>> = args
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
    if kept < count {
        list.push(format!("... ({} more arguments)", count - kept).into_bytes());
    }
    list
}
