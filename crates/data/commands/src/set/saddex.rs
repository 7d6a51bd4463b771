//! SADDEX: members into a set, with their TTL. The reply is whether anything has changed.
//!
//! All members are written or none: MNX wants none of them to exist, and MXX all. Without a time they have no TTL afterwards, unless
//! KEEPTTL is given. A time that is past removes them. It is propagated as SADD or SREM if that has the same effect.

use command::context::{Context, Done};
use keyspace::{FieldTtl, Key, UnixMillis};
use resp::args::Args;
use resp::error::{self, Error};
use structures::number;
use value::{Expiring, Set};

use super::{expired, members};
use crate::element_ttl::{self, Names, journal};
use crate::options::{Time, TimeUnit, expired_already, is};

#[derive(Default)]
struct Options {
    /// Whether all members must exist, or none may.
    exist: Option<bool>,
    at: Option<UnixMillis>,
    keeps_ttl: bool,
}

fn parse<'a>(ctx: &Context<'a, '_>) -> Result<(Args<'a>, Options), Error> {
    let count = |rest: Args<'_>| {
        let count = rest.get(0).ok_or_else(|| error::common::wrong_arity(ctx.row.fullname))?;
        members::count(count).ok_or(error::set::SADDEX_COUNT)
    };
    let mut options = Options::default();
    let named = members::among_options(ctx.args.from(2), count, |rest| {
        let (word, unit) = (rest.at(0), TimeUnit::read(rest.at(0)));
        if is(word, "MNX") || is(word, "MXX") {
            return options.exist.replace(is(word, "MXX")).map_or(Ok(1), |_| Err(error::set::SADDEX_CONDITIONS));
        }
        if unit.is_none() && !is(word, "KEEPTTL") {
            return Ok(0);
        }
        (options.at.is_none() && !options.keeps_ttl).ok_or(error::set::SADDEX_TIMES)?;
        let Some(unit) = unit else {
            options.keeps_ttl = true;
            return Ok(1);
        };
        let amount = rest.get(1).ok_or(error::set::SADDEX_NO_TIME)?;
        options.at = Some(members::expiry_time(ctx, Time { unit, amount })?);
        Ok(2)
    })?;
    Ok((named, options))
}

pub(super) fn saddex(ctx: &mut Context<'_, '_>) -> Done {
    let (key, (named, options)) = (ctx.key(1), parse(ctx)?);
    expired::remove(ctx, &key, named)?;
    let set = ctx.space.peek(&key).and_then(|view| view.collection::<Set>().ok());
    let exists = |member| set.is_some_and(|set| set.contains(member));
    let has_changed = match options.at {
        _ if options.exist.is_some_and(|wanted| named.iter().any(|member| exists(member) != wanted)) => false,
        Some(at) if expired_already(ctx, at) => remove(ctx, &key, named)?,
        _ => write(ctx, &key, &named.iter().collect::<Names<'_>>(), &options)?,
    };
    ctx.reply.integer(has_changed.into());
    Ok(())
}

fn remove(ctx: &mut Context<'_, '_>, key: &Key<'_>, named: Args<'_>) -> Result<bool, Error> {
    let Some(set) = ctx.space.edit::<Set>(key)? else { return Ok(false) };
    let gone: Names<'_> = named.iter().filter(|member| set.remove(member)).collect();
    let left = set.expiring();
    if !gone.is_empty() {
        element_ttl::report::<Set>(ctx, key, &gone, FieldTtl::Past, left);
        element_ttl::propagate::<Set>(ctx, key, &gone, FieldTtl::Past);
    }
    Ok(!gone.is_empty())
}

fn write(ctx: &mut Context<'_, '_>, key: &Key<'_>, named: &[&[u8]], options: &Options) -> Result<bool, Error> {
    let (limits, expire) = (&ctx.env.limits, options.at.map(|at| at.0));
    let set = ctx.space.edit_or_create::<Set>(key)?;
    set.prepare(named[0], named.len(), limits);
    let (mut has_new_member, mut has_new_ttl) = (false, false);
    for member in named {
        has_new_member |= set.add(member, limits);
        if !options.keeps_ttl && set.expire_at(i64::MIN, member) != Some(expire) {
            has_new_ttl |= set.set_expire(member, expire);
        }
    }
    let left = set.expiring();
    if !has_new_member && !has_new_ttl {
        return Ok(false);
    }
    element_ttl::changed::<Set>(ctx, key, named, "sadd", left);
    match options.at {
        Some(at) => {
            element_ttl::report::<Set>(ctx, key, named, FieldTtl::At(at), left);
            members::propagate_with_time(ctx, key, named, at);
        }
        None if has_new_ttl => {
            journal(ctx, &[b"SADDEX", key.bytes, b"MEMBERS", &number::int(named.len() as i64)], named)
        }
        None => journal(ctx, &[b"SADD", key.bytes], named),
    }
    Ok(true)
}
