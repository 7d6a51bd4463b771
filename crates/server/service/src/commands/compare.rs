//! DURABILITY COMPARE, DURABILITY DIGESTS.

use std::collections::BTreeMap;

use ::acl::Asked;
use keyspace::DbIndex;
use node::replication::compare;
use node::run::admission;
use persistence::compare::{KeyDigest, Start};
use resp::args::OwnedArgs;
use resp::error;

use super::{Call, ControlBinding, Done, free, global};

pub(super) const TABLE: &[ControlBinding] = &[global("durability|compare", start), free("durability|digests", digests)];

fn start(call: &mut Call<'_, '_>) -> Done {
    let buckets = call.args.from(2).iter().map(Start::bucket).collect::<Option<_>>();
    let id = compare::start(call.executor, buckets.ok_or(error::replication::COMPARE_BUCKET)?)?;
    call.client.out.bulk(id.to_string().as_bytes());
    Ok(())
}

fn digests(call: &mut Call<'_, '_>) -> Done {
    let Some(last) = call.executor.server.persistence.comparisons.status().last else {
        call.client.out.null();
        return Ok(());
    };
    let listing = last.sums.listing();
    let (keys, out) = (visible_keys(call, &listing.keys), &mut call.client.out);
    out.map(5);
    out.bulk(b"id");
    out.bulk(last.id.to_string().as_bytes());
    out.bulk(b"buckets");
    out.array(last.sums.buckets().len());
    last.sums.buckets().for_each(|sum| out.bulk(sum.to_string().as_bytes()));
    out.bulk(b"keys");
    out.array(keys.len());
    for key in &keys {
        out.array(3);
        out.integer(key.db.map_or(-1, |db| db.0.into()));
        out.bulk(&key.name);
        out.bulk(key.digest.to_string().as_bytes());
    }
    for (name, count) in [("omitted", listing.omitted), ("denied", listing.keys.len() - keys.len())] {
        out.bulk(name.as_bytes());
        out.integer(count as i64);
    }
    Ok(())
}

/// The keys that the user's rules let both this command and `SCAN` read.
fn visible_keys<'k>(call: &mut Call<'_, '_>, keys: &'k [KeyDigest]) -> Vec<&'k KeyDigest> {
    let (registry, control) = (&call.executor.server.registry, call.executor.control());
    if control.users.is_free(call.client.user) {
        return keys.iter().collect();
    }
    let Some(user) = control.users.get(call.client.user) else { return Vec::new() };
    let readable = |name: &str, words: &[&str], db: DbIndex| {
        let (id, args) = (registry.by_fullname(name.as_bytes())?, OwnedArgs::from_slices(words));
        let asked = admission::asked(&control, call.client, id, registry.row(id), args.as_args());
        Some(user.readable_keys(&Asked { db: db.0.into(), ..asked }))
    };
    let mut tests = BTreeMap::new();
    let is_visible = |key: &&KeyDigest| {
        let Some(db) = key.db else { return false };
        let both =
            || [readable("durability|digests", &["durability", "digests"], db), readable("scan", &["scan", "0"], db)];
        tests.entry(db).or_insert_with(both).iter().all(|test| test.as_ref().is_some_and(|allows| allows(&key.name)))
    };
    keys.iter().filter(is_visible).collect()
}
