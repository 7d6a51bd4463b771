//! LMOVEM, BLMOVEM: several elements at once from an end of one list to an end of another, or of the same.
//!
//! ```text
//!   LMOVEM source target LEFT|RIGHT LEFT|RIGHT [COUNT n|EXACTLY n  OBO|BULK]
//!
//!   a b c d, LEFT LEFT, 2:   OBO   one by one: b a arrive       BULK   side by side: a b arrive
//! ```
//!
//! EXACTLY moves all of them or none, and BLMOVEM waits until there are as many. Without a count one element is moved. In the
//! journal stands what every server knows: LMOVE, or a pop and a push.

use command::context::{Context, Done, Instead};
use command::effects::class;
use resp::args::Args;
use resp::error::{self, Error};
use structures::number;
use value::{End, List};

use super::{popped, push, side};
use crate::options::{deadline, is};

/// What is to be moved, and how.
struct Batch {
    from: End,
    to: End,
    count: usize,
    /// All of them or none.
    exactly: bool,
    one_by_one: bool,
}

impl Batch {
    /// Reads the ends, and from the argument at `at` on how many elements are meant.
    fn parse(args: &Args<'_>, at: usize) -> Result<Self, Error> {
        let (from, to) = (side(args.at(3))?, side(args.at(4))?);
        if args.len() == at {
            return Ok(Batch { from, to, count: 1, exactly: false, one_by_one: true });
        }
        if args.len() != at + 3 {
            return Err(error::common::SYNTAX);
        }
        let (selector, order) = (args.at(at), args.at(at + 2));
        let (exactly, one_by_one) = (is(selector, "EXACTLY"), is(order, "OBO"));
        if !exactly && !is(selector, "COUNT") || !one_by_one && !is(order, "BULK") {
            return Err(error::common::SYNTAX);
        }
        let count = number::parse_i64(args.at(at + 1)).and_then(|n| usize::try_from(n).ok()).filter(|n| *n > 0);
        Ok(Batch { from, to, count: count.ok_or(error::common::COUNT_NOT_POSITIVE)?, exactly, one_by_one })
    }

    /// Whether elements that are popped one after the other arrive the other way round.
    fn turns(&self) -> bool {
        if self.one_by_one { self.to == End::Front } else { self.from == End::Back }
    }
}

pub(super) fn lmovem(ctx: &mut Context<'_, '_>) -> Done {
    let batch = Batch::parse(&ctx.args, 5)?;
    if !transfer(ctx, &batch)? {
        ctx.reply.null_array();
    }
    Ok(())
}

pub(super) fn blmovem(ctx: &mut Context<'_, '_>) -> Done {
    let batch = Batch::parse(&ctx.args, 6)?;
    let deadline = deadline(ctx, ctx.args.at(5))?;
    if transfer(ctx, &batch)? { Ok(()) } else { ctx.block(1..2, deadline, Instead::NullArray) }
}

/// Moves the elements and answers them as they stand in the target; false if there are none, or not enough.
fn transfer(ctx: &mut Context<'_, '_>, batch: &Batch) -> Result<bool, Error> {
    let (source, target) = (ctx.key(1), ctx.key(2));
    let limits = &ctx.env.limits;
    let Some(view) = ctx.space.find_to_write(&source) else { return Ok(false) };
    let len = view.collection::<List>()?.len();
    if let Some(view) = ctx.space.find_to_write(&target) {
        view.collection::<List>()?;
    }
    if batch.exactly && len < batch.count {
        return Ok(false);
    }
    let Some(list) = ctx.space.edit::<List>(&source)? else { return Ok(false) };
    let mut moved = Vec::new();
    while moved.len() < batch.count
        && let Some(element) = list.pop(batch.from, limits, |item| item.text().to_vec())
    {
        moved.push(element);
    }
    let emptied = list.is_empty();
    if batch.turns() {
        moved.reverse();
    }
    // Whoever is put in front comes before those that were put there earlier.
    let mut pushed: Vec<&[u8]> = moved.iter().map(Vec::as_slice).collect();
    if batch.to == End::Front {
        pushed.reverse();
    }
    ctx.space.edit_or_create::<List>(&target)?.push(batch.to, pushed.iter().copied(), limits);
    let is_same_list = source.bytes == target.bytes;
    if !(is_same_list && batch.from == batch.to && !batch.one_by_one) {
        ctx.changed(&target, class::LIST, push::event(batch.to), 0);
        popped(ctx, &source, batch.from, moved.len(), emptied);
        journal(ctx, batch, &pushed, is_same_list);
    }
    ctx.reply.array(moved.len());
    moved.iter().for_each(|element| ctx.reply.bulk(element));
    Ok(true)
}

/// Within one list no pop may stand alone: it could take the last element, and with it the key and its expiry.
fn journal(ctx: &mut Context<'_, '_>, batch: &Batch, pushed: &[&[u8]], is_same_list: bool) {
    let (db, args) = (ctx.space.db, ctx.args);
    let (source, target) = (args.at(1), args.at(2));
    if pushed.len() == 1 || is_same_list && batch.from != batch.to {
        for _ in pushed {
            ctx.effects.rewrite(db, &[b"LMOVE", source, target, args.at(3), args.at(4)]);
        }
    } else if is_same_list {
        // Those at one end change places. The last one that was pushed is the outermost.
        for (place, element) in pushed.iter().rev().enumerate() {
            let place = place as i64;
            let index = if batch.to == End::Front { place } else { -1 - place };
            ctx.effects.rewrite(db, &[b"LSET", source, &number::int(index), element]);
        }
    } else {
        let pop: &[u8] = if batch.from == End::Front { b"LPOP" } else { b"RPOP" };
        let push: &[u8] = if batch.to == End::Front { b"LPUSH" } else { b"RPUSH" };
        ctx.effects.rewrite(db, &[pop, source, &number::unsigned(pushed.len() as u64)]);
        ctx.effects.rewrite(db, &[&[push, target], pushed].concat());
    }
}
