//! What a replica declares with `REPLCONF` before it sends `PSYNC`.

use command::family::{self, Family};
use config::Config;
use discovery::release;
use journal::{History, Relation, ReplId, ReplOffset};
use keyspace::RdbFeatures;
use rdb::envelope::Codec;
use resp::error::{self, Error};

use crate::compression::Accepted;

/// The `REPLCONF capa` with which a replica tells a restarted primary that it has newer data.
pub const NEWER_DATA: &[u8] = b"newer-data";

/// The `REPLCONF capa` of a replica that refuses to sync without such a claim. Both let the primary's Sentinels find the replica.
pub const SYNC_REFUSED: &[u8] = b"sync-refused";

/// The `REPLCONF capa` that a primary answers with its `master_data_state`, for a replica that may not run `INFO`. Other servers reply `OK`.
pub const DATA_STATE: &str = "data-state";

/// The `REPLCONF capa` of a replica with `shared-config yes`.
pub(crate) const SHARED_CONFIG: &[u8] = b"shared-config";

/// The `REPLCONF capa` of a replica that reads `journal::RecordKind::SiteSplice`. A primary of 0.9.0 looks for it.
pub(crate) const SITE_SPLICES: &[u8] = b"site-splices";

/// The start of the `REPLCONF capa` that carries a replica's Rubellite version. 0.9.0 and earlier send none.
pub(crate) const RELEASE: &str = "release=";

/// The start of the `REPLCONF capa` that carries a replica's [`History`]. Other servers ignore an unknown capability,
/// whereas they would count an unknown option as an error.
pub(crate) const HISTORY: &str = "history=";

/// What a snapshot may hold beside the keys, with the `REPLCONF capa` of a replica that loads it, and its name in messages.
pub(crate) const CATALOGS: [(RdbFeatures, &[u8], &str); 2] = [
    (RdbFeatures::INDEXES, b"indexes", "search indexes"),
    (RdbFeatures::INDEXES_2, b"indexes-2", "search dictionaries, synonyms, PHONETIC or Chinese"),
];

/// The first version whose replicas understand `CLUSTER FAILOVER … REPLICAID` in the stream.
const TAKES_OVER_SINCE: Version = (9, 0, 0);

/// Major, minor and patch number of `REPLCONF version`.
pub type Version = (u32, u32, u32);

/// The address and capabilities of a replica.
#[derive(Clone, Debug, Default)]
pub struct Announced {
    /// The port that its clients use.
    pub port: u16,
    /// The address that its clients use, if it is not the connection's.
    pub ip: Option<String>,
    /// It accepts a snapshot of unknown length that ends with a mark.
    pub eof: bool,
    /// It accepts a replication ID after `+CONTINUE`.
    pub psync2: bool,
    /// It checks its primary's identity and offset itself before it accepts a full sync.
    pub verifies_primary: bool,
    /// It saves the shared configuration before it acknowledges the record of a change.
    pub shares_config: bool,
    /// It reads the splices of a site, as Rubellite does from 0.9.0 on.
    pub reads_splices: bool,
    /// Whether the Rubellite version that it has named is too old.
    pub has_old_release: Option<bool>,
    /// The history of its log. It expects the primary's in return.
    pub history: Option<Box<History>>,
    /// It wants the snapshot and no stream.
    pub rdb_only: bool,
    /// The parts of the snapshot that it wants.
    pub wants: Wants,
    /// It has sent `SYNC`, and expects no `+FULLRESYNC` line.
    pub old_sync: bool,
    /// Its cluster node ID.
    pub node_id: Option<[u8; 40]>,
    /// It announced a node ID that this cluster node does not know.
    pub is_unknown_node: bool,
    /// The version of Valkey whose data it reads. Redis and older Valkeys send none.
    pub version: Option<Version>,
    /// It is Redis 8 or later: it sent `capa rdb-channel-repl`, or the configuration says so.
    pub is_redis_8: bool,
    /// It can do a dual-channel sync, and this primary offers that.
    pub dual_channel: bool,
    /// It has been answered `+DUALCHANNELSYNC`, and is silent until its RDB channel has a snapshot.
    pub awaits_channel: bool,
    /// This connection is the RDB channel of a dual-channel sync.
    pub is_channel: bool,
    /// This is the main connection of a dual-channel sync, whose RDB channel has this client ID.
    pub channel_id: Option<u64>,
    /// The data types of Redis 8 that it supports. Rubellite declares them, and `redis-replica-modules` adds those of Redis.
    pub knows: RdbFeatures,
    /// The codecs that it accepts.
    pub accepted: Accepted,
    /// The codec of its connection, which is chosen at `PSYNC`.
    pub codec: Option<Codec>,
}

/// The parts of a snapshot that a replica wants (`REPLCONF rdb-filter-only`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Wants {
    /// Keys and functions.
    #[default]
    All,
    /// Only the functions.
    Functions,
    /// Only the header and auxiliary fields.
    Nothing,
}

