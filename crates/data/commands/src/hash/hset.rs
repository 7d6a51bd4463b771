//! HSET, HMSET, HSETNX: fields set to values; the key is made if it is absent.
//!
//! HSET answers how many fields are new, HMSET just OK. Both count a change for each pair, also for one that changes
//! nothing. A field that is named twice gets the later value. A time that a field had is gone.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;
use value::{Hash, Prefetch};

use super::fields::{self, Times};

pub(super) fn hset(ctx: &mut Context<'_, '_>) -> Done {
    let created = set_all(ctx)?;
    ctx.reply.length(created);
    Ok(())
}

pub(super) fn hmset(ctx: &mut Context<'_, '_>) -> Done {
    set_all(ctx)?;
    ctx.reply.ok();
    Ok(())
}

/// Sets all pairs of the arguments; answers how many fields are new.
fn set_all(ctx: &mut Context<'_, '_>) -> Result<usize, error::Error> {
    let pairs = ctx.args.from(2);
    if !pairs.len().is_multiple_of(2) {
        return Err(error::common::wrong_arity(ctx.row.fullname));
    }
    let key = ctx.key(1);
    let (limits, moment) = (&ctx.env.limits, ctx.space.moment());
    let hash = ctx.space.edit_or_create::<Hash>(&key)?;
    let fields = (0..pairs.len() / 2).map(|at| [pairs.at(2 * at), pairs.at(2 * at + 1)]);
    let created = if hash.is_empty() {
        ctx.space.fill_hash(&key, fields, limits)
    } else {
        hash.prepare(pairs, limits);
        let mut times = Times::of(hash);
        let mut created = 0;
        for (at, [field, value]) in fields.enumerate() {
            hash.look_ahead(at..pairs.len() / 2, |at| pairs.at(2 * at).into());
            created += usize::from(times.count(field, hash.set_at(moment, field, value, limits)));
        }
        let left = hash.expiring();
        times.tell(ctx, &key, left);
        created
    };
    ctx.changed(&key, class::HASH, "hset", pairs.len() as u64 / 2);
    ctx.name_fields(pairs.iter().step_by(2));
    Ok(created)
}

pub(super) fn hsetnx(ctx: &mut Context<'_, '_>) -> Done {
    let (key, field, value) = (ctx.key(1), ctx.args.at(2), ctx.args.at(3));
    let (limits, moment) = (&ctx.env.limits, ctx.space.moment());
    let hash = ctx.space.edit_or_create::<Hash>(&key)?;
    // Who tells of a HSETNX has seen no such field, though one may be here yet whose time has come.
    if !ctx.env.obey && hash.alive(moment).contains(field) {
        ctx.reply.integer(0);
        return Ok(());
    }
    let mut times = Times::of(hash);
    times.count(field, hash.set_at(moment, field, value, limits));
    let (timed, left) = (times.were, hash.expiring());
    times.tell(ctx, &key, left);
    ctx.changed(&key, class::HASH, "hset", 1);
    ctx.name_fields([field]);
    if timed {
        fields::journal_result(ctx, &key, field, value, None);
    }
    ctx.reply.integer(1);
    Ok(())
}
