//! In which version of the RDB format a snapshot is written.
//!
//! Question: who will read it? A snapshot has the oldest version that holds its data, among those that its reader knows:
//!
//! | reader | streams | fields with a time | producers | what XNACK gave back |
//! |---|---|---|---|---|
//! | Valkey 9 and we; files under `rdb-compatible-with valkey` | 11 | 80 | as a note | as a consumer |
//! | a replica that knows `rdb-channel-repl`: any Redis 8 | 11 | 12 | as a note | as a consumer |
//! | the same under `redis-8.8`; files under that and under `redis` | 11 | 12 | 13 | 14 |
//! | files under `redis-7.0` | 10: without active times | as under `redis` | as a note | as a consumer |
//! | files of data that came from Redis (`origin.rs`) | as that Redis reads them | 12 | as that Redis reads them | as that Redis reads them |
//! | any other replica | 10: without active times | without it: their end comes as HDEL | as a note | as a consumer |
//!
//! Arrays have no form but that of version 14, which holds everything else, too. Sets with member TTLs likewise need version 17.
//!
//! Valkey's own primary gives no copy to a replica of another make as soon as one field has a time.

use config::Config;
use config::directives::snapshot::{RdbCompatibility, RdbCompatibleWith};
use keyspace::RdbFeatures;
use rdb::Version;

use crate::{Dataset, Persistence, origin};

/// What a replica has announced about the snapshots that it reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaReads {
    /// It is Valkey 9 or later, or Rubellite.
    pub is_valkey_9: bool,
    /// It is Redis 8 or later.
    pub is_redis_8: bool,
    /// It wants no stream after the snapshot.
    pub is_backup: bool,
    /// It reads a payload up to a mark.
    pub eof_mark: bool,
}

/// The newest version that the reader of files and payloads is taken to know.
pub fn newest_rdb(with: RdbCompatibleWith) -> Version {
    match with {
        RdbCompatibleWith::Valkey => Version::FIELD_EXPIRY,
        _ => Version::REDIS_8_8,
    }
}

/// The oldest version that holds these things for one who reads up to `newest`.
fn oldest(features: RdbFeatures, newest: Version) -> Version {
    if features.has(RdbFeatures::MEMBER_TIMES) {
        Version::MEMBER_EXPIRY
    } else if features.has(RdbFeatures::of_type(&value::array::TYPE))
        || features.has(RdbFeatures::GIVEN_BACK) && newest.is_redis_since(Version::REDIS_8_8)
    {
        Version::REDIS_8_8
    } else if features.has(RdbFeatures::PRODUCERS) && newest.is_redis_since(Version::REDIS_8_6) {
        Version::REDIS_8_6
    } else if features.has(RdbFeatures::FIELD_TIMES) {
        if newest.is_foreign() { Version::REDIS_FIELD_EXPIRY } else { newest }
    } else if features.has(RdbFeatures::STREAMS) {
        newest.min(Version::ACTIVE_TIMES)
    } else {
        Version::COMMON
    }
}

impl Persistence {
    /// The version of a file of these data. Warns about types that the Redis from which they came cannot read.
    pub fn file_version(&self, data: &mut Dataset<'_>) -> Version {
        let features = data.features();
        origin::warn(&self.warned, &self.platform, &data.config, features);
        in_file(features, data.config.snapshot.rdb_compatible_with)
    }
}

/// A file never goes without the times of fields, whoever is to read it.
fn in_file(features: RdbFeatures, with: RdbCompatibility) -> Version {
    let has_times = features.has(RdbFeatures::FIELD_TIMES);
    let newest = match with.inherited().map(origin::newest_format) {
        Some(newest) if has_times => newest.max(Version::REDIS_FIELD_EXPIRY),
        Some(newest) => newest,
        None if with.reader() == RdbCompatibleWith::Redis70 && !has_times => Version::COMMON,
        None => newest_rdb(with.reader()),
    };
    oldest(features, newest)
}

/// Neither does a backup: no stream follows that would tell of their end.
fn in_copy(features: RdbFeatures, replica: ReplicaReads, with: RdbCompatibility) -> Version {
    let is_file = replica.is_backup && features.has(RdbFeatures::FIELD_TIMES);
    let version = if is_file { in_file(features, with) } else { oldest(features, reads(replica, with.reader())) };
    // Valkey learns of an open slot import only from an opcode of its own version.
    let needs_opcode = features.has(RdbFeatures::SLOT_IMPORTS) && replica.is_valkey_9 && !replica.is_backup;
    if needs_opcode && !version.is_foreign() { Version::FIELD_EXPIRY } else { version }
}

/// The encoding of a full sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaFormat {
    version: Version,
    features: RdbFeatures,
    with: RdbCompatibility,
}

impl ReplicaFormat {
    /// What every replica reads.
    pub(crate) const FOR_ALL: Self =
        ReplicaFormat { version: Version::COMMON, features: RdbFeatures::NONE, with: RdbCompatibility::DEFAULT };

    /// The encoding of these data types for this replica.
    pub fn new(config: &Config, replica: ReplicaReads, features: RdbFeatures) -> Self {
        let with = config.snapshot.rdb_compatible_with;
        ReplicaFormat { version: in_copy(features, replica, with), features, with }
    }

    /// The data types in the snapshot.
    pub fn features(self) -> RdbFeatures {
        self.features
    }

    /// Whether hash fields lose their TTL.
    pub fn lacks_field_times(self) -> bool {
        self.features.has(RdbFeatures::FIELD_TIMES) && self.version == Version::COMMON
    }

    pub(crate) fn version(self) -> Version {
        self.version
    }

    /// Whether this replica would get the same version.
    pub(crate) fn suits(self, replica: ReplicaReads) -> bool {
        in_copy(self.features, replica, self.with) == self.version
    }

    /// Whether a file of the same data would have the same version.
    pub(crate) fn is_that_of_files(self, config: &Config) -> bool {
        self.version == in_file(self.features, config.snapshot.rdb_compatible_with)
    }
}

/// The newest version that a replica is known to read. Redis 8.0 and 8.8 announce the same capabilities.
fn reads(replica: ReplicaReads, with: RdbCompatibleWith) -> Version {
    match replica {
        _ if replica.is_valkey_9 => Version::FIELD_EXPIRY,
        _ if replica.is_redis_8 && matches!(with, RdbCompatibleWith::Redis88 | RdbCompatibleWith::Redis812) => {
            Version::REDIS_8_8
        }
        _ if replica.is_redis_8 => Version::REDIS_FIELD_EXPIRY,
        _ => Version::COMMON,
    }
}
