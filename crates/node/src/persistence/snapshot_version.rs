//! In which version of the RDB format a snapshot is written.
//!
//! Question: who will read it? As long as no field of a hash has a time and there are no streams, one old version is read by
//! everybody. After that the two products part:
//!
//! | who reads | version | fields with a time | streams |
//! |---|---|---|---|
//! | our files, as `rdb-compatible-with` says: `valkey` | 80 (`VALKEY080`) | type 22 | 21 |
//! | … `redis` | 12 (`REDIS0012`) | type 24 | 21 |
//! | our files without such fields | 11 (`REDIS0011`) | | 21 |
//! | a replica that announces a version from 9.0.0 on: Valkey, and us | 80 | type 22 | 21 |
//! | a replica that knows `rdb-channel-repl`: Redis 8 | 12 | type 24 | 21 |
//! | any other replica | 10 | as fields without one: their end comes to it as HDEL | 19: without active times |
//!
//! Valkey's own primary gives the last two no copy as soon as one field has a time.

use config::Config;
use keyspace::Shard;
use rdb::Version;

use crate::control::rdb_with_times;
use crate::replication::Announced;

/// What a snapshot holds that not every reader knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Special {
    Nothing,
    Streams,
    /// Fields with a time, and perhaps streams.
    Times,
}

impl Special {
    fn of<'s>(shards: impl Iterator<Item = &'s mut Shard>) -> Self {
        let mut found = Self::Nothing;
        for shard in shards {
            if shard.has_times() {
                return Self::Times;
            }
            if shard.has_streams() {
                found = Self::Streams;
            }
        }
        found
    }

    fn in_files(self, config: &Config) -> Version {
        match self {
            Self::Nothing => Version::COMMON,
            Self::Streams => Version::ACTIVE_TIMES,
            Self::Times => rdb_with_times(config),
        }
    }

    fn for_replica(self, announced: &Announced) -> Version {
        match self {
            Self::Nothing => Version::COMMON,
            Self::Streams => reads(announced).min(Version::ACTIVE_TIMES),
            Self::Times => announced.backup_version.unwrap_or_else(|| reads(announced)),
        }
    }
}

/// The version of a file that holds what is in these shards.
pub(crate) fn of_file<'s>(config: &Config, shards: impl Iterator<Item = &'s mut Shard>) -> Version {
    Special::of(shards).in_files(config)
}

/// The version of a copy for replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The version.
    pub version: Version,
    /// Who does not read just this version gets another copy, if there is anything special.
    special: Special,
}

impl Written {
    /// What every replica reads whole.
    pub(crate) const FOR_ALL: Self = Written { version: Version::COMMON, special: Special::Nothing };

    /// As this replica reads what is in these shards.
    pub(crate) fn for_replica<'s>(announced: &Announced, shards: impl Iterator<Item = &'s mut Shard>) -> Self {
        let special = Special::of(shards);
        Written { version: special.for_replica(announced), special }
    }

    /// Whether it is what this replica would get for itself.
    pub(crate) fn suits(self, announced: &Announced) -> bool {
        self.special.for_replica(announced) == self.version
    }

    /// Whether fields come without the time that they have.
    pub(crate) fn lacks_times(self) -> bool {
        self.special == Special::Times && self.version == Version::COMMON
    }

    /// Whether a file of the same data would be written like this.
    pub(crate) fn is_that_of_files(self, config: &Config) -> bool {
        self.version == self.special.in_files(config)
    }
}

/// The newest version that a replica is known to read.
fn reads(announced: &Announced) -> Version {
    match announced.version {
        Some(version) if version >= (9, 0, 0) => Version::FIELD_EXPIRY,
        None if announced.rdb_channel => Version::REDIS_FIELD_EXPIRY,
        _ => Version::COMMON,
    }
}
