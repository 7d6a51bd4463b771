//! What becomes of the deliveries of an entry when the entry goes: KEEPREF, DELREF or ACKED.
//!
//! ```text
//!   KEEPREF   groups keep what was delivered to them, though there is nothing behind it any more     the default
//!   DELREF    all groups forget it as well
//!   ACKED     an entry goes only when every group has read and acknowledged it
//! ```
//!
//! Older servers do not know these words, so what is journalled is what came of them: XDEL, XTRIM and XACK.

use std::collections::BTreeMap;
use std::ops::Range;

use command::context::Context;
use keyspace::Key;
use resp::args::Args;
use resp::error::Error;
use structures::number;
use value::StreamId;
use value::stream::{Groups, Log, Parts};

use super::id;
use crate::options::is;

/// IDs of one command in the journal.
const PER_COMMAND: usize = 512;

/// What becomes of deliveries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Policy {
    Keep,
    Delete,
    Acked,
}

impl Policy {
    /// The policy that a word names.
    pub(super) fn read(word: &[u8]) -> Option<Self> {
        let all = [("KEEPREF", Self::Keep), ("DELREF", Self::Delete), ("ACKED", Self::Acked)];
        all.into_iter().find(|(name, _)| is(word, name)).map(|(_, policy)| policy)
    }
}

/// Where the IDs of `IDS numids id …` stand, their number being the argument at `at`. Each command has its own words for a number
/// that is none, and for too few IDs.
pub(super) fn find_ids(args: Args<'_>, at: usize, no_number: Error, too_few: Error) -> Result<Range<usize>, Error> {
    let count = number::parse_i64(args.at(at)).and_then(|n| usize::try_from(n).ok()).filter(|n| *n > 0);
    let end = count.ok_or(no_number)?.saturating_add(at + 1);
    if end > args.len() { Err(too_few) } else { Ok(at + 1..end) }
}

/// The IDs that stand there.
pub(super) fn ids(args: Args<'_>, places: Range<usize>) -> Result<Vec<StreamId>, Error> {
    places.map(|at| id(args.at(at), 0)).collect()
}

/// Whether a group has yet to read or to acknowledge an entry.
pub(super) fn is_wanted(groups: &Groups, id: StreamId) -> bool {
    groups.values().any(|group| id > group.last_id || group.pending(id).is_some())
}

/// The first ID that a group has yet to read or to acknowledge.
pub(super) fn first_wanted(groups: &Groups) -> StreamId {
    let first = |group: &value::stream::Group| {
        let unread = group.last_id.next().unwrap_or(StreamId::MAX);
        group.pending_ends().map_or(unread, |(first, _)| first.min(unread))
    };
    groups.values().map(|group| first(group)).min().unwrap_or(StreamId::MAX)
}

/// What has gone, to be journalled by commands that every server knows.
#[derive(Default)]
pub(super) struct Gone {
    pub(super) entries: Vec<StreamId>,
    /// By group.
    pub(super) deliveries: BTreeMap<Box<[u8]>, Vec<StreamId>>,
}

impl Gone {
    /// Removes an entry; false if there is none.
    pub(super) fn remove(&mut self, log: &mut Log, id: StreamId) -> bool {
        let removed = log.remove(id);
        if removed {
            log.max_deleted = log.max_deleted.max(id);
            self.entries.push(id);
        }
        removed
    }

    /// Lets all groups forget an entry.
    pub(super) fn forget(&mut self, groups: &mut Groups, id: StreamId) {
        for (name, group) in groups.iter_mut() {
            if group.forget(id) {
                self.deliveries.entry(name.clone()).or_default().push(id);
            }
        }
    }

    /// Lets all groups forget the entries that were in `before` and are no longer.
    pub(super) fn forget_trimmed(&mut self, before: &Log, Parts { log, groups, .. }: &mut Parts) {
        let rest = if log.is_empty() { StreamId::MAX } else { log.first_id() };
        let trimmed = |id: StreamId| id < rest && before.get(id).is_some();
        for (name, group) in groups.iter_mut() {
            let pending = group.pending_from(StreamId::MIN).map(|pending| pending.id);
            let ids: Vec<StreamId> = pending.take_while(|id| *id < rest).filter(|id| trimmed(*id)).collect();
            ids.iter().for_each(|id| {
                group.forget(*id);
            });
            if !ids.is_empty() {
                self.deliveries.insert(name.clone(), ids);
            }
        }
    }

    /// Counts and journals it.
    pub(super) fn journal(&self, ctx: &mut Context<'_, '_>, key: &Key<'_>) {
        journal(ctx, &[b"XDEL", key.bytes], &self.entries);
        for (group, ids) in &self.deliveries {
            journal(ctx, &[b"XACK", key.bytes, group], ids);
        }
    }
}

fn journal(ctx: &mut Context<'_, '_>, head: &[&[u8]], ids: &[StreamId]) {
    let db = ctx.space.db;
    for ids in ids.chunks(PER_COMMAND) {
        let texts: Vec<_> = ids.iter().map(|id| id.text()).collect();
        let words: Vec<&[u8]> = head.iter().copied().chain(texts.iter().map(|text| &**text)).collect();
        ctx.effects.rewrite(db, &words);
    }
}
