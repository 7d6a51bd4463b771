//! SINTER, SINTERSTORE: the members that are in all of several sets.
//!
//! The members of the smallest set are looked for in the others, smaller ones first. A key that is absent makes the
//! intersection empty, but the keys behind it must be sets all the same. A stored member gets the earliest of its expiry times.

use command::context::{Context, Done};
use smallvec::SmallVec;
use value::{AliveSet, Item, Set};

use super::{Outcome, Sets, answer, gather, sift};

pub(super) fn sinter(ctx: &mut Context<'_, '_>) -> Done {
    let sets = gather(ctx.space, ctx.args.from(1).iter())?;
    let reply = &mut *ctx.reply;
    let header = reply.deferred();
    let mut count = 0;
    intersect(&sets, |member| {
        answer(reply, member);
        count += 1;
        true
    });
    reply.set_set_len(header, count);
    Ok(())
}

pub(super) fn sinterstore(ctx: &mut Context<'_, '_>) -> Done {
    let target = ctx.key(1);
    let limits = &ctx.env.limits;
    let sets = gather(ctx.space, ctx.args.from(2).iter())?;
    let mut members = Vec::new();
    intersect(&sets, |member| {
        members.push(member);
        true
    });
    let mut result = Set::from_distinct(&members, limits);
    result.compact(limits);
    let outcome = Outcome::new(result, &sets, i64::min);
    drop(sets);
    outcome.store(ctx, &target, "sinterstore");
    Ok(())
}

/// Shows the members of the intersection to `f` as long as it answers true.
pub(super) fn intersect<'s>(sets: &Sets<'s>, f: impl FnMut(Item<'s>) -> bool) {
    let there: Option<SmallVec<AliveSet<'_>, 8>> = sets.iter().copied().collect();
    let Some(mut sets) = there else { return };
    sets.sort_by_key(|set| set.stored.len());
    sets.dedup_by(|a, b| std::ptr::eq(a.stored, b.stored));
    let Some((smallest, others)) = sets.split_first() else { return };
    sift::<true>(*smallest, others, f);
}
