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
//! Arrays have no form but that of version 14, which holds everything else, too.
//!
//! Valkey's own primary gives no copy to a replica of another make as soon as one field has a time.

use config::Config;
use config::directives::snapshot::{RdbCompatibility, RdbCompatibleWith};
use keyspace::{RdbFeatures, Shard};
use rdb::Version;

use super::origin;
use crate::control::newest_rdb;
use crate::server::Server;
use replication::Announced;

/// The oldest version that holds these things for one who reads up to `newest`.
fn oldest(features: RdbFeatures, newest: Version) -> Version {
    if features.has(RdbFeatures::ARRAYS)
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

/// The version of a file that holds what is in these shards.
pub(crate) fn of_file<'s>(server: &Server, config: &Config, shards: impl Iterator<Item = &'s mut Shard>) -> Version {
    let features = RdbFeatures::among(shards);
    origin::warn(server, config, features);
    in_file(features, config.snapshot.rdb_compatible_with)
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
fn in_copy(features: RdbFeatures, announced: &Announced, with: RdbCompatibility) -> Version {
    let is_file = announced.rdb_only && features.has(RdbFeatures::FIELD_TIMES);
    if is_file { in_file(features, with) } else { oldest(features, reads(announced, with.reader())) }
}

/// The version of a copy for replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The version. Who would get another one for itself gets another copy.
    pub version: Version,
    features: RdbFeatures,
    with: RdbCompatibility,
}

impl Written {
    /// What every replica reads whole.
    pub(crate) const FOR_ALL: Self =
        Written { version: Version::COMMON, features: RdbFeatures::NONE, with: RdbCompatibility::DEFAULT };

    /// As this replica reads these things.
    pub(crate) fn for_replica(config: &Config, announced: &Announced, features: RdbFeatures) -> Self {
        let with = config.snapshot.rdb_compatible_with;
        Written { version: in_copy(features, announced, with), features, with }
    }

    /// Whether it is what this replica would get for itself.
    pub(crate) fn suits(self, announced: &Announced) -> bool {
        announced.lacks(self.features).is_none() && in_copy(self.features, announced, self.with) == self.version
    }

    /// Whether fields come without the time that they have.
    pub(crate) fn lacks_times(self) -> bool {
        self.features.has(RdbFeatures::FIELD_TIMES) && self.version == Version::COMMON
    }

    /// Whether a file of the same data would be written like this.
    pub(crate) fn is_that_of_files(self, config: &Config) -> bool {
        self.version == in_file(self.features, config.snapshot.rdb_compatible_with)
    }
}

/// The newest version that a replica is known to read. Redis 8.0 and 8.8 introduce themselves with the same words.
fn reads(announced: &Announced, with: RdbCompatibleWith) -> Version {
    match announced.version {
        Some(version) if version >= (9, 0, 0) => Version::FIELD_EXPIRY,
        None if announced.rdb_channel && with == RdbCompatibleWith::Redis88 => Version::REDIS_8_8,
        None if announced.rdb_channel => Version::REDIS_FIELD_EXPIRY,
        _ => Version::COMMON,
    }
}
