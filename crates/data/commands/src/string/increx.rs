//! INCREX: a number counted within bounds, and the end of its window, in one step.
//!
//! ```text
//!   INCREX key [NX|XX] [BYINT n|BYFLOAT x] [LBOUND n] [UBOUND n] [SATURATE] [EX|PX|EXAT|PXAT time [ENX]|PERSIST]
//!                                                                                    └ only if the key has no expiry
//!   answers the value and the increment. If NX, XX or a bound is not met, nothing changes and the increment is 0
//! ```
//!
//! The bounds are those of the type where none are given. SATURATE stops at the bound instead. What is journalled is the
//! result, as SET: servers without this command understand it.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{Expiry, Key, UnixMillis};
use resp::error::{self, Error};
use structures::extended::Extended;
use structures::number;

use crate::options::{Time, TimeUnit, expired_already, is};

/// What is added.
#[derive(Clone, Copy)]
enum Step {
    Integer(i64),
    Float(Extended),
}

impl Step {
    fn integer(arg: &[u8]) -> Result<Self, Error> {
        number::parse_i64(arg).map(Step::Integer).ok_or_else(|| error::string::not_integer("Increment"))
    }

    fn float(arg: &[u8]) -> Result<Self, Error> {
        let by = Extended::parse(arg).ok_or_else(|| error::string::not_float("Increment"))?;
        if by.is_finite() { Ok(Step::Float(by)) } else { Err(error::string::INCREX_BY_INFINITY) }
    }
}

#[derive(Default)]
struct Options<'a> {
    step: Option<Step>,
    lower: Option<&'a [u8]>,
    upper: Option<&'a [u8]>,
    saturate: bool,
    time: Option<Time<'a>>,
    persist: bool,
    /// ENX: an expiry that is there stays.
    only_new: bool,
    /// XX or NX: whether the key must exist, or must be missing.
    must_exist: Option<bool>,
}

impl<'a> Options<'a> {
    fn parse(ctx: &Context<'a, '_>) -> Result<Self, Error> {
        let args = ctx.args;
        let mut options = Options::default();
        let mut at = 2;
        while let Some(word) = args.get(at) {
            let wants_time = options.time.is_none() && !options.persist;
            if is(word, "SATURATE") && !options.saturate {
                options.saturate = true;
            } else if is(word, "ENX") && !options.only_new && !options.persist {
                options.only_new = true;
            } else if is(word, "PERSIST") && wants_time && !options.only_new {
                options.persist = true;
            } else if (is(word, "NX") || is(word, "XX")) && options.must_exist.is_none() {
                options.must_exist = Some(is(word, "XX"));
            } else {
                at += 1;
                let arg = args.get(at).ok_or(error::common::SYNTAX)?;
                match TimeUnit::read(word) {
                    Some(unit) if wants_time => options.time = Some(Time { unit, amount: arg }),
                    None if is(word, "BYINT") && options.step.is_none() => options.step = Some(Step::integer(arg)?),
                    None if is(word, "BYFLOAT") && options.step.is_none() => options.step = Some(Step::float(arg)?),
                    None if is(word, "LBOUND") && options.lower.is_none() => options.lower = Some(arg),
                    None if is(word, "UBOUND") && options.upper.is_none() => options.upper = Some(arg),
                    _ => return Err(error::common::SYNTAX),
                }
            }
            at += 1;
        }
        Ok(options)
    }

    /// Whether NX or XX forbids a change.
    fn declines(&self, exists: bool) -> bool {
        self.must_exist == Some(!exists)
    }

    /// When the key is to expire, if that was said.
    fn expire(&self, ctx: &Context<'_, '_>) -> Result<Option<UnixMillis>, Error> {
        if self.only_new && self.time.is_none() {
            return Err(error::string::INCREX_ENX);
        }
        self.time.map(|time| time.at(ctx)).transpose()
    }

    /// Both bounds, read by `parse`.
    fn bounds<T>(
        &self,
        parse: impl Fn(&[u8]) -> Option<T>,
        wrong: fn(&str) -> Error,
    ) -> Result<(Option<T>, Option<T>), Error> {
        let read = |name, arg: Option<&[u8]>| arg.map(|arg| parse(arg).ok_or_else(|| wrong(name))).transpose();
        Ok((read("LBOUND", self.lower)?, read("UBOUND", self.upper)?))
    }
}

