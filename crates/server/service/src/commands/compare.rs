//! DURABILITY COMPARE, DURABILITY DIGESTS.

use node::replication::compare;
use persistence::compare::{KeyDigest, Start};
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
    let (control, listing) = (call.executor.control(), last.sums.listing());
    let (is_free, user) = (control.users.is_free(call.client.user), control.users.get(call.client.user));
    let may_read = |key: &&KeyDigest| {
        is_free || key.db.zip(user).is_some_and(|(db, user)| user.may_read_in(db.0.into(), &key.name))
    };
    let (keys, out) = (Vec::from_iter(listing.keys.iter().filter(may_read)), &mut call.client.out);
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
