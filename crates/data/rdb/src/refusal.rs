//! Why a file is not loaded, and what its owner can do.
//!
//! The server that refuses a file and the program that checks it say the same, because both take it from here.

use std::fmt;

use crate::{Damage, Error, Feature, Version};

/// An error with the key that it is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub error: Error,
    /// The key that was being read.
    pub key: Option<Vec<u8>>,
    /// The version that the file names.
    pub version: Option<Version>,
    /// A [`Verifier`](crate::Verifier) has found the file damaged, whatever the error looks like.
    pub has_wrong_checksum: bool,
}

/// What helps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// `rdb-version-check relaxed`.
    Relax,
    /// `rdb-unsupported-data skip`.
    LeaveOut,
    /// The server that wrote the file has to write another one.
    AskWriter,
    /// The same, without the data of this feature.
    Remove(Feature),
    /// The same, without functions.
    RemoveFunctions,
    /// The same, uncompressed.
    Decompress,
    /// A higher `proto-max-bulk-len`.
    RaiseLimit,
    /// `rdbchecksum no`, or a copy.
    Unchecked,
    /// A copy of the file.
    Restore,
    /// The same, because what looks like unsupported data is in a file with a wrong checksum.
    RestoreChanged,
    /// Another file.
    OtherFile,
}

impl Refusal {
    /// What helps.
    pub fn remedy(&self) -> Remedy {
        let apparent = self.apparent_remedy();
        if self.has_wrong_checksum && !apparent.is_for_damage() { Remedy::RestoreChanged } else { apparent }
    }

    fn apparent_remedy(&self) -> Remedy {
        match self.error.damage {
            Damage::Signature => Remedy::OtherFile,
            Damage::Version(version) if Version(version).is_distant() => Remedy::Relax,
            Damage::Unsupported(_) | Damage::Module(_) | Damage::ModuleVersion(..) | Damage::ModuleNotes(_) => {
                Remedy::LeaveOut
            }
            Damage::Type(_) | Damage::Foreign(_) if self.is_foreign() => Remedy::AskWriter,
            Damage::Feature(feature) => Remedy::Remove(feature),
            Damage::FunctionPreRelease => Remedy::RemoveFunctions,
            Damage::Envelope { .. } => Remedy::Decompress,
            Damage::TooLarge => Remedy::RaiseLimit,
            Damage::Checksum { .. } => Remedy::Unchecked,
            _ => Remedy::Restore,
        }
    }

    /// Whether the file is of a server that may know more than we do.
    fn is_foreign(&self) -> bool {
        self.version.is_some_and(|version| version.is_foreign() || version.is_future())
    }
}

impl Remedy {
    /// Whether the file has lost its contents, so that no other release or setting would load them.
    pub fn is_for_damage(self) -> bool {
        matches!(self, Self::Restore | Self::RestoreChanged | Self::Unchecked | Self::OtherFile)
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Relax => "Set 'rdb-version-check relaxed' to load it if it contains only known types",
            Self::LeaveOut => {
                "Set 'rdb-unsupported-data skip' to load the file without such data. Back it up first: the next \
                 save overwrites it"
            }
            Self::AskWriter => {
                "A newer server wrote this file: delete or convert the unsupported data on that server, and save again"
            }
            Self::Remove(feature) => {
                return write!(
                    f,
                    "In each database of the server that wrote the data, {}. Then run SAVE there, or BGREWRITEAOF for an AOF",
                    feature.removal()
                );
            }
            Self::RemoveFunctions => {
                "A release candidate of Redis 7.0 wrote this file: run FUNCTION FLUSH and SAVE on that server, and load \
                 the functions again afterwards"
            }
            Self::Decompress => "Set 'rdbcompression yes' on the server that wrote this file, and save again",
            Self::RaiseLimit => "Set 'proto-max-bulk-len' as on the server that wrote this file",
            Self::Unchecked => "Restore a backup, or set 'rdbchecksum no' to load the file without verification",
            Self::Restore => "The file is corrupt: restore a backup",
            Self::RestoreChanged => "The file has a wrong checksum, so it is corrupt: restore a backup",
            Self::OtherFile => "This is not an RDB file: check 'dir' and 'dbfilename'",
        })
    }
}

impl fmt::Display for Refusal {
    /// What is wrong, and with which key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.error.damage)?;
        match &self.key {
            Some(key) => write!(f, ", key '{}'", key.escape_ascii()),
            None => Ok(()),
        }
    }
}
