//! HGETEX: fields of a hash, and a new time for them, or none.
//!
//! It is a write only as far as the times change, and the journal holds what has changed: HPEXPIREAT, HPERSIST, or HDEL
//! where the time is past.

use command::context::{Context, Done};
use keyspace::FieldTtl;
use value::Hash;

use super::fields::{self, Names};
use super::{answer, answer_or_null};
use crate::element_ttl;
use crate::options::expired_already;
use crate::string::options::{Lifetime, Options, Verb};

pub(super) fn hgetex(ctx: &mut Context<'_, '_>) -> Done {
    let reordered = fields::reordered(&ctx.args, 2, 1);
    let args = reordered.as_ref().map_or(ctx.args, |owned| owned.as_args());
    let place = fields::find(&args, 2)?;
    let options = Options::parse_within(&args, 2..place, Verb::Hgetex)?;
    let named = fields::named(&args, place, 1)?;
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let there = ctx.space.read::<Hash>(&key)?.is_some();
    let until = match options.lifetime {
        Lifetime::Until(time, _) => Some(time.from(0, ctx)?),
        _ => None,
    };
    let ends = until.is_some_and(|at| expired_already(ctx, at));
    ctx.reply.array(named.len());
    if !there || options.lifetime == Lifetime::Unsaid {
        let hash = ctx.space.read_again::<Hash>(&key).filter(|_| there).map(|hash| hash.alive(moment));
        named.iter().for_each(|field| answer_or_null(ctx.reply, hash.and_then(|hash| hash.get(field))));
        return Ok(());
    }
    let ttl = if ends { FieldTtl::Past } else { until.map_or(FieldTtl::None, FieldTtl::At) };
    let Some(mut hash) = ctx.space.edit_field_ttls::<Hash>(&key, ttl)? else { return Ok(()) };
    let mut changed = Names::new();
    for field in named {
        let Some(view) = hash.alive(moment).view(field) else {
            ctx.reply.null();
            continue;
        };
        answer(ctx.reply, view.value);
        if until.is_some() || view.expire.is_some() {
            hash.apply(field);
            changed.push(field);
        }
    }
    let left = hash.expiring();
    if changed.is_empty() {
        return Ok(());
    }
    element_ttl::report::<Hash>(ctx, &key, &changed, ttl, left);
    element_ttl::propagate::<Hash>(ctx, &key, &changed, ttl);
    Ok(())
}
