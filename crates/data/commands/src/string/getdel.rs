//! GETDEL: a string and its end. DELIFEQ, DELEX: the end of a string, if it is the one that is meant.
//!
//! DELEX without a condition deletes a key of any type. All are journalled as the DEL that they amount to.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{Deletion, Key};
use resp::error;
use value::StringRef;

use super::options::Comparison;

pub(super) fn getdel(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    if ctx.answer_string(&key)? {
        delete(ctx, &key);
    }
    Ok(())
}

pub(super) fn delifeq(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let wanted = ctx.args.at(2);
    let equal = ctx.space.string_to_write(&key)?.is_some_and(|value| value == StringRef::Bytes(wanted));
    if equal {
        delete(ctx, &key);
    }
    ctx.reply.integer(i64::from(equal));
    Ok(())
}

pub(super) fn delex(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(1), ctx.args);
    if !matches!(args.len(), 2 | 4) {
        return Err(error::common::wrong_arity(ctx.row.fullname).into());
    }
    let holds = match args.get(2) {
        None => ctx.space.find_to_write(&key).is_some(),
        Some(word) => match ctx.space.read_string(&key).map_err(|_| error::string::DELEX_TYPE)? {
            None => false,
            present => Comparison::parse(word, args.at(3)).ok_or(error::string::DELEX_CONDITION)?.holds(present)?,
        },
    };
    if holds {
        delete(ctx, &key);
    }
    ctx.reply.integer(i64::from(holds));
    Ok(())
}

fn delete(ctx: &mut Context<'_, '_>, key: &Key<'_>) {
    ctx.space.remove(key, Deletion::Sync);
    ctx.changed(key, class::GENERIC, "del", 1);
    let db = ctx.space.db;
    ctx.effects.rewrite(db, &[b"DEL", key.bytes]);
}
