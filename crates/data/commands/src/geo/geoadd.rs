//! GEOADD: places with names, added or moved.
//!
//! What is journalled is the ZADD that it amounts to: a replica need not know how places become scores.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;
use structures::number;
use value::{Change, Zset};

use super::cell::Cell;
use super::place;
use crate::options::is;

pub(super) fn geoadd(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    let (mut only_new, mut only_present, mut counts_changes) = (false, false, false);
    let mut first = 2;
    while let Some(word) = args.get(first) {
        match word {
            _ if is(word, "NX") => only_new = true,
            _ if is(word, "XX") => only_present = true,
            _ if is(word, "CH") => counts_changes = true,
            _ => break,
        }
        first += 1;
    }
    let given = args.from(first);
    if !given.len().is_multiple_of(3) || only_new && only_present {
        return Err(error::common::SYNTAX.into());
    }
    let mut members = Vec::with_capacity(given.len() / 3);
    for at in (0..given.len()).step_by(3) {
        members.push((Cell::finest(place(given.at(at), given.at(at + 1))?), given.at(at + 2)));
    }
    if members.is_empty() {
        return Err(error::common::SYNTAX.into());
    }
    let key = ctx.key(1);
    let zset = match only_present {
        false => ctx.space.edit_or_create::<Zset>(&key)?,
        true => match ctx.space.edit::<Zset>(&key)? {
            Some(zset) => zset,
            None => {
                ctx.reply.integer(0);
                return Ok(());
            }
        },
    };
    let (mut added, mut moved) = (0, 0);
    for (cell, member) in &members {
        let is_present = (only_new || only_present) && zset.score(member).is_some();
        if only_new && is_present || only_present && !is_present {
            continue;
        }
        match zset.insert(member, *cell as f64, &ctx.env.limits) {
            Change::Added => added += 1,
            Change::Updated { .. } => moved += 1,
            Change::Same => {}
        }
    }
    if added + moved > 0 {
        ctx.changed(&key, class::ZSET, "zadd", (added + moved) as u64);
        let scores: Vec<_> = members.iter().map(|(cell, _)| number::unsigned(*cell)).collect();
        let mut words: Vec<&[u8]> = vec![b"ZADD"];
        words.extend((1..first).map(|at| args.at(at)));
        words.extend(scores.iter().zip(&members).flat_map(|(score, (_, member))| [&score[..], *member]));
        ctx.effects.rewrite(ctx.space.db, &words);
    }
    ctx.reply.length(if counts_changes { added + moved } else { added });
    Ok(())
}
