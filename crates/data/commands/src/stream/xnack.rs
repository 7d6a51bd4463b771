//! XNACK: a consumer gives back what it does not process, for others to claim at once.
//!
//! ```text
//!   XNACK key group SILENT|FAIL|FATAL IDS numids id … [RETRYCOUNT n] [FORCE]
//!                   │      │    └ counts as delivered more often than anybody would try
//!                   │      └ the delivery counts
//!                   └ as if it had not been delivered
//! ```
//!
//! What is given back belongs to nobody ([`value::stream::Consumer::is_nobody`]) and was delivered at the time 0, so it is older than
//! any idle time that a consumer may ask for. It is journalled as the XCLAIM that makes it so, which every server knows. An entry that was
//! deleted has nothing to be delivered again: it is pending no longer.

use command::context::{Context, Done};
use keyspace::Key;
use resp::args::Args;
use resp::error::{self, Error};
use structures::number;
use value::stream::{Parts, Pending};
use value::{Stream, StreamId};

use super::{Delivery, FATAL, references};
use crate::options::{integer, is};

/// What becomes of the count of deliveries.
#[derive(Clone, Copy)]
enum Mode {
    Silent,
    Fail,
    Fatal,
}

struct Options {
    mode: Mode,
    ids: Vec<StreamId>,
    /// RETRYCOUNT, in the place of what the mode says.
    count: Option<u64>,
    force: bool,
}

impl Options {
    fn parse(args: Args<'_>) -> Result<Self, Error> {
        let modes = [("SILENT", Mode::Silent), ("FAIL", Mode::Fail), ("FATAL", Mode::Fatal)];
        let (_, mode) = modes.into_iter().find(|(word, _)| is(args.at(3), word)).ok_or(error::stream::XNACK_MODE)?;
        let (mut places, mut count, mut force) = (None, None, false);
        let mut at = 4;
        while let Some(word) = args.get(at) {
            at += 1;
            match args.get(at) {
                _ if is(word, "FORCE") => force = true,
                Some(_) if is(word, "IDS") => {
                    let found =
                        references::find_ids(args, at, error::stream::XNACK_NUMIDS, error::stream::XNACK_TOO_FEW_IDS)?;
                    (at, places) = (found.end, Some(found));
                }
                Some(arg) if is(word, "RETRYCOUNT") => {
                    count = Some(u64::try_from(integer(arg)?).map_err(|_| error::stream::XNACK_RETRYCOUNT)?);
                    at += 1;
                }
                _ => return Err(error::stream::unknown_xnack_option(word)),
            }
        }
        let ids = references::ids(args, places.ok_or(error::stream::XNACK_NO_IDS)?)?;
        Ok(Options { mode, ids, count, force })
    }
}

pub(super) fn xnack(ctx: &mut Context<'_, '_>) -> Done {
    let (key, name) = (ctx.key(1), ctx.args.at(2));
    let no_group = || error::stream::no_key_or_group(key.bytes, name);
    let stream = ctx.space.edit::<Stream>(&key)?.ok_or_else(no_group)?;
    let Parts { log, groups, .. } = &mut **stream;
    let group = groups.get_mut(name).ok_or_else(no_group)?;
    let Options { mode, ids, count, force } = Options::parse(ctx.args)?;
    let mut deliveries = Vec::new();
    for id in ids {
        let (former, is_there) = (group.pending(id).copied(), log.get(id).is_some());
        match (former, is_there) {
            // Redis keeps it pending, and who follows Redis has what it has.
            (Some(pending), false) if !ctx.env.obey => {
                deliveries.push(Delivery::of(group, pending));
                group.forget(id);
                continue;
            }
            (None, false) => continue,
            (None, true) if !force => continue,
            _ => {}
        }
        let times = former.map_or(0, |pending| pending.count);
        let times = count.unwrap_or(match mode {
            Mode::Silent => times.saturating_sub(1),
            Mode::Fail => times,
            Mode::Fatal => FATAL,
        });
        let nobody = group.nobody();
        let pending = Pending::new(id, 0, times, nobody);
        group.assign(pending);
        deliveries.push(Delivery::of(group, pending));
    }
    ctx.effects.nothing();
    ctx.changed_quietly(&key, deliveries.len() as u64);
    deliveries.iter().for_each(|delivery| delivery.journal(ctx, &key, name));
    if !deliveries.is_empty() {
        // Who waits with CLAIM may have it.
        ctx.awaken(&key);
    }
    ctx.reply.length(deliveries.len());
    Ok(())
}

/// Journals what has become of a delivery that was given back, in the words of Redis 8.8.
pub(super) fn journal(ctx: &mut Context<'_, '_>, key: &Key<'_>, group: &[u8], pending: Pending) {
    let stream = ctx.space.edit::<Stream>(key).ok().flatten();
    let is_pending = stream.and_then(|stream| stream.groups.get(group)?.pending(pending.id)).is_some();
    let (db, id, count) = (ctx.space.db, pending.id.text(), number::unsigned(pending.count));
    if is_pending {
        ctx.effects
            .rewrite(db, &[b"XNACK", key.bytes, group, b"FAIL", b"IDS", b"1", &id, b"RETRYCOUNT", &count, b"FORCE"]);
    } else {
        ctx.effects.rewrite(db, &[b"XACK", key.bytes, group, &id]);
    }
}
