//! What a site cannot merge, and therefore refuses.

use command::row::{Flags, Group, Row};
use keyspace::{DbIndex, RdbFeatures, Shard, View};
use rdb::Kind;
use resp::args::Args;
use resp::error::{self, Error};
use structures::entry::Payload;
use value::Value;

use crate::record::intent::split_fields;

/// The error for a command that a site does not support with these arguments.
pub fn refusal(row: &Row, args: &Args<'_>) -> Option<Error> {
    if !row.has(Flags::WRITE) {
        return None;
    }
    let is_refused = match row.fullname {
        "flushall" | "flushdb" => return Some(error::site::unsupported_flush(row.fullname)),
        "swapdb" | "cluster|flushslot" | "trimslots" => true,
        "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" => true,
        "hsetex" => sets_field_ttl(args, 2),
        "hgetex" => sets_field_ttl(args, 1),
        "restore" | "restore-asking" => args.get(3).and_then(<[u8]>::first).is_some_and(|it| is_unmergeable(Kind(*it))),
        _ => row.group == Group::Stream || !row.value_types().is_empty(),
    };
    is_refused.then(|| error::site::unsupported(row.fullname))
}

fn sets_field_ttl(args: &Args<'_>, width: usize) -> bool {
    let is_ttl = |word: &[u8]| ["ex", "px", "exat", "pxat"].iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()));
    let fields = split_fields(args, width);
    (2..args.len()).any(|at| !fields.contains(&at) && is_ttl(args.at(at)))
}

/// Whether a `DUMP` payload of this type holds a stream, a vector set, an array or fields with a TTL.
fn is_unmergeable(kind: Kind) -> bool {
    kind.is_stream()
        || matches!(kind, Kind::MODULE_2 | Kind::ARRAY | Kind::HASH_2 | Kind::HASH_METADATA | Kind::HASH_LISTPACK_EX)
}

/// A key that a site cannot merge.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unmergeable {
    /// Its database.
    pub db: DbIndex,
    /// Its name.
    pub key: Vec<u8>,
    /// What its value is, such as "a stream".
    pub what: &'static str,
}

impl Unmergeable {
    /// One such key of the shard. `O(keys)` only if the shard has had one.
    pub fn find(shard: &mut Shard) -> Option<Self> {
        if RdbFeatures::among(std::iter::once(&mut *shard)) == RdbFeatures::NONE {
            return None;
        }
        shard.present().find_map(|(db, keys)| keys.views().find_map(|view| Self::of(db, &view)))
    }

    pub(crate) fn of(db: DbIndex, view: &View<'_>) -> Option<Self> {
        let what = match view.payload() {
            Payload::Value(Value::Stream(_)) => "a stream",
            Payload::Value(Value::Extension(value)) => value.descriptor().singular,
            Payload::Value(Value::Hash(hash)) if hash.expiring() > 0 => "a hash with expiring fields",
            _ => return None,
        };
        Some(Unmergeable { db, key: view.key().to_vec(), what })
    }

    /// The error that names it.
    pub fn error(&self) -> Error {
        error::site::unsupported_key(&self.key, self.what)
    }
}
