//! XDELEX, XACKDEL: entries go, and it is said what becomes of their deliveries ([`Policy`]).
//!
//! ```text
//!   XDELEX  key       [KEEPREF|DELREF|ACKED] IDS numids id …
//!   XACKDEL key group [KEEPREF|DELREF|ACKED] IDS numids id …       acknowledges first, and touches nothing that is not pending
//!
//!   for each ID    1 gone     2 a group wants it (ACKED)     -1 there was none; of XACKDEL: it was not pending
//! ```

use std::ops::Range;

use command::context::{Context, Done};
use command::effects::class;
use keyspace::Key;
use resp::args::Args;
use resp::error::{self, Error};
use value::stream::{Groups, Log, Parts};
use value::{Stream, StreamId};

use super::references::{self, Gone, Policy, is_wanted};
use crate::options::is;

const GONE: i64 = 1;
const WANTED: i64 = 2;
const ABSENT: i64 = -1;

/// The policy and the places of the IDs, which may come in any order.
fn parse(args: Args<'_>, mut at: usize) -> Result<(Policy, Range<usize>), Error> {
    let (mut policy, mut ids) = (None, None);
    while let Some(word) = args.get(at) {
        at += 1;
        match Policy::read(word) {
            Some(named) if policy.is_none() => policy = Some(named),
            None if at < args.len() && is(word, "IDS") => {
                let found = references::find_ids(args, at, error::stream::NUMIDS, error::stream::TOO_FEW_IDS)?;
                (at, ids) = (found.end, Some(found));
            }
            _ => return Err(error::common::SYNTAX),
        }
    }
    Ok((policy.unwrap_or(Policy::Keep), ids.ok_or(error::common::SYNTAX)?))
}

pub(super) fn xdelex(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let stream = ctx.space.edit::<Stream>(&key)?;
    let (policy, ids) = parse(ctx.args, 2)?;
    let mut gone = Gone::default();
    let results: Vec<i64> = match stream {
        Some(stream) => {
            let Parts { log, groups, .. } = &mut **stream;
            references::ids(ctx.args, ids)?.iter().map(|id| delete(log, groups, policy, *id, &mut gone)).collect()
        }
        None => vec![ABSENT; ids.len()],
    };
    answer(ctx, &key, &results, &gone);
    Ok(())
}

pub(super) fn xackdel(ctx: &mut Context<'_, '_>) -> Done {
    let (key, name) = (ctx.key(1), ctx.args.at(2));
    let stream = ctx.space.edit::<Stream>(&key)?.filter(|stream| stream.groups.contains_key(name));
    let (policy, ids) = parse(ctx.args, 3)?;
    let mut gone = Gone::default();
    let results: Vec<i64> = match stream {
        Some(stream) => {
            let Parts { log, groups, .. } = &mut **stream;
            let acknowledge = |id: &StreamId| {
                if !groups.get_mut(name).is_some_and(|group| group.forget(*id)) {
                    return ABSENT;
                }
                gone.deliveries.entry(name.into()).or_default().push(*id);
                if delete(log, groups, policy, *id, &mut gone) == WANTED { WANTED } else { GONE }
            };
            references::ids(ctx.args, ids)?.iter().map(acknowledge).collect()
        }
        None => vec![ABSENT; ids.len()],
    };
    answer(ctx, &key, &results, &gone);
    Ok(())
}

fn delete(log: &mut Log, groups: &mut Groups, policy: Policy, id: StreamId, gone: &mut Gone) -> i64 {
    if policy == Policy::Acked && is_wanted(groups, id) {
        return WANTED;
    }
    if policy == Policy::Delete {
        gone.forget(groups, id);
    }
    if gone.remove(log, id) { GONE } else { ABSENT }
}

fn answer(ctx: &mut Context<'_, '_>, key: &Key<'_>, results: &[i64], gone: &Gone) {
    ctx.changed_quietly(key, gone.deliveries.values().map(|ids| ids.len() as u64).sum::<u64>());
    if !gone.entries.is_empty() {
        ctx.changed(key, class::STREAM, "xdel", gone.entries.len() as u64);
    }
    gone.journal(ctx, key);
    ctx.reply.array(results.len());
    results.iter().for_each(|result| ctx.reply.integer(*result));
}
