//! Why archiving or restoring has failed.

use std::fmt;

use crate::StoreError;
use crate::format::{FORMAT, VERSION};
use crate::time::Utc;

const TAKEOVER: &str = "To make this server's data the newest backup, run ARCHIVE TAKEOVER";

/// Why a primary may not write the archive of its own deployment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// It has started without data.
    Empty,
    /// It lacks archived writes, and has not started from the writer's last files.
    Older,
    /// Its data do not come from the writer's.
    Diverged,
    /// Another server has taken the archive from it.
    Replaced,
    /// It has a copy of the data of a writer that was still running.
    WriterIsRunning,
    /// It continues unless the writer uploads within this time.
    Waiting { seconds: i64 },
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Refusal::Empty => "this server started empty, but the archive has data; 'rubellite restore' recovers them",
            Refusal::Older => "this server started from older data than the archive has",
            Refusal::Diverged => "this server's data do not continue those of the archive's latest writer",
            Refusal::Replaced => "another primary has replaced this server as the archive's writer",
            Refusal::WriterIsRunning => "this server is a clone of a running primary, and needs its own archive-url",
            Refusal::Waiting { seconds } => {
                return write!(f, "waiting {seconds} s to see whether the archive's previous writer is still running");
            }
        })
    }
}

/// A failure, with its cause.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Error {
    /// The store has refused a request, or cannot be reached.
    Store { action: &'static str, key: String, cause: StoreError },
    /// An object is missing, truncated or corrupt.
    Damaged { key: String, cause: String },
    /// There is no `format.json`.
    NoArchive,
    /// A later release has written the archive, in this format version.
    Newer(u64),
    /// The archive belongs to the deployment with this ID.
    Foreign(String),
    /// The archive is a cluster's and the server is not in one, or the reverse.
    OtherMode { is_cluster: bool },
    /// This primary is not the writer of its shard.
    Refused(Refusal),
    /// No logs appear for the history that this replica follows.
    NoWriter,
    /// No base is followed by a log.
    Empty,
    /// This time cannot be restored.
    Time(i64),
    /// This offset cannot be restored.
    Offset(u64),
    /// Several histories have different bytes before this offset.
    AmbiguousOffset(u64),
    /// No history, or more than one, starts with this text.
    History(String),
    /// A primary's archive ends shortly after that of the replica that was promoted in its place.
    TwoPrimaries { replaced: i64, promoted: i64 },
    /// An offset or a history was named for several shards.
    SeveralShards,
    /// At this time, this many slots were on shards whose archives do not cover it.
    Slots { time: i64, missing: usize },
    /// At this time, keys or slots had left for this shard, whose archive does not show their arrival.
    Moving { time: i64, shard: String },
    /// The logs of this shard go on after a gap, and no base follows it.
    Stranded { shard: String, restorable: i64, newest: i64 },
    /// The wall clock is this many milliseconds ahead of the time by which retention goes.
    Clock(i64),
    /// The snapshot or the restored data cannot be processed.
    Local(String),
}

impl Error {
    /// Whether the store works, but this server may not write to it.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Error::Refused(_) | Error::Foreign(_) | Error::OtherMode { .. })
    }

    pub(crate) fn store(action: &'static str, key: &str) -> impl FnOnce(StoreError) -> Error {
        move |cause| Error::Store { action, key: key.to_owned(), cause }
    }

    /// The logs of a history that follow `offset` are gone.
    pub(crate) fn missing_logs(directory: &str, offset: u64, next: u64) -> Error {
        let key = format!("{directory}/log-{offset:020}-*");
        Error::damaged(&key, format_args!("the logs from there to offset {next} are missing"))
    }

    pub(crate) fn damaged(key: &str, cause: impl fmt::Display) -> Error {
        Error::Damaged { key: key.to_owned(), cause: cause.to_string() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Store { action, key, cause } if key.is_empty() => write!(f, "cannot {action} the archive: {cause}"),
            Error::Store { action, key, cause } => write!(f, "cannot {action} {key}: {cause}"),
            Error::Damaged { key, cause } => write!(f, "the object {key} is damaged: {cause}"),
            Error::NoArchive => write!(f, "there is no archive at this URL: {FORMAT} is missing"),
            Error::Newer(version) => {
                write!(
                    f,
                    "the archive has format {version}, and this release reads up to {VERSION}; use a newer Rubellite"
                )
            }
            Error::Foreign(id) => write!(
                f,
                "the archive belongs to another deployment ({id}). Restore from it, or use another archive-url. \
                 {TAKEOVER}"
            ),
            Error::OtherMode { is_cluster } => {
                let mode = if *is_cluster { "a cluster" } else { "not a cluster" };
                write!(f, "the archive belongs to another deployment, which is {mode}; use another archive-url")
            }
            Error::Refused(refusal) => write!(f, "{refusal}. {TAKEOVER}"),
            Error::NoWriter => {
                f.write_str("no server is archiving this shard; check archive-url and ARCHIVE STATUS on the primary")
            }
            Error::Empty => f.write_str("the archive has no complete base with a log yet"),
            Error::Time(time) => write!(f, "the archive does not cover {}", Utc(*time)),
            Error::Offset(offset) => write!(f, "the archive does not cover offset {offset}"),
            Error::AmbiguousOffset(offset) => {
                write!(f, "several histories have offset {offset}; choose one from 'archive list' with --history")
            }
            Error::History(id) => write!(f, "{id:?} does not name exactly one history of 'archive list'"),
            Error::TwoPrimaries { replaced, promoted } => write!(
                f,
                "two primaries were archiving. Use --to-time {} for the promoted replica, or --to-time {} for the primary \
                 that went on after it",
                Utc(*promoted),
                Utc(*replaced)
            ),
            Error::SeveralShards => {
                f.write_str("each shard has its own offsets and histories; restore a cluster with --to-time")
            }
            Error::Slots { time, missing } => {
                write!(f, "{missing} slots were on shards whose archive does not cover {}", Utc(*time))
            }
            Error::Moving { time, shard } => write!(
                f,
                "at {} keys were moving to shard {}, whose archive ends before they arrive; choose an earlier time",
                Utc(*time),
                shard.escape_debug()
            ),
            Error::Stranded { shard, restorable, newest } => write!(
                f,
                "the logs of {shard} reach {}, but a log or base is missing after {}; choose a time with --to-time",
                Utc(*newest),
                Utc(*restorable)
            ),
            Error::Clock(ms) => write!(
                f,
                "the clock has jumped ahead by {} s, or nothing was archived for that long; check the clock. Retention \
                 counts that time only after a day",
                ms / 1000
            ),
            Error::Local(cause) => f.write_str(cause),
        }
    }
}