impl Announced {
    /// The name of a type among `features` that would crash this replica in a snapshot. Redis 8 either has the types that belong to
    /// no module, or rejects the snapshot's version. A client without a listening port is a backup tool, which stores what it gets.
    pub fn lacks(&self, features: RdbFeatures) -> Option<&'static str> {
        if self.is_redis_8 || self.port == 0 {
            return self.lacks_module(features);
        }
        features.without(self.knows).types().next().map(|of| of.plural).or(self.lacks_module(features))
    }

    /// The name of one of its [`Announced::missing_modules`] among `features`.
    pub(crate) fn lacks_module(&self, features: RdbFeatures) -> Option<&'static str> {
        let missing = self.missing_modules();
        let of_type = missing.common(features).plural();
        of_type.or(CATALOGS.iter().find(|(of, ..)| missing.has(*of) && features.has(*of)).map(|(.., name)| *name))
    }

    /// The types of the modules that it lacks, and member TTLs if it lacks those. Writes to them must not reach it.
    pub(crate) fn missing_modules(&self) -> RdbFeatures {
        (types_of(family::all()) | RdbFeatures::MEMBER_TIMES).without(self.knows).when(self.port != 0)
    }

    /// Chooses its codec and its modules, at `PSYNC`.
    pub fn negotiate(&mut self, config: &Config) {
        self.codec = self.accepted.best(config);
        // Redis does not declare its modules or its version, so the configuration does. Valkey declares a version, and Rubellite its types.
        if self.version.is_none() && self.knows == RdbFeatures::NONE {
            let names = config.replication.redis_replica_modules.split(u8::is_ascii_whitespace);
            self.knows = types_of(names.filter_map(Family::named));
            let is_8_12 = self.port != 0 && config.snapshot.rdb_compatible_with.has_redis_8_12_replicas();
            self.is_redis_8 |= is_8_12;
            self.knows |= RdbFeatures::MEMBER_TIMES.when(is_8_12);
        }
    }

    /// Notes a `REPLCONF capa` that may declare data types, codecs, `shared-config`, a history or a release.
    pub fn declare(&mut self, capability: &[u8]) {
        if let Some(text) = capability.strip_prefix(HISTORY.as_bytes()) {
            self.history = History::parse(text).map(Box::new);
        }
        if let Some(version) = capability.strip_prefix(RELEASE.as_bytes()) {
            self.has_old_release = str::from_utf8(version).ok().map(release::is_too_old);
        }
        self.accepted.declare(capability);
        self.shares_config |= capability == SHARED_CONFIG;
        self.reads_splices |= capability == SITE_SPLICES;
        self.knows |= RdbFeatures::MEMBER_TIMES.when(capability == RdbFeatures::MEMBER_TIMES_CAPABILITY.as_bytes());
        let types = RdbFeatures::EXTENSIONS.types().filter(|known| known.capability.as_bytes() == capability);
        CATALOGS.iter().for_each(|(of, word, _)| self.knows |= of.when(capability == *word));
        types.for_each(|known| self.knows |= RdbFeatures::of_type(known));
    }

    /// Fails for a Rubellite that is too old to follow this one, because it would stop at some records or skip them.
    pub fn check_release(&self) -> Result<(), Error> {
        // Only Rubellite verifies its primary. Without a version, its capabilities show the latest release that it can be.
        let latest = if self.reads_splices { "0.9.0" } else { "0.8.0" };
        let is_too_old = self.has_old_release.unwrap_or_else(|| self.verifies_primary && release::is_too_old(latest));
        (!is_too_old).ok_or_else(|| error::replication::old_replica(&release::advice()))
    }

    /// The position of its `PSYNC`, under the ID of a log that continues it. That log may never have had the replica's
    /// current ID, if the replica has no byte of that either.
    pub fn position_in(&self, log: &History, (id, from): (ReplId, ReplOffset)) -> (ReplId, ReplOffset) {
        let is_prefix = |own: &History| own.covers(&id, from) && own.compare(from, log, from) == Relation::Same;
        (if self.history.as_deref().is_some_and(is_prefix) { log.id } else { id }, from)
    }

    /// Whether it stores the snapshot as a file, and never asks for the stream.
    pub fn is_backup(&self) -> bool {
        self.rdb_only && !self.is_channel
    }

    /// Whether it takes over when a primary that shuts down names it.
    pub fn takes_over(&self) -> bool {
        self.version.is_some_and(|version| version >= TAKES_OVER_SINCE)
    }
}

fn types_of(families: impl Iterator<Item = &'static Family>) -> RdbFeatures {
    families.fold(RdbFeatures::NONE, |all, family| {
        let all = CATALOGS.iter().fold(all, |all, (of, ..)| all | of.when(!family.aux.is_empty()));
        family.types.iter().fold(all, |all, of| all | RdbFeatures::of_type(of))
    })
}
