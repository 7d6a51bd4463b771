//! SPOP: random members out of a set.
//!
//! Chance is not repeated on replicas: what is journalled is the SREM of the members that were drawn, or the end of the
//! key when a count has taken all of them.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;
use smallvec::SmallVec;
use structures::number;
use value::Set;

use super::expired::BATCH;
use super::{Removal, answer, answer_all};
use crate::element_ttl::journal;

/// A member's text; most fit without an allocation.
type Text = SmallVec<u8, 32>;

pub(super) fn spop(ctx: &mut Context<'_, '_>) -> Done {
    match ctx.args.len() {
        2 => pop_one(ctx),
        3 => pop_many(ctx),
        _ => Err(error::common::SYNTAX.into()),
    }
}

fn pop_one(ctx: &mut Context<'_, '_>) -> Done {
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let set = ctx.space.edit::<Set>(&key)?;
    // Before the draw, so that the compiler merges this test with that of `alive`.
    let had_ttls = set.as_ref().is_some_and(|set| set.expiring() > 0);
    let drawn = set.as_ref().and_then(|set| set.alive(moment).random(&mut || ctx.random.draw()));
    let (Some(member), Some(set)) = (drawn.map(|member| Text::from(&*member.text())), set) else {
        ctx.reply.null();
        return Ok(());
    };
    set.remove(&member);
    Removal::of(set, had_ttls).report(ctx, &key, "spop", 1);
    ctx.effects.rewrite(ctx.space.db, &[b"SREM", key.bytes, &member]);
    ctx.reply.bulk(&member);
    Ok(())
}

fn pop_many(ctx: &mut Context<'_, '_>) -> Done {
    let (key, db, moment) = (ctx.key(1), ctx.space.db, ctx.space.moment());
    let count = number::parse_i64(ctx.args.at(2)).and_then(|n| usize::try_from(n).ok());
    let count = count.ok_or(error::common::MUST_BE_POSITIVE)?;
    let Some(set) = ctx.space.edit::<Set>(&key)?.filter(|set| count > 0 && !set.alive(moment).is_empty()) else {
        ctx.reply.set(0);
        return Ok(());
    };
    let (len, had_ttls) = (set.alive(moment).len(), set.expiring() > 0);
    if count >= len {
        answer_all(ctx.reply, set.alive(moment));
        ctx.changed(&key, class::SET, "spop", len as u64);
        ctx.space.remove(&key, ctx.deletion());
        ctx.notify(&key, class::GENERIC, "del");
        let verb: &[u8] = if ctx.env.lazy_server_del { b"UNLINK" } else { b"DEL" };
        ctx.effects.rewrite(db, &[verb, key.bytes]);
        return Ok(());
    }
    let mut drawn: Vec<Text> = Vec::with_capacity(count);
    ctx.reply.set(count);
    set.alive(moment).sample(count, &mut || ctx.random.draw(), |member| {
        answer(ctx.reply, member);
        drawn.push(Text::from(&*member.text()));
    });
    for member in &drawn {
        set.remove(member);
    }
    Removal::of(set, had_ttls).report(ctx, &key, "spop", count);
    drawn.chunks(BATCH).for_each(|members| journal(ctx, &[b"SREM", key.bytes], members));
    Ok(())
}
