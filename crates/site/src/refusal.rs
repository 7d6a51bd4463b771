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
        _ => matches!(row.group, Group::Stream | Group::Array | Group::VectorSet),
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

/// A key of the shard that a site cannot merge: its database, its name, and what it is.
pub fn find_unmergeable(shard: &mut Shard) -> Option<(DbIndex, Vec<u8>, &'static str)> {
    if RdbFeatures::among(std::iter::once(&mut *shard)) == RdbFeatures::NONE {
        return None;
    }
    let describe = |view: &View<'_>| match view.payload() {
        Payload::Value(Value::Stream(_)) => Some("a stream"),
        Payload::Value(Value::VectorSet(_)) => Some("a vector set"),
        Payload::Value(Value::Array(_)) => Some("an array"),
        Payload::Value(Value::Hash(hash)) if hash.expiring() > 0 => Some("a hash with expiring fields"),
        _ => None,
    };
    shard.present().find_map(|(db, keys)| {
        keys.views().find_map(|view| describe(&view).map(|what| (db, view.key().to_vec(), what)))
    })
}
