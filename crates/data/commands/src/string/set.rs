//! `SET`, and its older variants `SETNX`, `SETEX`, `PSETEX` and `GETSET`.
//!
//! `SET` overwrites a value of any type, and clears the TTL unless `KEEPTTL` is given. Three details are easy to miss:
//!
//! - An expiry time in the past (`EXAT`, `PXAT`) deletes the key instead of storing the value.
//! - The `GET` option returns the old value, which must be a string. It does so even if `NX` prevents the write.
//! - Expiry times are propagated as absolute times: `SET k v EX 10` becomes `SET k v PXAT <ms>`, without any other
//!   option. A comparison such as `IFEQ` is always dropped, because it is already decided, and older servers do not
//!   support it. `GET` is dropped too. But a command with `PXAT` and no comparison is propagated unchanged.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{Expiry, Key};
use resp::error::Error;
use smallvec::SmallVec;
use structures::number;

use super::options::{Condition, Lifetime, Options, Verb};
use crate::options::{Time, TimeUnit, expired_already};

pub(super) fn set(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(&ctx.args, 3, Verb::Set)?;
    let value = ctx.args.at(2);
    let done = store(ctx, value, &options)?;
    if !options.get {
        if done { ctx.reply.ok() } else { ctx.reply.null() }
    }
    Ok(())
}

pub(super) fn setnx(ctx: &mut Context<'_, '_>) -> Done {
    let value = ctx.args.at(2);
    let done = store(ctx, value, &Options { condition: Condition::Absent, ..Options::NONE })?;
    ctx.reply.integer(i64::from(done));
    Ok(())
}

pub(super) fn setex(ctx: &mut Context<'_, '_>) -> Done {
    set_for(ctx, TimeUnit::Ex)
}

pub(super) fn psetex(ctx: &mut Context<'_, '_>) -> Done {
    set_for(ctx, TimeUnit::Px)
}

fn set_for(ctx: &mut Context<'_, '_>, unit: TimeUnit) -> Done {
    let lifetime = Lifetime::Until(Time { unit, amount: ctx.args.at(2) }, 2);
    let value = ctx.args.at(3);
    store(ctx, value, &Options { lifetime, ..Options::NONE })?;
    ctx.reply.ok();
    Ok(())
}

pub(super) fn getset(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let value = ctx.args.at(2);
    ctx.answer_string(&key)?;
    ctx.store_string(&key, value, Expiry::None);
    ctx.changed(&key, class::STRING, "set", 1);
    let db = ctx.space.db;
    ctx.effects.rewrite(db, &[b"SET", key.bytes, value]);
    Ok(())
}

/// Stores `value` if the condition in `options` holds, and returns false otherwise. With `GET`, also replies with the
/// old value.
#[inline(always)]
fn store(ctx: &mut Context<'_, '_>, value: &[u8], options: &Options<'_>) -> Result<bool, Error> {
    let key = ctx.key(1);
    let expire = options.expire_at(ctx)?;
    if options.get {
        ctx.answer_string(&key)?;
    }
    if !holds(ctx, &key, options.condition)? {
        return Ok(false);
    }
    if let Some(at) = expire
        && expired_already(ctx, at)
    {
        ctx.expire(&key);
        return Ok(true);
    }
    let expiry = match (expire, options.lifetime) {
        (Some(at), _) => Expiry::At(at),
        (None, Lifetime::Keep) => Expiry::Keep,
        (None, _) => Expiry::None,
    };
    ctx.store_string(&key, value, expiry);
    ctx.changed(&key, class::STRING, "set", 1);
    if expire.is_some() {
        ctx.notify(&key, class::GENERIC, "expire");
    }
    if ctx.effects.is_logged() {
        propagate(ctx, value, options, expire.map(|at| at.0));
    }
    Ok(true)
}

#[inline(always)]
fn holds(ctx: &mut Context<'_, '_>, key: &Key<'_>, condition: Condition<'_>) -> Result<bool, Error> {
    Ok(match condition {
        Condition::Always => true,
        Condition::Absent => ctx.space.find_to_write(key).is_none(),
        Condition::Present => ctx.space.find_to_write(key).is_some(),
        Condition::Compared(comparison) => comparison.holds(ctx.space.string_to_write(key)?)?,
    })
}

#[inline(always)]
fn propagate(ctx: &mut Context<'_, '_>, value: &[u8], options: &Options<'_>, expire: Option<i64>) {
    let (db, key) = (ctx.space.db, ctx.args.at(1));
    let compares = matches!(options.condition, Condition::Compared(_));
    if let Some(at) = expire {
        if matches!(options.lifetime, Lifetime::Until(time, _) if time.unit == TimeUnit::PxAt) && !compares {
            return;
        }
        // A plain `SET key value EX 10` (five arguments) keeps the letter case of its name.
        let name = if ctx.row.name() == "set" && ctx.args.len() == 5 { ctx.logged_name() } else { b"SET" };
        ctx.effects.rewrite(db, &[name, key, value, b"PXAT", &number::int(at)]);
    } else if options.get || compares {
        let mut words: SmallVec<&[u8], 8> = SmallVec::inline([ctx.logged_name(), key, value]);
        match options.condition {
            Condition::Always | Condition::Compared(_) => {}
            Condition::Absent => words.push(b"NX"),
            Condition::Present => words.push(b"XX"),
        }
        if options.lifetime == Lifetime::Keep {
            words.push(b"KEEPTTL");
        }
        ctx.effects.rewrite(db, &words);
    }
}
