//! What a site cannot merge, and therefore refuses.

use command::row::{Flags, Row};
use command::traits::Traits;
use keyspace::{DbIndex, RdbFeatures, Shard, View};
use rdb::Kind;
use resp::args::Args;
use resp::error::{self, Error};
use structures::entry::Payload;
use value::Value;

use crate::whole;

/// The error for a command that a site does not support with these arguments.
pub(crate) fn refusal(row: &Row, args: &Args<'_>) -> Option<Error> {
    if !row.has(Flags::WRITE) {
        return None;
    }
    let is_refused = match row.fullname {
        "swapdb" | "cluster|flushslot" | "trimslots" => true,
        "restore" | "restore-asking" => args.get(3).is_some_and(is_unmergeable),
        _ => row.is(Traits::SETS_MEMBER_TTLS) || !row.value_types().iter().all(|of| whole::is_type(of)),
    };
    is_refused.then(|| error::site::unsupported(row.fullname))
}

/// Whether a `DUMP` payload holds member TTLs, or an extension type that is not merged as a whole.
fn is_unmergeable(payload: &[u8]) -> bool {
    match payload.first().map(|byte| Kind(*byte)) {
        Some(Kind::MODULE_2) => !rdb::dump::module_type(payload).is_some_and(whole::is_type),
        kind => kind == Some(Kind::ARRAY) || rdb::dump::has_member_ttls(payload),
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
        if !mergeable.fold(features, RdbFeatures::without).has(RdbFeatures::EXTENSIONS | RdbFeatures::MEMBER_TIMES) {
            return None;
        }
        shard.present().find_map(|(db, keys)| keys.views().find_map(|view| Self::of(db, &view)))
    }

    pub(crate) fn of(db: DbIndex, view: &View<'_>) -> Option<Self> {
        let what = match view.payload() {
            Payload::Value(value) if whole::is_value(value) => return None,
            Payload::Value(Value::Extension(value)) => value.descriptor().singular,
            Payload::Value(Value::Set(set)) if set.earliest_expire().is_some() => "a set with member TTLs",
            _ => return None,
        };
        Some(Unmergeable { db, key: view.key().to_vec(), what })
    }

    /// The error that names it.
    pub fn error(&self) -> Error {
        error::site::unsupported_key(&self.key, self.what)
    }
}
