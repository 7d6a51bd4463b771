//! HIMPORT SET: a hash in the place of whatever was under the key.
//!
//! The connection knows the names of the fields and has put them between the values; the name of the set of fields is empty then. It is
//! journalled by what every server knows, DEL and HSET.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Expiry;
use resp::error;
use value::{Hash, Value};

pub(super) fn set(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(2), ctx.args);
    if !args.at(3).is_empty() {
        return Err(error::hash::NO_FIELDSET.into());
    }
    let pairs = args.from(4);
    if !pairs.len().is_multiple_of(2) {
        return Err(error::hash::FIELDSET_VALUES.into());
    }
    let mut hash = Hash::new();
    hash.prepare(pairs, &ctx.env.limits);
    let mut words = pairs.iter();
    while let (Some(field), Some(value)) = (words.next(), words.next()) {
        hash.set(field, value, &ctx.env.limits);
    }
    let db = ctx.space.db;
    ctx.overwrite(&key, |ctx| ctx.space.insert_value(&key, Value::Hash(hash), Expiry::None));
    ctx.changed(&key, class::HASH, "hset", 1);
    ctx.name_fields(pairs.iter().step_by(2));
    ctx.effects.rewrite(db, &[b"DEL", key.bytes]);
    let words: Vec<&[u8]> = [&b"HSET"[..], key.bytes].into_iter().chain(pairs.iter()).collect();
    ctx.effects.rewrite(db, &words);
    ctx.reply.ok();
    Ok(())
}
