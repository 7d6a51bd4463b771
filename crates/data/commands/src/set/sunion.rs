//! SUNION, SUNIONSTORE: the members that are in any of several sets. A stored member gets the latest of its expiry times.

use std::cmp::Reverse;

use command::context::{Context, Done};
use smallvec::SmallVec;
use value::{AliveSet, Limits, Set};

use super::{Outcome, Sets, answer, answer_all, gather, sift};

/// Members of more sets than these are put together before they are answered.
const FEW: usize = 8;

pub(super) fn sunion(ctx: &mut Context<'_, '_>) -> Done {
    let sets = gather(ctx.space, ctx.args.from(1).iter())?;
    if let [Some(set)] = sets[..] {
        answer_all(ctx.reply, set);
        return Ok(());
    }
    let reply = &mut *ctx.reply;
    let mut result = Set::new();
    let in_order = sets.iter().flatten().all(|set| set.stored.encoding() == "intset");
    if in_order || sets.len() > FEW {
        if !in_order {
            // What is only answered needs no compact form: a table finds what is there already faster.
            result.prepare(b"", usize::MAX, &ctx.env.limits);
        }
        unite(&mut result, &sets, &ctx.env.limits);
        answer_all(reply, result.alive(i64::MIN));
        return Ok(());
    }
    // Nothing is put together: each set gives the members that none before it has. Big ones come first, since their members are
    // many to be looked for.
    let mut there: SmallVec<AliveSet<'_>, 8> = sets.into_iter().flatten().collect();
    there.sort_by_key(|set| Reverse(set.stored.len()));
    let header = reply.deferred();
    let mut count = 0;
    for (at, set) in there.iter().enumerate() {
        sift::<false>(*set, &there[..at], |member| {
            answer(reply, member);
            count += 1;
            true
        });
    }
    reply.set_set_len(header, count);
    Ok(())
}

pub(super) fn sunionstore(ctx: &mut Context<'_, '_>) -> Done {
    let target = ctx.key(1);
    let limits = &ctx.env.limits;
    let sets = gather(ctx.space, ctx.args.from(2).iter())?;
    let mut result = Set::new();
    unite(&mut result, &sets, limits);
    let outcome = Outcome::new(result, &sets, i64::max);
    drop(sets);
    outcome.store(ctx, &target, "sunionstore");
    Ok(())
}

fn unite(result: &mut Set, sets: &Sets<'_>, limits: &Limits) {
    let biggest = sets.iter().flatten().filter(|set| !set.may_hide()).map(|set| set.stored).max_by_key(|set| set.len());
    // What cannot become compact is copied as it stands.
    let copied = biggest.filter(|set| set.len() > limits.set_listpack_entries.max(limits.set_intset_entries));
    if let Some(set) = copied {
        *result = set.clone();
        result.settle(limits);
    }
    for set in sets.iter().flatten().filter(|set| !copied.is_some_and(|copied| std::ptr::eq(copied, set.stored))) {
        for member in set.iter() {
            result.add(&member.text(), limits);
        }
    }
}
