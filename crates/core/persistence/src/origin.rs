//! Data that came from Redis: files stay readable by that Redis unless `rdb-compatible-with` says otherwise.
//!
//! ```text
//!   a dump, an AOF base or a full sync written by Redis 8.0 ─► origin 8.0 ─► the field `redis-origin` of every snapshot
//! ```
//!
//! The field carries the origin across restarts and to replicas. Redis and Valkey ignore it. An AOF base that is made of commands
//! has an annotation of the same name instead.

use std::sync::atomic::{AtomicU32, Ordering};

use ::aof::Annotation;
use config::Config;
use config::directives::snapshot::RedisVersion;
use keyspace::RdbFeatures;
use platform::Platform;
use rdb::Version;

use crate::Persistence;

/// The auxiliary field.
pub const FIELD: &str = "redis-origin";

/// What a snapshot says about its writer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Writer {
    format: Option<Version>,
    redis: Option<RedisVersion>,
    is_valkey: bool,
    inherited: Option<RedisVersion>,
}

impl Writer {
    /// Of a base that is made of commands, if this annotation gives its origin.
    pub(crate) fn of_annotation(annotation: Annotation<'_>) -> Option<Self> {
        let Annotation::Other(text) = annotation else { return None };
        let version = text.strip_prefix(FIELD.as_bytes())?.strip_prefix(b":")?;
        Some(Writer { inherited: RedisVersion::parse(version), ..Writer::default() })
    }

    pub(crate) fn note_format(&mut self, format: Version) {
        self.format = Some(format);
    }

    pub(crate) fn note_field(&mut self, name: &[u8], value: &[u8]) {
        match name {
            b"redis-ver" => self.redis = RedisVersion::parse(value),
            b"valkey-ver" => self.is_valkey = true,
            _ if name == FIELD.as_bytes() => self.inherited = RedisVersion::parse(value),
            _ => {}
        }
    }

    /// Whether the data have never been those of a Redis, so that the commands which follow are not Redis' either.
    pub fn is_native(&self) -> bool {
        self.format.is_some() && self.origin().is_none()
    }

    /// Whether a Redis after 8.8 wrote the snapshot itself.
    pub fn is_later_redis(&self) -> bool {
        self.inherited.is_none() && self.origin() > Some(RedisVersion(8, 8))
    }

    /// The Redis from which the data came. Rubellite writes `redis-ver` too, but Redis always writes its own newest format, and
    /// Rubellite writes that one only for Redis.
    fn origin(&self) -> Option<RedisVersion> {
        let is_native =
            |redis: &RedisVersion| self.format.is_some_and(|format| is_written_by(*redis, format)) && !self.is_valkey;
        self.inherited.or(self.redis.filter(is_native))
    }
}

fn is_written_by(redis: RedisVersion, format: Version) -> bool {
    match redis {
        _ if redis < RedisVersion(7, 0) => format < Version::COMMON,
        _ if redis > RedisVersion(8, 8) => format.is_redis_since(Version::REDIS_8_8),
        _ => format == newest_format(redis),
    }
}

/// The newest format that a Redis reads, among those that Rubellite writes.
pub(crate) fn newest_format(redis: RedisVersion) -> Version {
    match (redis.0, redis.1) {
        (..7, _) | (7, ..2) => Version::COMMON,
        (7, 2..4) => Version::ACTIVE_TIMES,
        (7, _) | (8, ..6) => Version::REDIS_FIELD_EXPIRY,
        (8, 6..8) => Version::REDIS_8_6,
        _ => Version::REDIS_8_8,
    }
}

impl Persistence {
    /// The configuration after a snapshot from this writer has replaced the data, if it differs.
    pub fn inherit_origin(&self, writer: Writer, config: &Config) -> Option<Config> {
        let (origin, platform) = (writer.origin(), &self.platform);
        if config.snapshot.rdb_compatible_with.origin == origin {
            return None;
        }
        let mut config = config.clone();
        config.snapshot.rdb_compatible_with.origin = origin;
        match config.snapshot.rdb_compatible_with.inherited() {
            Some(redis) if redis < RedisVersion(7, 0) => {
                platform.warning(log_text::snapshot::origin_too_old(&redis.to_string()));
            }
            Some(redis) => platform.notice(log_text::snapshot::origin(&redis.to_string())),
            None => {}
        }
        Some(config)
    }
}

/// The types that were reported as unreadable by the origin, a bit for each.
#[derive(Debug, Default)]
pub(crate) struct Warned(AtomicU32);

/// A file with these types is being written: warns, once for each, about those that the origin cannot read.
pub(crate) fn warn(warned: &Warned, platform: &Platform, config: &Config, features: RdbFeatures) {
    let field_times = (RdbFeatures::FIELD_TIMES, "hash fields with a TTL", RedisVersion(7, 4));
    let member_times = (RdbFeatures::MEMBER_TIMES, "set members with a TTL", RedisVersion(8, 12));
    let types = value::extension::types().iter().map(|known| {
        let (major, minor) = known.redis_since;
        (RdbFeatures::of_type(known), known.plural, RedisVersion(major.into(), minor.into()))
    });
    let Some(redis) = config.snapshot.rdb_compatible_with.inherited() else { return };
    for (bit, (kind, name, since)) in [field_times, member_times].into_iter().chain(types).enumerate() {
        if features.has(kind) && redis < since && warned.0.fetch_or(1 << bit, Ordering::Relaxed) & 1 << bit == 0 {
            platform.warning(log_text::snapshot::origin_lacks(&redis.to_string(), name));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_redis_and_their_descendants_have_an_origin() {
        for (format, fields, origin) in [
            (12, &[("redis-ver", "8.0.6")][..], Some(RedisVersion(8, 0))),
            (11, &[("redis-ver", "7.2.5")], Some(RedisVersion(7, 2))),
            (10, &[("redis-ver", "7.0.15")], Some(RedisVersion(7, 0))),
            (9, &[("redis-ver", "6.2.14")], Some(RedisVersion(6, 2))),
            (10, &[("redis-ver", "8.2.0"), (FIELD, "7.4")], Some(RedisVersion(7, 4))),
            (11, &[("valkey-ver", "8.1.0")], None),
            (11, &[("redis-ver", "7.2.4"), ("valkey-ver", "7.2.5")], None),
            // Rubellite's own files.
            (10, &[("redis-ver", "7.2.4")], None),
            (11, &[("redis-ver", "8.2.0")], None),
            (14, &[("redis-ver", "8.2.0")], None),
            (80, &[("redis-ver", "8.2.0")], None),
        ] {
            let mut writer = Writer::default();
            writer.note_format(Version(format));
            fields.iter().for_each(|(name, value)| writer.note_field(name.as_bytes(), value.as_bytes()));
            assert_eq!(writer.origin(), origin, "{format} {fields:?}");
        }
    }
}
