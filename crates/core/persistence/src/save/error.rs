//! Why a save did not start or did not succeed.

use std::fmt;
use std::path::PathBuf;

use platform::DiskError;
use platform::disk::NOT_THERE;

use super::Kind;
use crate::aof::AofError;
use crate::missing::Missing;

/// Why a save did not start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BeginError {
    /// Another snapshot of the keyspace is running.
    Busy,
}

/// Why a save has failed. `Display` gives the text for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SaveError {
    /// The file cannot be created.
    Create(DiskError),
    /// The file cannot be written or synced.
    Write(DiskError),
    /// The file cannot be moved to `path`; `dir` is the working directory.
    Rename { path: PathBuf, dir: PathBuf, error: DiskError },
    /// The complete file of a full sync cannot be opened, or has disappeared.
    Reopen(Option<DiskError>),
    /// The RDB version cannot store these keys.
    Lacking(Missing),
    /// It was cancelled, or the server is exiting.
    Cancelled,
    /// This signal ended the process that stands in for the save.
    Signal(Kind, i32),
    /// The file of cluster keys that were set aside cannot be written, for this reason.
    SetAside(String),
    /// The AOF cannot switch to the new base.
    Aof(AofError),
}

impl SaveError {
    /// Whether the disk has had no room for the file.
    pub(super) fn is_lack_of_space(&self) -> bool {
        use std::io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self, SaveError::Create(error) | SaveError::Write(error) if matches!(error.kind, StorageFull | QuotaExceeded))
    }
}

impl fmt::Display for SaveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use log_text::snapshot as text;
        match self {
            SaveError::Create(error) => text::cannot_create(&error.text).fmt(f),
            SaveError::Write(error) => text::write_failed(&error.text).fmt(f),
            SaveError::Rename { path, dir, error } => {
                text::cannot_rename(&path.to_string_lossy(), &dir.to_string_lossy(), &error.text).fmt(f)
            }
            SaveError::Reopen(error) => error.as_ref().map_or(NOT_THERE, |error| &error.text).fmt(f),
            SaveError::Lacking(missing) => text::lacking(missing.count(), &missing.to_string()).fmt(f),
            SaveError::Cancelled => text::CANCELLED_NOW.fmt(f),
            SaveError::Signal(Kind::Rewrite, signal) => log_text::aof::by_signal(*signal).fmt(f),
            SaveError::Signal(_, signal) => text::by_signal(*signal).fmt(f),
            SaveError::SetAside(reason) => reason.fmt(f),
            SaveError::Aof(error) => error.fmt(f),
        }
    }
}
