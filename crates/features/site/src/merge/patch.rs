//! Merges a long string that has come as a patch. The cells are merged without their values, and the key is changed in place.

use crate::crdt::patch::Patch;
use crate::crdt::{Kind, Root};
use command::context::Context;
use command::effects::class;
use keyspace::shadow::ROOT;
use keyspace::{Key, Space};
use structures::number;

use super::apply::journal;
use crate::shadow;

/// Whether the merge needs no value but the one that is here, with or without the patch.
pub(crate) fn fits(space: &Space<'_>, key: &Key<'_>, theirs: &Root, patch: &Patch) -> bool {
    let mine = shadow::read::<Root>(space, key, ROOT).state;
    // An extension can bring an expired value back.
    if mine.string.expired().or(theirs.string.expired()).is_some() {
        return false;
    }
    let len = space.stored(key).and_then(|view| view.string().ok()).map(|string| string.len());
    let mut merged = theirs.string.clone();
    merged.merge(&mine.string);
    let Some((from, len)) = mine.string.plain_dot().zip(len).filter(|_| shadow::describes(&mine, Kind::String)) else {
        return space.stored(key).is_none() && !merged.is_live();
    };
    !merged.is_live() || merged.plain_dot().is_some_and(|to| to == from || patch.leads((from, len), to))
}

pub(super) fn apply(ctx: &mut Context<'_, '_>, key: &Key<'_>, patch: &Patch) {
    let len = ctx.space.stored(key).and_then(|view| view.string().ok()).map_or(0, |string| string.len());
    let grows = len < patch.len;
    if grows {
        // As `SETBIT` pads it, so that a bitmap becomes sparse here and on replicas as it did at the writer's site.
        _ = ctx.space.edit_string(key, None, |string| string.pad(patch.len));
        journal(ctx, "setbit", key, [number::unsigned(patch.len as u64 * 8 - 1).as_bytes(), b"0"]);
    }
    for (offset, bytes) in &patch.parts {
        _ = ctx.space.edit_string(key, Some(*offset..offset + bytes.len()), |string| string.write_at(*offset, bytes));
        journal(ctx, "setrange", key, [number::unsigned(*offset as u64).as_bytes(), bytes]);
    }
    if grows || !patch.parts.is_empty() {
        ctx.changed(key, class::STRING, "set", 1);
    }
}