pub(super) fn increx(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx)?;
    match options.step {
        Some(Step::Float(by)) => by_float(ctx, &options, by),
        Some(Step::Integer(by)) => by_integer(ctx, &options, by),
        None => by_integer(ctx, &options, 1),
    }
}

fn by_integer(ctx: &mut Context<'_, '_>, options: &Options<'_>, by: i64) -> Done {
    let (lower, upper) = options.bounds(number::parse_i64, error::string::not_integer)?;
    let (lower, upper) = (lower.unwrap_or(i64::MIN), upper.unwrap_or(i64::MAX));
    if lower > upper {
        return Err(error::string::INCREX_BOUNDS.into());
    }
    let (key, expire) = (ctx.key(1), options.expire(ctx)?);
    let stored = ctx.space.string_to_write(&key)?.map(|value| value.int().ok_or(error::common::NOT_INTEGER));
    let (declines, former) = (options.declines(stored.is_some()), stored.transpose()?.unwrap_or(0));
    let wide = i128::from(former) + i128::from(by);
    let new = wide.clamp(lower.into(), upper.into()) as i64;
    let counts = (i128::from(new) == wide || options.saturate) && !declines;
    let new = if counts { new } else { former };
    let added = new.checked_sub(former).ok_or(error::string::INCREX_OVERFLOW)?;
    if counts {
        store(ctx, &key, options, expire, "incrby", &number::int(new));
    }
    ctx.reply.array(2);
    ctx.reply.integer(new);
    ctx.reply.integer(added);
    Ok(())
}

fn by_float(ctx: &mut Context<'_, '_>, options: &Options<'_>, by: Extended) -> Done {
    let (lower, upper) = options.bounds(Extended::parse, error::string::not_float)?;
    let (lower, upper) = (lower.unwrap_or(Extended::MAX.negated()), upper.unwrap_or(Extended::MAX));
    if lower.exceeds(upper) {
        return Err(error::string::INCREX_BOUNDS.into());
    }
    let (key, expire) = (ctx.key(1), options.expire(ctx)?);
    let stored =
        ctx.space.string_to_write(&key)?.map(|it| it.with_bytes(Extended::parse).ok_or(error::common::NOT_FLOAT));
    let (declines, former) = (options.declines(stored.is_some()), stored.transpose()?.unwrap_or(Extended::from(0.0)));
    let sum = former.plus(by).filter(|_| former.is_finite()).ok_or(error::string::INCREX_OF_INFINITY)?;
    let bound = if sum.exceeds(upper) { Some(upper) } else { lower.exceeds(sum).then_some(lower) };
    let counts = (bound.is_none() && sum.is_finite() || options.saturate) && !declines;
    let new = if counts { bound.unwrap_or(sum) } else { former };
    let added = new.plus(former.negated()).filter(Extended::is_finite).ok_or(error::string::INCREX_ADDS_INFINITY)?;
    let text = new.to_text();
    if counts {
        store(ctx, &key, options, expire, "incrbyfloat", &text);
    }
    ctx.reply.array(2);
    ctx.reply.double_text(&text);
    ctx.reply.double_text(&added.to_text());
    Ok(())
}

/// Stores the number with the expiry that is due; a time that is past deletes the key instead.
fn store(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    options: &Options<'_>,
    expire: Option<UnixMillis>,
    event: &'static str,
    text: &[u8],
) {
    let db = ctx.space.db;
    let has_expiry = ctx.space.expire_of(key).is_some();
    let expire = expire.filter(|_| !(options.only_new && has_expiry));
    if expire.is_some_and(|at| expired_already(ctx, at)) {
        if ctx.delete(key) {
            ctx.effects.rewrite(db, &[b"DEL", key.bytes]);
        }
        return;
    }
    ctx.space.set_string(key, text, Expiry::Keep);
    ctx.changed(key, class::STRING, event, 1);
    match expire {
        Some(at) => {
            ctx.space.set_expire(key, Some(at));
            ctx.notify(key, class::GENERIC, "expire");
            ctx.effects.rewrite(db, &[b"SET", key.bytes, text, b"PXAT", &number::int(at.0)]);
        }
        None if options.persist && has_expiry => {
            ctx.space.set_expire(key, None);
            ctx.notify(key, class::GENERIC, "persist");
            ctx.effects.rewrite(db, &[b"SET", key.bytes, text]);
        }
        None => ctx.effects.rewrite(db, &[b"SET", key.bytes, text, b"KEEPTTL"]),
    }
}
