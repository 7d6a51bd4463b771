//! HIMPORT: many hashes with the same fields, whose names are said once.
//!
//! ```text
//!   HIMPORT PREPARE u name email     the connection remembers the names under `u`
//!   HIMPORT SET user:1 u ann a@b     ─► HIMPORT SET user:1 "" name ann email a@b     what the data command is given
//! ```
//!
//! A data command knows no client, so the names are put between the values before the command runs, or is queued
//! (`run/executor/fieldsets.rs`). A script has fieldsets of its own, which end with it.

use resp::error;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] =
    &[free("himport|discard", discard), free("himport|discardall", discard_all), free("himport|prepare", prepare)];

/// Sets of fields that one connection may have.
const MOST: usize = 1000;

fn prepare(call: &mut Call<'_, '_>) -> Done {
    let args = call.args;
    let name = args.at(2);
    if name.is_empty() {
        return Err(error::hash::FIELDSET_NAME);
    }
    let fields: Box<[Box<[u8]>]> = args.from(3).iter().map(Into::into).collect();
    let mut sorted: Vec<&[u8]> = args.from(3).iter().collect();
    sorted.sort_unstable();
    if sorted.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(error::hash::FIELDSET_TWICE);
    }
    let known = call.client.fieldsets.get_or_insert_default();
    if known.len() >= MOST && !known.contains_key(name) {
        return Err(error::hash::FIELDSETS);
    }
    known.insert(name.into(), fields);
    call.client.out.ok();
    Ok(())
}

fn discard(call: &mut Call<'_, '_>) -> Done {
    let was_there = call.client.fieldsets.as_mut().is_some_and(|known| known.remove(call.args.at(2)).is_some());
    call.client.out.integer(i64::from(was_there));
    Ok(())
}

fn discard_all(call: &mut Call<'_, '_>) -> Done {
    let count = call.client.fieldsets.take().map_or(0, |known| known.len());
    call.client.out.length(count);
    Ok(())
}
