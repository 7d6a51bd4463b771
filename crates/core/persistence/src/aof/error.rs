//! Why the AOF could not be opened, written or rewritten.

use std::fmt;
use std::path::PathBuf;

use platform::DiskError;

/// A failure of the AOF. `Display` gives the text for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AofError {
    /// A write, sync or rename failed.
    Disk(DiskError),
    /// This incremental file cannot be opened for appending.
    OpenIncrement(PathBuf, DiskError),
    /// The AOF directory cannot be created.
    CreateDirectory(PathBuf, DiskError),
    /// The manifest cannot be read.
    OpenManifest(PathBuf, DiskError),
    /// The manifest is invalid, with the parser's reason.
    InvalidManifest(PathBuf, String),
    /// The journal has dropped bytes that were not written yet.
    Trimmed,
    /// A failed fsync may have lost bytes that cannot be written again.
    Lost,
    /// `appendonly` was turned off during the rewrite.
    TurnedOff,
    /// `dir` changed during the rewrite.
    Moved,
    /// No incremental file follows the new base.
    NoIncrement,
}

impl From<DiskError> for AofError {
    fn from(error: DiskError) -> Self {
        AofError::Disk(error)
    }
}

impl fmt::Display for AofError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use log_text::aof as text;
        match self {
            AofError::Disk(error) => error.fmt(f),
            AofError::OpenIncrement(path, e) => text::cannot_append(&path.to_string_lossy(), &e.text).fmt(f),
            AofError::CreateDirectory(path, e) => text::cannot_make(&path.to_string_lossy(), &e.text).fmt(f),
            AofError::OpenManifest(path, e) => text::cannot_open_manifest(&path.to_string_lossy(), &e.text).fmt(f),
            AofError::InvalidManifest(path, reason) => text::manifest_refused(&path.to_string_lossy(), reason).fmt(f),
            AofError::Trimmed => text::TRIMMED.fmt(f),
            AofError::Lost => text::LOST.fmt(f),
            AofError::TurnedOff => text::TURNED_OFF.fmt(f),
            AofError::Moved => text::MOVED_AGAIN.fmt(f),
            AofError::NoIncrement => text::NO_INCREMENT.fmt(f),
        }
    }
}
