//! SINTER, SINTERSTORE: the members that are in all of several sets.
//!
//! The members of the smallest set are looked for in the others, smaller ones first. A key that is absent makes the
//! intersection empty, but the keys behind it must be sets all the same.

use command::context::{Context, Done};
use smallvec::SmallVec;
use value::{Item, Set};

use super::{Sets, answer, gather, sift, store};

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
    drop(sets);
    store(ctx, &target, result, "sinterstore");
    Ok(())
}

/// Shows the members of the intersection to `f` as long as it answers true.
pub(super) fn intersect<'s>(sets: &Sets<'s>, f: impl FnMut(Item<'s>) -> bool) {
    let there: Option<SmallVec<&Set, 8>> = sets.iter().copied().collect();
    let Some(mut sets) = there else { return };
    sets.sort_by_key(|set| set.len());
    sets.dedup_by(|a, b| std::ptr::eq(*a, *b));
    let Some((smallest, others)) = sets.split_first() else { return };
    sift(smallest, others, |hash, member| others.iter().all(|set| set.contains_hashed(hash, member)), f);
}
