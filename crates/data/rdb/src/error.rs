//! What can be wrong with a file, and where.

use std::fmt;

use crate::{Feature, Kind};

/// Damage at a place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// Bytes before the damaged part, from the beginning of the input.
    pub offset: u64,
    /// What is wrong there.
    pub damage: Damage,
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Damage {
    /// The input does not begin with `REDIS0` or `VALKEY`.
    Signature,
    /// A version that is not read; see [`crate::Acceptance`].
    Version(u16),
    /// A compressed input whose envelope has an unknown field.
    Envelope { version: u8, codec: u8, payload: u8 },
    /// A frame of a compressed input cannot be decompressed, for this reason.
    Frame(Box<str>),
    /// Data of a feature that this server lacks.
    Feature(Feature),
    /// The input ended inside something.
    Truncated,
    /// A length begins with this byte, which no length does, or is the marker of a special string.
    Length(u8),
    /// A special string of an encoding that does not exist.
    StringEncoding(u8),
    /// A compressed string that does not decompress to its length.
    Lzf,
    /// A byte that is neither an opcode nor a type.
    Type(u8),
    /// A byte that may mean anything in a file of this foreign version.
    Foreign(u8),
    /// A type that is known but not held by this server.
    Unsupported(Kind),
    /// A module's value, with the name of its type.
    Module(Box<str>),
    /// What a module keeps beside the keys, with the name of its type.
    ModuleNotes(Box<str>),
    /// The value of this type is not what its type promises.
    Structure(Kind),
    /// A stream that commands could not have made.
    Stream(StreamDamage),
    /// A value that its type's loader refuses, with the reason.
    Invalid(&'static str),
    /// A value of a known module type in an encoding version that is not read.
    ModuleVersion(Box<str>, u16),
    /// A compressed value that would exceed the caller's [`Bounds`](crate::Bounds).
    TooLarge,
    /// A collection holds an element twice.
    Duplicate(Kind),
    /// A sorted set with a score that is no number.
    Score(Kind),
    /// An expiry time of a field or member that cannot be.
    FieldExpiry,
    /// A node of a list that is neither packed nor plain.
    Container(u64),
    /// Functions of a release candidate.
    FunctionPreRelease,
    /// A slot import's name is not 40 bytes long.
    SlotImportName,
    /// A range of slots that is none.
    SlotRange,
    /// A module's data that does not follow the rules for such data.
    ModuleAux,
    /// The checksum at the end.
    Checksum {
        /// That of the bytes.
        computed: u64,
        /// That in the file.
        stored: u64,
    },
    /// Bytes behind the end.
    Trailing,
}

/// What is wrong with a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamDamage {
    /// A node's name is no ID.
    NodeId,
    /// A node does not hold the entries that it promises, or not in order.
    Node,
    /// The count of entries, or the last ID, is not that of the nodes.
    Length,
    /// Two groups have one name.
    Group,
    /// A group has an entry pending twice.
    Pending,
    /// Two consumers of a group have one name.
    Consumer,
    /// A consumer owns what is not pending.
    NotPending,
    /// Two consumers own a delivery.
    Shared,
    /// A consumer owns a delivery twice.
    Twice,
    /// Nobody owns a delivery.
    Unowned,
    /// What was given back is not pending, or has an owner.
    GivenBack,
    /// Limits for producers that no command sets.
    Producers,
}

impl fmt::Display for StreamDamage {
    /// In the words of the peers' logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NodeId => "Stream node key entry is not the size of a stream ID",
            Self::Node => "Stream listpack integrity check failed.",
            Self::Length => "Stream length inconsistent with the number of valid entries",
            Self::Group => "Duplicated consumer group name",
            Self::Pending => "Duplicated global PEL entry loading stream consumer group",
            Self::Consumer => "Duplicate stream consumer detected.",
            Self::NotPending => "Consumer entry not found in group global PEL",
            Self::Shared => "NACK already assigned to a different consumer",
            Self::Twice => "Duplicated consumer PEL entry loading a stream consumer group",
            Self::Unowned => "Stream CG PEL entry without consumer",
            Self::GivenBack => "Stream NACKed entry is not an unowned entry of the group global PEL",
            Self::Producers => "Stream IDMP duration or size out of range",
        })
    }
}

