//! SEXPIRE, SPEXPIRE, SEXPIREAT, SPEXPIREAT, SPERSIST: set or remove the TTL of members. STTL, SPTTL, SEXPIRETIME, SPEXPIRETIME: read it.

use command::context::{Context, Done};
use keyspace::UnixMillis;
use resp::args::Args;
use resp::error::{self, Error};
use value::Set;

use super::members;
use crate::element_ttl::{self, ListErrors};
use crate::keys::expire::Conditions;
use crate::options::{Time, TimeUnit, is};

pub(super) fn sexpire(ctx: &mut Context<'_, '_>) -> Done {
    expire(ctx, TimeUnit::Ex)
}

pub(super) fn spexpire(ctx: &mut Context<'_, '_>) -> Done {
    expire(ctx, TimeUnit::Px)
}

pub(super) fn sexpireat(ctx: &mut Context<'_, '_>) -> Done {
    expire(ctx, TimeUnit::ExAt)
}

pub(super) fn spexpireat(ctx: &mut Context<'_, '_>) -> Done {
    expire(ctx, TimeUnit::PxAt)
}

pub(super) fn spersist(ctx: &mut Context<'_, '_>) -> Done {
    let named = listed(ctx)?;
    element_ttl::persist::<Set>(ctx, named)
}

pub(super) fn sttl(ctx: &mut Context<'_, '_>) -> Done {
    times(ctx, ctx.now().0, 1000)
}

pub(super) fn spttl(ctx: &mut Context<'_, '_>) -> Done {
    times(ctx, ctx.now().0, 1)
}

pub(super) fn sexpiretime(ctx: &mut Context<'_, '_>) -> Done {
    times(ctx, 0, 1000)
}

pub(super) fn spexpiretime(ctx: &mut Context<'_, '_>) -> Done {
    times(ctx, 0, 1)
}

fn times(ctx: &mut Context<'_, '_>, base: i64, millis: i64) -> Done {
    let named = listed(ctx)?;
    element_ttl::times::<Set>(ctx, named, base, millis)
}

/// The members of a command that has no options.
fn listed<'a>(ctx: &mut Context<'a, '_>) -> Result<Args<'a>, Error> {
    const ERRORS: ListErrors = ListErrors {
        keyword: error::set::STTL_KEYWORD,
        not_integer: error::set::STTL_COUNT,
        not_positive: error::set::STTL_COUNT,
        mismatch: error::set::STTL_MISMATCH,
    };
    element_ttl::listed::<Set>(&ctx.args, 2, 1, ERRORS).map_err(|error| wrong_type_or(ctx, error))
}

fn expire(ctx: &mut Context<'_, '_>, unit: TimeUnit) -> Done {
    let (named, at, conditions) = parse(ctx, unit).map_err(|error| wrong_type_or(ctx, error))?;
    element_ttl::expire::<Set>(ctx, named, at, conditions)
}

fn parse<'a>(ctx: &Context<'a, '_>, unit: TimeUnit) -> Result<(Args<'a>, UnixMillis, Conditions), Error> {
    let at = members::expiry_time(ctx, Time { unit, amount: ctx.args.at(2) })?;
    let count = |rest: Args<'_>| {
        (rest.len() >= 2).ok_or(error::set::SEXPIRE_CUT_OFF)?;
        members::count(rest.at(0)).ok_or(error::set::SEXPIRE_COUNT)
    };
    let (mut condition, mut is_ambiguous) = (None, false);
    let named = members::among_options(ctx.args.from(3), count, |rest| {
        let Some(name) = ["NX", "XX", "GT", "LT"].into_iter().find(|name| is(rest.at(0), name)) else { return Ok(0) };
        is_ambiguous |= condition.replace(name).is_some_and(|former| former != name);
        Ok(1)
    })?;
    (!is_ambiguous).ok_or(error::set::SEXPIRE_CONDITIONS)?;
    Ok((named, at, Conditions::parse(condition.map(str::as_bytes).into_iter())?))
}

/// Redis checks the type of the key before the arguments.
fn wrong_type_or(ctx: &mut Context<'_, '_>, error: Error) -> Error {
    let key = ctx.key(1);
    ctx.space.peek(&key).and_then(|view| view.collection::<Set>().err()).unwrap_or(error)
}
