//! Streams and their consumer groups. `crate::crdt::stream` describes the cells.
//!
//! Entries, groups and acknowledgements are merged. Consumers and pending entries are local, and so is a group's last delivered
//! ID. On a primary each entry after a group's start is in exactly one of these states:
//!
//! | State | In the group | In the entry's cell |
//! |---|---|---|
//! | acknowledged at some site | up to the last delivered ID, and not pending | an acknowledgement |
//! | delivered here | pending with a consumer | |
//! | to be delivered | after the last delivered ID, or pending with [`UNDELIVERED`] | |

mod group;
pub(crate) mod merge;
pub(crate) mod record;

use crate::crdt::stream::{Element, Group};
use crate::crdt::{Cell, Writer};
use command::context::Context;
use keyspace::{Key, Space};
use value::stream::UNDELIVERED;
use value::{Stream, StreamId};

use crate::shadow;

/// Sequence numbers end in the ten decimal digits of their writer.
const SEQUENCE_STEP: u64 = 10_000_000_000;

/// The first sequence number from `least` on that no other writer generates.
pub(crate) fn sequence(writer: Writer, least: u64) -> Option<u64> {
    let writer = u64::from(writer.0);
    least.saturating_sub(writer).checked_next_multiple_of(SEQUENCE_STEP)?.checked_add(writer)
}

fn stored<'s>(space: &'s Space<'_>, key: &Key<'_>) -> Option<&'s Stream> {
    space.stored(key)?.collection().ok()
}

fn edit<'s>(space: &'s mut Space<'_>, key: &Key<'_>) -> Option<&'s mut Stream> {
    space.edit(key).ok().flatten()
}

fn cell(space: &Space<'_>, key: &Key<'_>, element: Element<'_>) -> Cell {
    shadow::read::<Cell>(space, key, &element.cell_name()).state
}

/// The groups of a stream, with what their cells show.
fn groups(space: &Space<'_>, key: &Key<'_>) -> Vec<(Box<[u8]>, Group)> {
    let names = stored(space, key).into_iter().flat_map(|stream| stream.groups.keys());
    names.filter_map(|name| Some((name.clone(), Group::of(&cell(space, key, Element::Group(name)))?))).collect()
}

/// Journals a command that has these IDs between its `head` and its `tail`, unless there are none.
fn journal_ids(ctx: &mut Context<'_, '_>, head: &[&[u8]], ids: &[StreamId], tail: &[&[u8]]) {
    const PER_COMMAND: usize = 512;
    for ids in ids.chunks(PER_COMMAND) {
        let texts: Vec<_> = ids.iter().map(|id| id.text()).collect();
        let texts: Vec<&[u8]> = texts.iter().map(|text| &**text).collect();
        ctx.effects.rewrite(ctx.space.db, &[head, &texts, tail].concat());
    }
}

/// Takes deleted entries from the [`UNDELIVERED`] of each group, and removes that consumer where it holds nothing.
fn prune_undelivered(ctx: &mut Context<'_, '_>, key: &Key<'_>, deleted: &[StreamId]) {
    let groups = stored(ctx.space, key).into_iter().flat_map(|stream| &stream.groups);
    let owners: Vec<_> = groups.filter_map(|(name, it)| it.find(UNDELIVERED).map(|at| (name.clone(), at))).collect();
    for (name, owner) in owners {
        let Some(group) = edit(ctx.space, key).and_then(|stream| stream.groups.get_mut(&name)) else { continue };
        let mut ids = deleted.to_vec();
        ids.retain(|id| group.pending(*id).is_some_and(|pending| pending.owner == owner) && group.forget(*id));
        if group.consumer(owner).pending() > 0 {
            journal_ids(ctx, &[b"XACK", key.bytes, &name], &ids, &[]);
        } else {
            group.remove_consumer(UNDELIVERED);
            ctx.effects.rewrite(ctx.space.db, &[b"XGROUP", b"DELCONSUMER", key.bytes, &name, UNDELIVERED]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_numbers_end_in_their_writer() {
        let next = [0, 7, 8, 10_000_000_008, u64::MAX].map(|least| sequence(Writer(7), least));
        assert_eq!(next, [Some(7), Some(7), Some(10_000_000_007), Some(20_000_000_007), None]);
    }
}
