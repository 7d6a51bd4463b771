//! HyperLogLogs: how many different elements were seen, near enough, in 12 KB. The value is a string; its bytes are the peers'
//! (`structures::hyperloglog`).

use command::binding::{Binding, Class, keys};
use resp::error::{self, Error};
use structures::hyperloglog;
use value::StringRef;

mod pfadd;
mod pfcount;
mod pfdebug;
mod pfmerge;

pub(crate) const TABLE: &[Binding] = &[
    keys("pfadd", pfadd::pfadd),
    keys("pfcount", pfcount::pfcount),
    keys("pfdebug", pfdebug::pfdebug),
    keys("pfmerge", pfmerge::pfmerge),
    Binding { name: "pfselftest", class: Class::Free, handler: pfdebug::pfselftest },
];

/// The bytes of a string that is a HyperLogLog.
fn checked(string: StringRef<'_>) -> Result<&[u8], Error> {
    match string {
        StringRef::Bytes(bytes) if hyperloglog::is_one(bytes) => Ok(bytes),
        _ => Err(error::hyperloglog::NOT_HLL),
    }
}

fn corrupted(_: hyperloglog::Corrupt) -> Error {
    error::hyperloglog::CORRUPTED
}
