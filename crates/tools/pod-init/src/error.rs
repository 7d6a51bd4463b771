//! Why a pod cannot start. The operator copies the text into the resource's status.

use std::path::{Path, PathBuf};
use std::{fmt, io};

#[derive(Debug)]
pub enum Error {
    File(PathBuf, io::Error),
    Settings(String),
    CopiedSettings(String),
    VolumeOfOtherMember(String),
    Identity(identity::Error),
    Restore(archive::Error),
    VolumeInUse,
    Unresolved(String),
    NoSentinelMajority,
    NoPrimary,
    PrimaryIsDown(String),
    CopiedPrimaryIsDown(String),
    ReplicaMayHaveData(String),
    DataLost,
}

impl Error {
    pub fn of(path: &Path) -> impl Fn(io::Error) -> Error {
        move |error| Error::File(path.to_owned(), error)
    }

    /// Whether the other pods or new settings may end it.
    pub fn may_pass(&self) -> bool {
        !matches!(self, Error::File(..) | Error::Settings(_))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::File(path, error) => write!(f, "{}: {error}", path.display()),
            Error::Settings(cause) => write!(f, "invalid settings: {cause}"),
            Error::CopiedSettings(host) => write!(f, "the settings are those of another deployment, with {host}"),
            Error::VolumeOfOtherMember(host) => {
                write!(f, "the volume is that of {host}. Restore each volume for the pod of the same shard and number")
            }
            Error::Identity(error) => write!(f, "cannot give the copied volume a new identity: {error}"),
            Error::PrimaryIsDown(host) => {
                write!(f, "the volume is empty, and the primary {host} does not answer or is loading")
            }
            Error::CopiedPrimaryIsDown(host) => {
                write!(f, "the volume is a copy, and the primary {host} has not loaded its own yet")
            }
            Error::DataLost => f.write_str("the volume is empty, and no other pod or archive has its data"),
            Error::Restore(error) => write!(f, "cannot restore: {error}"),
            Error::VolumeInUse => f.write_str("cannot restore: the volume has other data"),
            Error::Unresolved(host) => write!(f, "{host} does not resolve"),
            Error::NoSentinelMajority => f.write_str("the volume is empty, and no majority of the Sentinels answers"),
            Error::NoPrimary => f.write_str("the volume is empty, and the other pods do not name one primary"),
            Error::ReplicaMayHaveData(host) => write!(f, "the primary's volume is empty, and {host} may have its data"),
        }
    }
}
