//! HSETEX: fields set to values together with the time at which they end.
//!
//! All fields are written or none: NX and XX ask whether there is the key, FNX and FXX whether there are the fields.
//! Without a time the fields have none afterwards, unless KEEPTTL says that each keeps its own. A time that is past
//! deletes the fields. The journal gets the moment, and no conditions.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{Key, UnixMillis};
use resp::args::Args;
use structures::number;
use value::{Hash, Met};

use super::fields::{self, Names, Times};
use crate::options::expired_already;
use crate::string::options::{Condition, Lifetime, Options, Verb};

pub(super) fn hsetex(ctx: &mut Context<'_, '_>) -> Done {
    let reordered = fields::reordered(&ctx.args, 2, 2);
    let args = reordered.as_ref().map_or(ctx.args, |owned| owned.as_args());
    let place = fields::find(&args, 2)?;
    let options = Options::parse_within(&args, 2..place, Verb::Hsetex)?;
    let pairs = fields::named(&args, place, 2)?;
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let holds = |condition: Condition<'_>, there: bool| match condition {
        Condition::Present => there,
        Condition::Absent => !there,
        _ => true,
    };
    let there = ctx.space.edit::<Hash>(&key)?.is_some();
    if !holds(options.condition, there) {
        ctx.reply.integer(0);
        return Ok(());
    }
    let until = match options.lifetime {
        Lifetime::Until(time, _) => Some(time.from(0, ctx)?),
        _ => None,
    };
    let hash = ctx.space.read_again::<Hash>(&key).filter(|_| there).map(|hash| hash.alive(moment));
    let mut names = pairs.iter().step_by(2);
    if !names.all(|name| holds(options.fields, hash.is_some_and(|hash| hash.contains(name)))) {
        ctx.reply.integer(0);
        return Ok(());
    }
    match until {
        Some(at) if expired_already(ctx, at) => end(ctx, &key, pairs)?,
        _ => write(ctx, &key, pairs, &options, until)?,
    }
    ctx.reply.integer(1);
    Ok(())
}

/// The fields have been given a time that is past: they were there, and are gone.
fn end(ctx: &mut Context<'_, '_>, key: &Key<'_>, pairs: Args<'_>) -> Done {
    let mut gone = Names::new();
    if let Some(hash) = ctx.space.edit::<Hash>(key)? {
        let times = Times::of(hash);
        gone.extend(pairs.iter().step_by(2).filter(|name| hash.remove(name)));
        let left = hash.expiring();
        times.tell(ctx, key, left);
    } else {
        ctx.notify(key, class::NEW, "new");
    }
    ctx.space.stats.expired_fields += pairs.len() as u64 / 2;
    if !gone.is_empty() {
        ctx.space.touch(key);
        ctx.effects.dirty += gone.len() as u64;
        fields::journal(ctx, &[b"HDEL", key.bytes], &gone);
    }
    for event in ["hset", "hexpire", "hexpired"] {
        ctx.notify(key, class::HASH, event);
        ctx.name_fields(pairs.iter().step_by(2));
    }
    if !ctx.delete_if_empty::<Hash>(key) && !ctx.space.exists(key) {
        ctx.notify(key, class::GENERIC, "del");
    }
    Ok(())
}

fn write(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    pairs: Args<'_>,
    options: &Options<'_>,
    until: Option<UnixMillis>,
) -> Done {
    let (moment, limits) = (ctx.space.moment(), &ctx.env.limits);
    let keeps = options.lifetime == Lifetime::Keep;
    let hash = ctx.space.edit_or_create::<Hash>(key)?;
    hash.prepare(pairs, limits);
    let mut times = Times::of(hash);
    let mut due = Names::new();
    let mut words = pairs.iter();
    while let (Some(field), Some(value)) = (words.next(), words.next()) {
        let met = match until {
            Some(at) => hash.set_expiring_at(moment, field, value, at.0, limits),
            None if keeps => hash.update_at(moment, field, value, limits),
            None => hash.set_at(moment, field, value, limits),
        };
        if met == Met::Due && keeps {
            due.push(field);
        }
        times.count(field, met);
    }
    let left = hash.expiring();
    times.tell(ctx, key, left);
    ctx.changed(key, class::HASH, "hset", pairs.len() as u64 / 2);
    ctx.name_fields(pairs.iter().step_by(2));
    if let Some(at) = until {
        ctx.space.timed(key, value::ElementKind::Field, at);
        ctx.notify(key, class::HASH, "hexpire");
        ctx.name_fields(pairs.iter().step_by(2));
    }
    if !due.is_empty() {
        // Whoever reads this cannot know that these had no time left to keep.
        fields::journal(ctx, &[b"HDEL", key.bytes], &due);
    }
    let words: Names<'_> = pairs.iter().collect();
    let count = number::int(pairs.len() as i64 / 2);
    match until {
        Some(at) => {
            let at = number::int(at.0);
            fields::journal(ctx, &[b"HSETEX", key.bytes, b"PXAT", &at, b"FIELDS", &count], &words);
        }
        None if keeps => fields::journal(ctx, &[b"HSETEX", key.bytes, b"KEEPTTL", b"FIELDS", &count], &words),
        None => fields::journal(ctx, &[b"HSETEX", key.bytes, b"FIELDS", &count], &words),
    }
    // That HDEL may have deleted the key on a replica, together with its TTL.
    if !due.is_empty()
        && let Some(at) = ctx.space.peek(key).and_then(|view| view.expire())
    {
        fields::journal(ctx, &[b"PEXPIREAT", key.bytes], &[number::int(at.0).as_bytes()]);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use keyspace::OnExpired;

    use crate::testing::Keyspace;

    #[test]
    fn a_replica_keeps_the_ttl_of_a_key_whose_only_field_had_expired() {
        let [mut primary, mut replica] = [(); 2].map(|()| Keyspace::new());
        (replica.on_expired, replica.env.obey) = (OnExpired::Obey, true);
        for line in ["HSETEX h PX 150 FIELDS 1 f v", "PEXPIREAT h 4102444800000", "HSETEX h KEEPTTL FIELDS 1 f w"] {
            primary.run(line);
            primary.effects().iter().for_each(|effect| drop(replica.run(effect)));
            primary.now += 100;
        }
        assert_eq!(replica.run("HTTL h FIELDS 1 f"), "[-1]");
        assert_eq!([primary, replica].map(|mut it| it.run("PEXPIRETIME h")), ["4102444800000"; 2]);
    }
}