/// What the peers call a value of this type in their logs.
fn words(kind: Kind) -> &'static str {
    match kind {
        Kind::HASH_ZIPMAP => "Zipmap",
        Kind::LIST_ZIPLIST => "List ziplist",
        Kind::SET_INTSET => "Intset",
        Kind::SET_LISTPACK | Kind::SET_LISTPACK_EX => "Set listpack",
        Kind::ZSET_ZIPLIST => "Zset ziplist",
        Kind::ZSET_LISTPACK => "Zset listpack",
        Kind::HASH_ZIPLIST => "Hash ziplist",
        Kind::HASH_LISTPACK | Kind::HASH_LISTPACK_EX => "Hash listpack",
        Kind::QUICKLIST => "Ziplist",
        Kind::QUICKLIST_2 => "Listpack",
        _ => "Value",
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signature => write!(f, "Wrong signature trying to load DB from file"),
            Self::Version(version) => write!(f, "Can't handle RDB format version {version}"),
            Self::Envelope { version, codec, payload } => {
                write!(f, "Unsupported compression (envelope version {version}, codec {codec}, payload {payload})")
            }
            Self::Frame(why) => write!(f, "Invalid compressed frame: {why}"),
            Self::Feature(feature) => write!(f, "Rubellite does not support {}", feature.name()),
            Self::Truncated => write!(f, "Unexpected EOF reading RDB file"),
            Self::Length(byte) => write!(f, "Unknown length encoding {byte}"),
            Self::StringEncoding(code) => write!(f, "Unknown RDB string encoding type {code}"),
            Self::Lzf => write!(f, "Invalid LZF compressed string"),
            Self::Type(byte) => write!(f, "Invalid object type: {byte}"),
            Self::Foreign(byte) => write!(f, "Can't handle foreign type or opcode {byte}"),
            Self::Unsupported(kind) => write!(f, "Unsupported object type {} ({})", kind.0, kind.name()),
            Self::Module(name) => {
                write!(f, "The RDB file contains module data I can't load: no matching module type '{name}'")
            }
            Self::ModuleNotes(name) => {
                write!(f, "The RDB file contains AUX module data I can't load: no matching module '{name}'")
            }
            Self::Structure(kind) => {
                write!(f, "{} integrity check failed. Type {} ({})", words(*kind), kind.0, kind.name())
            }
            Self::Stream(damage) => damage.fmt(f),
            Self::Invalid(reason) => f.write_str(reason),
            Self::ModuleVersion(name, version) => {
                write!(f, "Unsupported encoding version {version} of the module type '{name}'")
            }
            Self::TooLarge => write!(f, "Value that is too large to decompress"),
            Self::Duplicate(kind) => write!(f, "Duplicate elements in a value of type {} ({})", kind.0, kind.name()),
            Self::Score(_) => write!(f, "Zset with NAN score detected"),
            Self::FieldExpiry => write!(f, "Hash field or set member with an invalid expiry"),
            Self::Container(_) => write!(f, "Quicklist integrity check failed."),
            Self::FunctionPreRelease => write!(f, "Pre-release function format not supported"),
            Self::SlotImportName => write!(f, "Invalid slot import job name length in RDB"),
            Self::SlotRange => write!(f, "Invalid slot import range in RDB"),
            Self::ModuleAux => write!(f, "bad when_opcode"),
            Self::Checksum { computed, stored } => {
                write!(f, "Wrong RDB checksum expected: ({computed:x}) but got ({stored:x})")
            }
            Self::Trailing => write!(f, "Unexpected bytes after the value"),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at offset {}", self.damage, self.offset)
    }
}

impl std::error::Error for Error {}
