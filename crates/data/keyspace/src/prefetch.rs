//! Brings keys into the CPU cache before commands look them up.

use structures::entry::Payload;
use value::Value;

use crate::Db;

/// Keys whose waits for memory overlap.
const TOGETHER: usize = 32;

/// More keys would leave the cache before they are used.
const MOST: usize = 128;

/// Requests the buckets, then the entries, then the values of the keys with these hashes.
#[inline]
pub fn prefetch<'d>(keys: impl Iterator<Item = (&'d Db, u64)>) {
    let (mut lookups, mut len, mut left) = ([const { None }; TOGETHER], 0, MOST / TOGETHER);
    for (db, hash) in keys {
        lookups[len] = db.tables.of(hash).prefetch(hash);
        len += 1;
        if len == TOGETHER {
            finish(&mut lookups);
            (len, left) = (0, left - 1);
            if left == 0 {
                return;
            }
        }
    }
    finish(&mut lookups[..len]);
}

type Lookup<'d> = structures::table::Prefetch<'d, structures::entry::Entry<Value>>;

#[inline(never)]
fn finish(lookups: &mut [Option<Lookup<'_>>]) {
    lookups.iter_mut().flatten().for_each(Lookup::entry);
    for lookup in lookups.iter().flatten() {
        lookup.owned(|entry| match entry.payload() {
            Payload::Int(_) | Payload::Id(_) => {}
            Payload::Bytes { bytes, .. } => structures::prefetch::bytes(bytes),
            Payload::Value(value) => value.prefetch(),
        });
    }
}
