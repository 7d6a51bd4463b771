//! ZMOVE, BZMOVE, ZMOVEMEMBER: members go from one sorted set to another, with their scores.
//!
//! ```text
//!   ZMOVE       source destination MIN|MAX|BYSCORE min max [COUNT n]     without COUNT one member, or all of the range
//!   BZMOVE      source destination MIN|MAX timeout [COUNT n]             waits for the first member, not for all
//!   ZMOVEMEMBER source destination [NX|XX] MEMBERS n member …            NX, XX: those that the destination has not, or has
//! ```
//!
//! The answer is pairs of member and score in either protocol, or null when nothing has moved. Subscribers and the journal are told
//! of ZREM and ZADD, which every server knows.

use std::collections::BTreeSet;

use command::context::{Context, Done, Instead};
use command::effects::class;
use resp::args::Args;
use resp::error::{self, Error};
use structures::number;
use value::{Item, Zset};

use super::range::{By, Span, Window};
use super::zpop::Extreme;
use crate::options::{deadline, is};

/// Members of one command in the journal.
const PER_COMMAND: usize = 512;

const WHOLE: Span<'static> = Span::Rank { start: 0, stop: -1 };

/// Members with their scores, in the order in which they move.
type Members = Vec<(Vec<u8>, f64)>;

pub(super) fn zmove(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    let (span, from, usual, rest) = match args.get(5) {
        Some(max) if is(args.at(3), "BYSCORE") => (Span::parse(By::Score, args.at(4), max)?, Extreme::Min, i64::MAX, 6),
        _ => (WHOLE, Extreme::parse(args.at(3))?, 1, 4),
    };
    let count = count(args.from(rest), 0, error::common::MUST_BE_POSITIVE)?.unwrap_or(usual);
    transfer(ctx, |source, _| within(source, span, from, count))
}

pub(super) fn bzmove(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    let from = Extreme::parse(args.at(3))?;
    let deadline = deadline(ctx, args.at(4))?;
    let count = count(args.from(5), 1, error::common::COUNT_NOT_POSITIVE)?.unwrap_or(1);
    if args.at(1) != args.at(2) && !ctx.space.exists(&ctx.key(1)) {
        return ctx.block(1..2, deadline, Instead::NullArray);
    }
    transfer(ctx, |source, _| within(source, WHOLE, from, count))
}

pub(super) fn zmovemember(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    let (mut only_absent, mut only_present, mut named) = (false, false, None);
    let mut at = 3;
    while let Some(word) = args.get(at) {
        at += 1;
        match args.get(at) {
            _ if is(word, "NX") => only_absent = true,
            _ if is(word, "XX") => only_present = true,
            Some(count) if is(word, "MEMBERS") && named.is_none() => {
                let count = number::parse_i64(count).and_then(|n| usize::try_from(n).ok());
                let count = count.filter(|n| (1..args.len() - at).contains(n)).ok_or(error::zset::NUM_MEMBERS)?;
                named = Some(args.from(at + 1).iter().take(count));
                at += 1 + count;
            }
            _ => return Err(error::common::SYNTAX.into()),
        }
    }
    let named = named.ok_or(error::common::SYNTAX)?;
    if only_absent && only_present {
        return Err(error::zset::XX_AND_NX.into());
    }
    transfer(ctx, |source, destination| {
        let may_move = |member: &[u8]| match destination.and_then(|zset| zset.score(member)) {
            Some(_) => !only_absent,
            None => !only_present,
        };
        let mut seen = BTreeSet::new();
        let chosen = named.filter(|member| may_move(member) && seen.insert(*member));
        chosen.filter_map(|member| source.score(member).map(|score| (member.to_vec(), score))).collect()
    })
}

/// `[COUNT n]` and nothing else.
fn count(rest: Args<'_>, least: i64, wrong: Error) -> Result<Option<i64>, Error> {
    match rest.len() {
        0 => Ok(None),
        2 if is(rest.at(0), "COUNT") => number::parse_i64(rest.at(1)).filter(|n| *n >= least).map(Some).ok_or(wrong),
        _ => Err(error::common::SYNTAX),
    }
}

/// Up to `count` members from one end of a range.
fn within(zset: &Zset, span: Span<'_>, from: Extreme, count: i64) -> Members {
    let reverse = from == Extreme::Max;
    let members = zset.range(Window { offset: 0, count }.cut(span.ranks(zset, false), reverse));
    let owned = |(member, score): (Item<'_>, f64)| (member.with_bytes(<[u8]>::to_vec), score);
    if reverse { members.rev().map(owned).collect() } else { members.map(owned).collect() }
}

/// Moves the members that `choose` finds, looking at source and destination, and answers them.
fn transfer(ctx: &mut Context<'_, '_>, choose: impl FnOnce(&Zset, Option<&Zset>) -> Members) -> Done {
    let (from, to) = (ctx.key(1), ctx.key(2));
    let mut is_there =
        |key| ctx.space.find_to_write(key).map_or(Ok(false), |view| view.collection::<Zset>().map(|_| true));
    let mut members = Members::new();
    if is_there(&from)? && from.bytes != to.bytes {
        let destination = if is_there(&to)? { ctx.space.read_again(&to) } else { None };
        members = ctx.space.read_again(&from).map_or_default(|source| choose(source, destination));
    }
    let Some(longest) = members.iter().map(|(member, _)| member.len()).max() else {
        ctx.reply.null_array();
        return Ok(());
    };
    if let Some(source) = ctx.space.edit::<Zset>(&from)? {
        for (member, _) in &members {
            source.remove(member);
        }
    }
    ctx.changed(&from, class::ZSET, "zrem", members.len() as u64);
    ctx.delete_if_empty::<Zset>(&from);
    let destination = ctx.space.edit_or_create::<Zset>(&to)?;
    destination.prepare(members.len(), longest, &ctx.env.limits);
    ctx.reply.array(members.len());
    for (member, score) in &members {
        destination.insert(member, *score, &ctx.env.limits);
        ctx.reply.array(2);
        ctx.reply.bulk(member);
        ctx.reply.double(*score);
    }
    ctx.changed(&to, class::ZSET, "zadd", members.len() as u64);
    if ctx.effects.is_logged() {
        members.chunks(PER_COMMAND).for_each(|members| journal(ctx, members));
    }
    Ok(())
}

fn journal(ctx: &mut Context<'_, '_>, members: &[(Vec<u8>, f64)]) {
    let scores: Vec<_> = members.iter().map(|(_, score)| number::double(*score)).collect();
    let (mut removed, mut added) = (vec![b"ZREM", ctx.args.at(1)], vec![b"ZADD", ctx.args.at(2)]);
    for ((member, _), score) in members.iter().zip(&scores) {
        removed.push(member);
        added.extend([score.as_bytes(), member]);
    }
    ctx.effects.rewrite(ctx.space.db, &removed);
    ctx.effects.rewrite(ctx.space.db, &added);
}
