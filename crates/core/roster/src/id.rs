//! Random identifiers, written as 16 hexadecimal digits.

use std::fmt;
use std::str::FromStr;

use crate::text::Malformed;

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident,)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub struct $name(pub(crate) u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:016x}", self.0)
            }
        }

        impl FromStr for $name {
            type Err = Malformed;

            fn from_str(text: &str) -> Result<Self, Malformed> {
                u64::from_str_radix(text, 16).map($name).map_err(|_| Malformed)
            }
        }
    )*};
}

ids! {
    /// One unbroken copy of the data. A server whose data may have shrunk takes a new one.
    CopyId,
    /// One unbroken memory of a witness. A witness that has lost its file has a new one.
    WitnessId,
    /// A replication group or cluster shard, through all its generations.
    GroupId,
    /// One uninterrupted period in which one process leads.
    Reign,
    /// One run of a server. It tells apart two servers that have the same copy ID.
    ProcessId,
}

impl GroupId {
    /// The ID that stands for a shard ID, or for the name of a Sentinel group.
    pub fn named(name: &[u8]) -> GroupId {
        GroupId(structures::crc64::crc64(0, name))
    }
}
