//! Why data could not be loaded. `Display` gives the text for the log.

use std::fmt;
use std::path::PathBuf;

use platform::disk::{DiskError, NOT_THERE};
use rdb::{Damage, Feature, Refusal, Remedy};

use crate::aof::AofError;

/// Why the bytes of a snapshot were refused.
#[derive(Debug)]
pub enum SnapshotError {
    /// They are corrupt, or of an unsupported version or type.
    Refused(Box<Refusal>),
    /// They select a database beyond the configured number.
    Databases { offset: u64, configured: usize },
    /// They have a key that exists already.
    Duplicate { offset: u64, key: Vec<u8> },
    /// They have active-active metadata that cannot be decoded.
    Record { offset: u64, record: journal::BadRecord },
    /// They have inlined writes, which this load cannot run.
    Inlined,
    /// An inlined write is unknown or has failed, as this text says.
    Command(String),
    /// A function library cannot be loaded.
    Function(resp::error::Error),
    /// The definition of an index is damaged, or uses what this server does not support.
    Catalog(resp::error::Error),
}

/// Why a load of files has ended. `name` is that of a file of the AOF, and `is_last` says whether it may be truncated.
#[derive(Debug)]
pub enum LoadError {
    /// The server is shutting down.
    Aborted,
    /// A file cannot be read or written.
    Disk(DiskError),
    /// The manifest is unusable, or the AOF cannot be opened for writing.
    Aof(AofError),
    /// The snapshot file cannot be opened, or does not exist.
    OpenSnapshot(PathBuf, Option<DiskError>),
    /// The snapshot file was refused.
    Snapshot(SnapshotError),
    /// The writes of the recovery log cannot be saved for the first base of an AOF, for this reason.
    Save(String),
    /// The snapshot file at this path has prevented the start.
    Startup(PathBuf, Box<LoadError>),
    /// A file that the manifest names cannot be read, or does not exist.
    OpenAof { name: String, error: Option<DiskError> },
    /// The RDB part of a file was refused, or is truncated.
    Base { name: String, error: Option<SnapshotError> },
    /// The commands of a file are corrupt.
    Corrupt { name: String, error: ::aof::scan::Error, is_last: bool },
    /// A file ends within a command or transaction.
    Truncated { name: String, good_up_to: u64, is_last: bool },
    /// A file has a command that this server does not have. `error` is the reply that a client would get.
    UnknownCommand { name: String, offset: u64, error: Vec<u8> },
    /// The same for a command that has replied with an error. `command` has its first words.
    FailedCommand { name: String, offset: u64, command: String, error: Vec<u8> },
    /// The same for a command of a feature that this server is known to lack.
    Unsupported { name: String, offset: u64, feature: Feature },
    /// The command at this offset reaches beyond the end of the file, over other commands.
    Length { name: String, offset: u64 },
    /// A file has a wrong checksum after its first `unchanged` bytes. `position` is the path of the position file.
    Changed { name: String, unchanged: u64, position: PathBuf },
    /// Neither the snapshot nor the AOF is known to have the later data.
    Conflict { snapshot: PathBuf, aof: PathBuf, is_unrelated: bool },
    /// An active-active site has loaded a key that it cannot merge. `what` describes its value.
    Unmergeable { db: u16, key: Vec<u8>, what: &'static str },
}

impl From<DiskError> for LoadError {
    fn from(error: DiskError) -> Self {
        LoadError::Disk(error)
    }
}

impl From<AofError> for LoadError {
    fn from(error: AofError) -> Self {
        LoadError::Aof(error)
    }
}

impl From<SnapshotError> for LoadError {
    fn from(error: SnapshotError) -> Self {
        LoadError::Snapshot(error)
    }
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use log_text::snapshot as text;
        f.write_str(&match self {
            SnapshotError::Refused(refusal) => describe(refusal),
            SnapshotError::Databases { offset, configured } => text::damaged(*offset, &text::databases(*configured)),
            SnapshotError::Duplicate { offset, key } => {
                text::damaged(*offset, &text::duplicate(&key.escape_ascii().to_string()))
            }
            SnapshotError::Record { offset, record } => text::damaged(*offset, &record.to_string()),
            SnapshotError::Inlined => "The snapshot has inline commands, which this replica has not asked for".to_owned(),
            SnapshotError::Command(what) => text::refused(what, None, &Remedy::LeaveOut.to_string()),
            SnapshotError::Catalog(error) => format!(
                "The index definitions in the RDB file cannot be loaded: {}. With 'rdb-unsupported-data skip' the keys are loaded \
                 without indexes",
                error.text().escape_ascii()
            ),
            SnapshotError::Function(error) => text::function(&String::from_utf8_lossy(error.text())),
        })
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use log_text::{aof, snapshot};
        f.write_str(&match self {
            LoadError::Aborted => "Loading was aborted because the server is shutting down".to_owned(),
            LoadError::Disk(error) => error.to_string(),
            LoadError::Aof(error) => error.to_string(),
            LoadError::OpenSnapshot(path, error) => {
                snapshot::cannot_open(&path.to_string_lossy(), error.as_ref().map_or(NOT_THERE, |error| &error.text))
            }
            LoadError::Snapshot(error) => error.to_string(),
            LoadError::Save(reason) => {
                format!("The recovered data cannot be saved as the first base of the AOF: {reason}")
            }
            LoadError::Startup(path, error) => snapshot::fatal(&path.to_string_lossy(), &error.to_string()),
            LoadError::OpenAof { name, error: Some(error) } => aof::cannot_open(name, &error.text),
            LoadError::OpenAof { name, error: None } => aof::missing(name, NOT_THERE),
            LoadError::Base { name, error: Some(error) } => aof::base_refused(name, &error.to_string()),
            LoadError::Base { name, error: None } => {
                aof::base_refused(name, "its RDB preamble is truncated. Restore it from a backup")
            }
            LoadError::Corrupt { name, error, is_last } => aof::bad_format(name, &error.to_string(), *is_last),
            LoadError::Truncated { name, good_up_to, is_last } => aof::unexpected_end(name, *good_up_to, *is_last),
            LoadError::Unmergeable { db, key, what } => format!(
                "Key '{}' is not supported on an active-active site: it is {what}, in database {db}. Start without \
                 site-name to delete or convert it",
                key.escape_ascii()
            ),
            LoadError::FailedCommand { name, offset, command, error } => {
                aof::failed(name, *offset, command, &error.escape_ascii().to_string())
            }
            LoadError::Unsupported { name, offset, feature } => {
                aof::unsupported(name, *offset, feature.name(), &Remedy::Remove(*feature).to_string())
            }
            LoadError::Length { name, offset } => aof::bad_length(name, *offset),
            LoadError::Changed { name, unchanged, position } => {
                aof::changed(name, *unchanged, &position.to_string_lossy())
            }
            LoadError::Conflict { snapshot, aof, is_unrelated } => {
                aof::conflict(&snapshot.to_string_lossy(), &aof.to_string_lossy(), *is_unrelated)
            }
            LoadError::UnknownCommand { name, offset, error } => {
                aof::unreadable(name, *offset, &String::from_utf8_lossy(error))
            }
        })
    }
}

/// What is wrong with a file, in the words that people search for, with the key and what helps.
fn describe(refusal: &Refusal) -> String {
    let rdb::Error { offset, damage } = &refusal.error;
    let version = refusal.version.map_or(0, |version| version.0);
    let what = match damage {
        Damage::Version(version) => log_text::snapshot::unknown_version(u32::from(*version)),
        Damage::Type(byte) => log_text::snapshot::unknown_type(*byte),
        Damage::Foreign(byte) => log_text::snapshot::foreign_type(*byte, version),
        Damage::Feature(_) | Damage::Envelope { .. } | Damage::TooLarge | Damage::FunctionPreRelease => {
            damage.to_string()
        }
        Damage::Checksum { .. } => {
            log_text::snapshot::damaged(*offset, &log_text::snapshot::wrong_checksum(&damage.to_string()))
        }
        other => log_text::snapshot::damaged(*offset, &other.to_string()),
    };
    let key = refusal.key.as_ref().map(|key| key.escape_ascii().to_string());
    log_text::snapshot::refused(&what, key.as_deref(), &refusal.remedy().to_string())
}
