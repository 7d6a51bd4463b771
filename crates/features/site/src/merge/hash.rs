//! Changes the deadlines of hash fields as a merge has decided.

use command::context::Context;
use command::effects::class;
use keyspace::{FieldTtl, Key, UnixMillis};
use structures::number;
use value::Hash;

/// Sets or removes the deadline of each field, unless it has that one.
pub(crate) fn set_deadlines(ctx: &mut Context<'_, '_>, key: &Key<'_>, deadlines: &[(&[u8], Option<i64>)]) {
    for &(field, deadline) in deadlines {
        let ttl = deadline.map(UnixMillis).map_or(FieldTtl::None, FieldTtl::At);
        let Ok(Some(mut hash)) = ctx.space.edit_field_ttls::<Hash>(key, ttl) else { return };
        if hash.view(field).is_none_or(|view| view.expire == deadline) {
            continue;
        }
        hash.apply(field);
        let db = ctx.space.db;
        if let Some(at) = deadline {
            ctx.space.timed(key, value::ElementKind::Field, UnixMillis(at));
            ctx.effects.rewrite(db, &[b"HPEXPIREAT", key.bytes, &number::int(at), b"FIELDS", b"1", field]);
        } else {
            ctx.effects.rewrite(db, &[b"HPERSIST", key.bytes, b"FIELDS", b"1", field]);
        }
        ctx.changed(key, class::HASH, if deadline.is_some() { "hexpire" } else { "hpersist" }, 1);
        ctx.name_fields([field]);
    }
    let hash = || ctx.space.stored(key)?.collection::<Hash>().ok();
    if !deadlines.is_empty() && hash().is_some_and(|hash| hash.expiring() == 0) {
        ctx.space.untimed(key);
    }
}
