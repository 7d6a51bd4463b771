//! SUNION, SUNIONSTORE: the members that are in any of several sets.

use std::cmp::Reverse;

use command::context::{Context, Done};
use smallvec::SmallVec;
use value::{Limits, Set};

use super::{Sets, answer, answer_all, gather, sift, store};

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
    let in_order = sets.iter().flatten().all(|set| set.encoding() == "intset");
    if in_order || sets.len() > FEW {
        if !in_order {
            // What is only answered needs no compact form: a table finds what is there already faster.
            result.prepare(b"", usize::MAX, &ctx.env.limits);
        }
        unite(&mut result, &sets, &ctx.env.limits);
        answer_all(reply, &result);
        return Ok(());
    }
    // Nothing is put together: each set gives the members that none before it has. Big ones come first, since their members are
    // many to be looked for.
    let mut there: SmallVec<&Set, 8> = sets.into_iter().flatten().collect();
    there.sort_by_key(|set| Reverse(set.len()));
    let header = reply.deferred();
    let mut count = 0;
    for (at, set) in there.iter().enumerate() {
        let former = &there[..at];
        let is_new = |hash, member: &[u8]| !former.iter().any(|set| set.contains_hashed(hash, member));
        sift(set, former, is_new, |member| {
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
    drop(sets);
    store(ctx, &target, result, "sunionstore");
    Ok(())
}

fn unite(result: &mut Set, sets: &Sets<'_>, limits: &Limits) {
    let biggest = sets.iter().flatten().copied().max_by_key(|set| set.len());
    // What cannot become compact is copied as it stands.
    let copied = biggest.filter(|set| set.len() > limits.set_listpack_entries.max(limits.set_intset_entries));
    if let Some(set) = copied {
        *result = set.clone();
        result.settle(limits);
    }
    for set in sets.iter().flatten().filter(|set| !copied.is_some_and(|copied| std::ptr::eq(copied, **set))) {
        for member in set.iter() {
            result.add(&member.text(), limits);
        }
    }
}
