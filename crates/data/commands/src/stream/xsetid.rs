//! XSETID: what a stream remembers of entries that are gone, for replicas and for whoever copies a stream by commands.

use command::context::{Context, Done};
use command::effects::class;
use resp::error;
use value::{Stream, StreamId};

use super::id;
use crate::options::{integer, is};

pub(super) fn xsetid(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    let last_id = id(args.at(2), 0)?;
    let (mut added, mut max_deleted) = (None, StreamId::MIN);
    let mut at = 3;
    while let Some(word) = args.get(at) {
        match args.get(at + 1) {
            Some(number) if is(word, "ENTRIESADDED") => {
                added = Some(u64::try_from(integer(number)?).map_err(|_| error::stream::ENTRIES_ADDED)?);
            }
            Some(deleted) if is(word, "MAXDELETEDID") => {
                max_deleted = id(deleted, 0)?;
                if last_id < max_deleted {
                    return Err(error::stream::XSETID_BELOW_GIVEN_DELETED.into());
                }
            }
            _ => return Err(error::common::SYNTAX.into()),
        }
        at += 2;
    }
    let key = ctx.key(1);
    let Some(stream) = ctx.space.edit::<Stream>(&key)? else { return Err(error::common::NO_SUCH_KEY.into()) };
    let log = &mut stream.log;
    if last_id < log.max_deleted {
        return Err(error::stream::XSETID_BELOW_DELETED.into());
    }
    if !log.is_empty() {
        if last_id < log.top_id() {
            return Err(error::stream::XSETID_BELOW_TOP.into());
        }
        if added.is_some_and(|added| added < log.len() as u64) {
            return Err(error::stream::XSETID_ENTRIES_ADDED.into());
        }
    }
    log.last_id = last_id;
    log.added = added.unwrap_or(log.added);
    if max_deleted != StreamId::MIN {
        log.max_deleted = max_deleted;
    }
    ctx.changed_quietly(&key, 1);
    ctx.notify(&key, class::STREAM, "xsetid");
    ctx.reply.ok();
    Ok(())
}
