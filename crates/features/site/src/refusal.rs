//! What a site cannot merge, and therefore refuses.

use command::row::{Flags, Group, Row};
use keyspace::{DbIndex, RdbFeatures, Shard, View};
use rdb::Kind;
use resp::args::Args;
use resp::error::{self, Error};
use structures::entry::Payload;
use value::Value;

use crate::record::intent::split_fields;
use crate::{Site, whole};

impl Site {
    /// The error for a command that this site or one of its peers does not support with these arguments.
    pub fn refusal(&self, row: &Row, args: &Args<'_>) -> Option<Error> {
        let old_peer = || self.ledger.lock().old_peer().map(|peer| error::site::old_peer(row.fullname, peer));
        refusal(row, args).or_else(|| (self.has_old_peer() && needs_upgraded_peers(row, args)).then(old_peer)?)
    }
}

/// The error for a command that a site does not support with these arguments.
pub(crate) fn refusal(row: &Row, args: &Args<'_>) -> Option<Error> {
    if !row.has(Flags::WRITE) {
        return None;
    }
    let is_refused = match row.fullname {
        "swapdb" | "cluster|flushslot" | "trimslots" => true,
        "restore" | "restore-asking" => args.get(3).is_some_and(is_unmergeable),
        _ => !row.value_types().iter().all(|of| whole::is_type(of)),
    };
    is_refused.then(|| error::site::unsupported(row.fullname))
}

/// Whether a write makes a stream or a field deadline, which version 1 of the link protocol cannot carry.
fn needs_upgraded_peers(row: &Row, args: &Args<'_>) -> bool {
    match row.fullname {
        "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" => true,
        "hsetex" => sets_field_ttl(args, 2),
        "hgetex" => sets_field_ttl(args, 1),
        "restore" | "restore-asking" => args.get(3).and_then(<[u8]>::first).is_some_and(|&byte| {
            Kind(byte).is_stream() || matches!(Kind(byte), Kind::HASH_2 | Kind::HASH_METADATA | Kind::HASH_LISTPACK_EX)
        }),
        _ => row.group == Group::Stream,
    }
}

fn sets_field_ttl(args: &Args<'_>, width: usize) -> bool {
    let is_ttl = |word: &[u8]| ["ex", "px", "exat", "pxat"].iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()));
    let fields = split_fields(args, width);
    (2..args.len()).any(|at| !fields.contains(&at) && is_ttl(args.at(at)))
}

/// Whether a `DUMP` payload holds an extension type that is not merged as a whole.
fn is_unmergeable(payload: &[u8]) -> bool {
    match payload.first().map(|byte| Kind(*byte)) {
        Some(Kind::MODULE_2) => !rdb::dump::module_type(payload).is_some_and(whole::is_type),
        kind => kind == Some(Kind::ARRAY),
    }
}

/// A key that a site cannot merge.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unmergeable {
    /// Its database.
    pub db: DbIndex,
    /// Its name.
    pub key: Vec<u8>,
    /// What its value is, such as "an array".
    pub what: &'static str,
}

impl Unmergeable {
    /// One such key of the shard. `O(keys)` only if the shard has had one.
    pub fn find(shard: &mut Shard) -> Option<Self> {
        let features = RdbFeatures::among(std::iter::once(&mut *shard));
        let mergeable = features.types().filter(|of| whole::is_type(of)).map(RdbFeatures::of_type);
        if !mergeable.fold(features, RdbFeatures::without).has(RdbFeatures::EXTENSIONS) {
            return None;
        }
        shard.present().find_map(|(db, keys)| keys.views().find_map(|view| Self::of(db, &view)))
    }

    pub(crate) fn of(db: DbIndex, view: &View<'_>) -> Option<Self> {
        let what = match view.payload() {
            Payload::Value(value) if whole::is_value(value) => return None,
            Payload::Value(Value::Extension(value)) => value.descriptor().singular,
            _ => return None,
        };
        Some(Unmergeable { db, key: view.key().to_vec(), what })
    }

    /// The error that names it.
    pub fn error(&self) -> Error {
        error::site::unsupported_key(&self.key, self.what)
    }
}
