//! The TTLs of hash fields and set members: the `HEXPIRE` and `SEXPIRE` families, apart from the order of their options.
//!
//! ```text
//!   -2  no such element, or no such key      0  the condition does not hold      2  the time is past: the element is removed
//!   -1  the element has no TTL               1  done
//! ```
//!
//! A replica applies a command as if no element had expired. So what is propagated names only the elements that changed, with an
//! absolute time and without a condition.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{FieldTtl, Key, UnixMillis};
use resp::args::Args;
use resp::error::Error;
use smallvec::SmallVec;
use structures::number;
use value::{ElementKind, Expiring};

use crate::keys::expire::Conditions;
use crate::options::expired_already;

/// Names of fields or members.
pub(crate) type Names<'a> = SmallVec<&'a [u8], 8>;

/// What a command replies if its `FIELDS n …` or `MEMBERS n …` is malformed.
pub(crate) struct ListErrors {
    pub keyword: Error,
    pub not_integer: Error,
    pub not_positive: Error,
    /// The number is not that of the remaining arguments.
    pub mismatch: Error,
}

/// The elements with which a command ends, each `width` words long. Their keyword is at index `at`.
pub(crate) fn listed<'a, T: Expiring>(
    args: &Args<'a>,
    at: usize,
    width: usize,
    errors: ListErrors,
) -> Result<Args<'a>, Error> {
    args.at(at).eq_ignore_ascii_case(T::KIND.keyword()).ok_or(errors.keyword)?;
    let count = number::parse_i64(args.at(at + 1)).ok_or(errors.not_integer)?;
    let count = usize::try_from(count).ok().filter(|count| *count > 0).ok_or(errors.not_positive)?;
    Some(args.from(at + 2)).filter(|named| count.checked_mul(width) == Some(named.len())).ok_or(errors.mismatch)
}

/// Gives the named elements an expiry time.
pub(crate) fn expire<T: Expiring>(
    ctx: &mut Context<'_, '_>,
    named: Args<'_>,
    at: UnixMillis,
    conditions: Conditions,
) -> Done {
    let ttl = if expired_already(ctx, at) { FieldTtl::Past } else { FieldTtl::At(at) };
    change::<T>(ctx, named, ttl, |present| match ttl {
        _ if !conditions.hold(at, present.map(UnixMillis)) => 0,
        FieldTtl::Past => 2,
        _ => 1,
    })
}

/// Removes the TTL of the named elements.
pub(crate) fn persist<T: Expiring>(ctx: &mut Context<'_, '_>, named: Args<'_>) -> Done {
    change::<T>(ctx, named, FieldTtl::None, |present| if present.is_some() { 1 } else { -1 })
}

/// `reply` maps the expiry time of an element to its reply. If that is positive, the element gets `ttl`.
fn change<T: Expiring>(
    ctx: &mut Context<'_, '_>,
    named: Args<'_>,
    ttl: FieldTtl,
    reply: impl Fn(Option<i64>) -> i64,
) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let value = ctx.space.edit_field_ttls::<T>(&key, ttl)?;
    ctx.reply.array(named.len());
    let Some(mut value) = value else {
        named.iter().for_each(|_| ctx.reply.integer(-2));
        return Ok(());
    };
    let is_verbatim = matches!(ttl, FieldTtl::None) && !named.iter().any(|name| value.is_due(moment, name));
    let mut changed = Names::new();
    for name in named {
        let code = value.expire_at(moment, name).map_or(-2, &reply);
        if code > 0 {
            value.apply(name);
            changed.push(name);
        }
        ctx.reply.integer(code);
    }
    let left = value.expiring();
    if !changed.is_empty() {
        report::<T>(ctx, &key, &changed, ttl, left);
        if !is_verbatim {
            propagate::<T>(ctx, &key, &changed, ttl);
        }
    }
    Ok(())
}

/// These elements have got `ttl`, and `left` elements have a TTL now: updates the index of the expiry cycle, and raises the event.
pub(crate) fn report<T: Expiring>(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    names: &[&[u8]],
    ttl: FieldTtl,
    left: usize,
) {
    match ttl {
        FieldTtl::At(at) => {
            ctx.space.timed(key, T::KIND, at);
            changed::<T>(ctx, key, names, T::KIND.choose("hexpire", "sexpire"), left);
        }
        FieldTtl::None => changed::<T>(ctx, key, names, T::KIND.choose("hpersist", "spersist"), left),
        // Valkey counts such a field as expired, and Redis such a member as removed.
        FieldTtl::Past if T::KIND == ElementKind::Field => expired::<T>(ctx, key, names, left),
        FieldTtl::Past => {
            changed::<T>(ctx, key, names, "srem", left);
            ctx.delete_if_empty::<T>(key);
        }
    }
}

/// Like [`report`], for elements that were removed because they had expired.
pub(crate) fn expired<T: Expiring>(ctx: &mut Context<'_, '_>, key: &Key<'_>, names: &[&[u8]], left: usize) {
    ctx.space.stats.expired_fields += names.len() as u64;
    changed::<T>(ctx, key, names, T::KIND.choose("hexpired", "sexpired"), left);
    ctx.delete_if_empty::<T>(key);
}

/// Like [`report`], for any event.
pub(crate) fn changed<T: Expiring>(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    names: &[&[u8]],
    event: &'static str,
    left: usize,
) {
    if left == 0 {
        ctx.space.untimed(key);
    }
    let class = T::KIND.choose(class::HASH, class::SET);
    ctx.changed(key, class, event, names.len() as u64);
    ctx.name_elements(class, names);
}

/// Propagates that these elements have got `ttl`, in place of the command.
pub(crate) fn propagate<T: Expiring>(ctx: &mut Context<'_, '_>, key: &Key<'_>, names: &[&[u8]], ttl: FieldTtl) {
    let (kind, count) = (T::KIND, number::int(names.len() as i64));
    match ttl {
        FieldTtl::At(at) => {
            journal(ctx, &[kind.expire_command(), key.bytes, &number::int(at.0), kind.keyword(), &count], names);
        }
        FieldTtl::None => journal(ctx, &[kind.persist_command(), key.bytes, kind.keyword(), &count], names),
        FieldTtl::Past => journal(ctx, &[kind.remove_command(), key.bytes], names),
    }
}

/// Propagates a command on these elements, in place of the received one.
pub(crate) fn journal(ctx: &mut Context<'_, '_>, head: &[&[u8]], names: &[impl AsRef<[u8]>]) {
    let words: SmallVec<&[u8], 16> = head.iter().copied().chain(names.iter().map(AsRef::as_ref)).collect();
    ctx.effects.rewrite(ctx.space.db, &words);
}

/// Replies with the times from `base` to the expiry of the named elements, in units of `millis` milliseconds. Those of fields are
/// rounded to the nearest, as in Valkey, and those of members up, as in Redis.
pub(crate) fn times<T: Expiring>(ctx: &mut Context<'_, '_>, named: Args<'_>, base: i64, millis: i64) -> Done {
    let (key, moment, rounding) = (ctx.key(1), ctx.space.moment(), T::KIND.choose(millis / 2, millis - 1));
    let value = ctx.space.read::<T>(&key)?;
    ctx.reply.array(named.len());
    for name in named {
        ctx.reply.integer(match value.and_then(|value| value.expire_at(moment, name)) {
            None => -2,
            Some(None) => -1,
            Some(Some(at)) => at.saturating_sub(base).max(0).saturating_add(rounding) / millis,
        });
    }
    Ok(())
}
