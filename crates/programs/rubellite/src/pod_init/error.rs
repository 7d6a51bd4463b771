//! Why a pod cannot start. The operator copies the text into the resource's status.

use std::path::{Path, PathBuf};
use std::{fmt, io};

#[derive(Debug)]
pub enum Error {
    File(PathBuf, io::Error),
    Settings(String),
    Restore(archive::Error),
    VolumeInUse,
    Unresolved(String),
    NoSentinelMajority,
    NoPrimary,
    ReplicaMayHaveData(String),
}

impl Error {
    pub fn of(path: &Path) -> impl Fn(io::Error) -> Error {
        move |error| Error::File(path.to_owned(), error)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::File(path, error) => write!(f, "{}: {error}", path.display()),
            Error::Settings(cause) => write!(f, "invalid settings: {cause}"),
            Error::Restore(error) => write!(f, "cannot restore: {error}"),
            Error::VolumeInUse => f.write_str("cannot restore: the volume has other data"),
            Error::Unresolved(host) => write!(f, "{host} does not resolve"),
            Error::NoSentinelMajority => f.write_str("the volume is empty, and no majority of the Sentinels answers"),
            Error::NoPrimary => f.write_str("the volume is empty, and the other pods do not name one primary"),
            Error::ReplicaMayHaveData(host) => write!(f, "the primary's volume is empty, and {host} may have its data"),
        }
    }
}
