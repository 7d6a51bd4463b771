//! Names the keys that differ, by a second comparison that lists the keys of the buckets that differ.

use std::collections::{BTreeMap, BTreeSet};

use client::{Address, Value};

use super::round::{Outcome, Shard};
use crate::error::{Error, Result};
use crate::link::Link;

/// The second comparison lists about this many keys, which is half of what a server keeps.
const LISTED_KEYS: usize = 50_000;

/// A database and a name. Database -1 has the function libraries.
pub(super) type Key = (i64, Vec<u8>);

/// The keys that differ.
#[derive(Default)]
pub(super) struct Found {
    /// With what is wrong, and on which replicas.
    pub keys: BTreeMap<Key, BTreeMap<&'static str, Vec<String>>>,
    /// Why there may be others.
    pub notes: BTreeSet<&'static str>,
}

/// A reply to `DURABILITY DIGESTS`.
struct Digests {
    buckets: Vec<Vec<u8>>,
    keys: BTreeMap<Key, Vec<u8>>,
    has_omitted: bool,
    has_denied: bool,
}

impl Digests {
    fn read(shard: &Shard<'_>, address: &Address, id: &str) -> Result<Digests> {
        let mut link = Link::open(shard.access, address)?;
        let reply = link.ask(&["DURABILITY", "DIGESTS"])?;
        if reply.field("id").and_then(Value::as_str) != Some(id) {
            return Err(Error::Check(format!("{address} has finished another comparison meanwhile")));
        }
        Digests::parse(&reply).ok_or_else(|| link.bad_reply("DURABILITY DIGESTS"))
    }

    fn parse(reply: &Value) -> Option<Digests> {
        let bytes = |value: &Value| value.as_bytes().map(<[u8]>::to_vec);
        let key = |entry: &Value| match entry.as_array()? {
            [db, name, digest] => Some(((db.as_int()?, bytes(name)?), bytes(digest)?)),
            _ => None,
        };
        Some(Digests {
            buckets: reply.field("buckets")?.as_array()?.iter().map(bytes).collect::<Option<_>>()?,
            keys: reply.field("keys")?.as_array()?.iter().map(key).collect::<Option<_>>()?,
            has_omitted: reply.field("omitted")?.as_int()? > 0,
            has_denied: reply.field("denied")?.as_int()? > 0,
        })
    }

    fn differing_buckets<'a>(&'a self, other: &'a Digests) -> impl Iterator<Item = usize> + 'a {
        self.buckets.iter().zip(&other.buckets).enumerate().filter(|(_, (a, b))| a != b).map(|(bucket, _)| bucket)
    }
}

/// The replicas of `shard` are those that differ in the comparison `id`.
pub(super) fn find(shard: &mut Shard<'_>, id: &str) -> Result<Found> {
    let (own, mut buckets) = (Digests::read(shard, &shard.primary.address, id)?, BTreeSet::new());
    for replica in &shard.replicas {
        buckets.extend(own.differing_buckets(&Digests::read(shard, &replica.address, id)?));
    }
    let most_keys = shard.replicas.iter().map(|replica| replica.keys()).fold(shard.primary.keys(), i64::max);
    let room = (LISTED_KEYS * own.buckets.len() / most_keys.max(1) as usize).max(1);
    let buckets = Vec::from_iter(buckets.into_iter().take(room));
    let round = shard.round("Looking for the keys that differ", &buckets)?;
    let (own, mut found) = (Digests::read(shard, &shard.primary.address, &round.id)?, Found::default());
    for (replica, outcome) in shard.replicas.iter().zip(&round.outcomes) {
        match outcome {
            Outcome::Different(_) => {
                found.add(&own, &Digests::read(shard, &replica.address, &round.id)?, &replica.address, &buckets);
            }
            Outcome::Equal => _ = found.notes.insert("A replica is equal now: its keys have been overwritten since."),
            _ => _ = found.notes.insert("A replica has missed the second comparison."),
        }
    }
    Ok(found)
}

impl Found {
    fn add(&mut self, primary: &Digests, replica: &Digests, address: &Address, listed: &[usize]) {
        let is_partial = primary.has_omitted || replica.has_omitted;
        for key in BTreeSet::from_iter(primary.keys.keys().chain(replica.keys.keys())) {
            let what = match (primary.keys.get(key), replica.keys.get(key)) {
                (Some(a), Some(b)) if a != b => "differs on",
                (Some(_), None) if !is_partial => "is missing on",
                (None, Some(_)) if !is_partial => "is not on the primary, but on",
                _ => continue,
            };
            self.keys.entry(key.clone()).or_default().entry(what).or_default().push(address.to_string());
        }
        if is_partial || primary.differing_buckets(replica).any(|bucket| !listed.contains(&bucket)) {
            self.notes.insert("More keys differ than one comparison can name.");
        }
        if primary.has_denied || replica.has_denied {
            self.notes.insert("Keys that this user may not read are left out.");
        }
    }
}
