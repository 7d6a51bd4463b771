//! HEXPIRE, HPEXPIRE, HEXPIREAT, HPEXPIREAT: when fields of a hash end; HPERSIST: that they do not.
//!
//! ```text
//!   -2  no such field, or no such key        1  done
//!    0  the condition does not hold          2  the time is past: the field is gone
//! ```
//!
//! Conditions are those of EXPIRE. In the journal stand the moment and the fields that got it, without the condition,
//! so that nobody has to judge anew.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{FieldTtl, UnixMillis};
use structures::number;

use super::fields::{self, Names, Times};
use crate::keys::expire::Conditions;
use crate::options::{Time, TimeUnit, expired_already};

pub(super) fn hexpire(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::Ex)
}

pub(super) fn hpexpire(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::Px)
}

pub(super) fn hexpireat(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::ExAt)
}

pub(super) fn hpexpireat(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::PxAt)
}

fn set(ctx: &mut Context<'_, '_>, unit: TimeUnit) -> Done {
    let reordered = fields::reordered(&ctx.args, 3, 1);
    let args = reordered.as_ref().map_or(ctx.args, |owned| owned.as_args());
    let place = fields::find(&args, 3)?;
    let conditions = Conditions::parse(args.from(3).iter().take(place - 3))?;
    let named = fields::named(&args, place, 1)?;
    let at = Time { unit, amount: ctx.args.at(2) }.from(0, ctx)?;
    let (key, moment, ends) = (ctx.key(1), ctx.space.moment(), expired_already(ctx, at));
    let ttl = if ends { FieldTtl::Past } else { FieldTtl::At(at) };
    let Some(mut hash) = ctx.space.edit_field_ttls(&key, ttl)? else {
        ctx.reply.array(named.len());
        named.iter().for_each(|_| ctx.reply.integer(-2));
        return Ok(());
    };
    let times = Times::of(&hash);
    let mut changed = Names::new();
    ctx.reply.array(named.len());
    for field in named {
        let answer = match hash.alive(moment).view(field).map(|view| view.expire.map(UnixMillis)) {
            None => -2,
            Some(present) if !conditions.hold(at, present) => 0,
            Some(_) => {
                changed.push(field);
                hash.apply(field);
                if ends { 2 } else { 1 }
            }
        };
        ctx.reply.integer(answer);
    }
    let left = hash.expiring();
    if changed.is_empty() {
        return Ok(());
    }
    if ends {
        times.tell(ctx, &key, left);
        fields::ended(ctx, &key, &changed);
        return Ok(());
    }
    ctx.space.timed(&key, at);
    ctx.changed(&key, class::HASH, "hexpire", changed.len() as u64);
    ctx.name_fields(&changed);
    let (at, count) = (number::int(at.0), number::int(changed.len() as i64));
    fields::journal(ctx, &[b"HPEXPIREAT", key.bytes, &at, b"FIELDS", &count], &changed);
    Ok(())
}

pub(super) fn hpersist(ctx: &mut Context<'_, '_>) -> Done {
    let named = fields::plain(&ctx.args)?;
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let Some(mut hash) = ctx.space.edit_field_ttls(&key, FieldTtl::None)? else {
        ctx.reply.array(named.len());
        named.iter().for_each(|_| ctx.reply.integer(-2));
        return Ok(());
    };
    let times = Times::of(&hash);
    // A replica would find such a field alive.
    let has_expired = named.iter().any(|field| hash.contains(field) && !hash.alive(moment).contains(field));
    let mut changed = Names::new();
    ctx.reply.array(named.len());
    for field in named {
        let answer = match hash.alive(moment).view(field).map(|view| view.expire) {
            None => -2,
            Some(None) => -1,
            Some(Some(_)) => {
                hash.apply(field);
                changed.push(field);
                1
            }
        };
        ctx.reply.integer(answer);
    }
    let left = hash.expiring();
    if !changed.is_empty() {
        times.tell(ctx, &key, left);
        ctx.changed(&key, class::HASH, "hpersist", changed.len() as u64);
        ctx.name_fields(&changed);
        if has_expired {
            fields::journal(ctx, &[b"HPERSIST", key.bytes, b"FIELDS", &number::int(changed.len() as i64)], &changed);
        }
    }
    Ok(())
}
