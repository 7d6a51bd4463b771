//! PFDEBUG, PFSELFTEST: the inside of a HyperLogLog, and whether this server counts well.

use command::context::{Context, Done};
use keyspace::{Expiry, Key};
use resp::error::{self, Error};
use structures::hyperloglog;
use value::RawString;

use super::{checked, corrupted};
use crate::options::is;

/// Elements of the self-test, which sees both encodings side by side: few, because nobody else is served meanwhile.
const TESTED: u64 = 1000;

pub(super) fn pfdebug(ctx: &mut Context<'_, '_>) -> Done {
    let (what, args) = (ctx.args.at(1), ctx.args);
    if is(what, "SIMD") {
        if !is(args.at(2), "ON") && !is(args.at(2), "OFF") {
            return Err(error::hyperloglog::ON_OR_OFF.into());
        }
        ctx.reply.status("disabled");
        return Ok(());
    }
    let key = ctx.key(2);
    let string = ctx.space.string_to_write(&key)?.ok_or(error::hyperloglog::NO_KEY)?;
    let bytes = checked(string)?.to_vec();
    let is_dense = hyperloglog::is_dense(&bytes);
    if is(what, "GETREG") {
        let registers = hyperloglog::registers(&bytes).map_err(corrupted)?;
        make_dense(ctx, &key, bytes)?;
        ctx.reply.array(registers.len());
        registers.iter().for_each(|value| ctx.reply.integer(i64::from(*value)));
    } else if is(what, "DECODE") {
        if is_dense {
            return Err(error::hyperloglog::NOT_SPARSE.into());
        }
        ctx.reply.bulk(hyperloglog::decode(&bytes).as_bytes());
    } else if is(what, "ENCODING") {
        ctx.reply.status(if is_dense { "dense" } else { "sparse" });
    } else if is(what, "TODENSE") {
        make_dense(ctx, &key, bytes)?;
        ctx.reply.integer(i64::from(!is_dense));
    } else {
        return Err(error::hyperloglog::unknown_pfdebug(what).into());
    }
    Ok(())
}

fn make_dense(ctx: &mut Context<'_, '_>, key: &Key<'_>, mut bytes: Vec<u8>) -> Result<(), Error> {
    if !hyperloglog::is_dense(&bytes) {
        hyperloglog::make_dense(&mut bytes).map_err(corrupted)?;
        ctx.space.set_raw(key, RawString::from_bytes(&bytes), Expiry::Keep);
        ctx.effects.dirty += 1;
    }
    Ok(())
}

pub(super) fn pfselftest(ctx: &mut Context<'_, '_>) -> Done {
    match hyperloglog::self_test(TESTED, ctx.random.draw()) {
        None => ctx.reply.ok(),
        Some((count, off)) => return Err(error::hyperloglog::test_error(count, off).into()),
    }
    Ok(())
}
