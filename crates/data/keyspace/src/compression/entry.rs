//! Which entries are eligible for compression, and how their representation is replaced.

use structures::entry::{Entry, Payload};
use structures::footprint::Footprint;
use structures::table::FoundMut;
use structures::undo::Record;
use value::compression::Outcome;
use value::{RawString, StringRef, Value};

use crate::{DbIndex, Key, Shard};

/// A shorter string saves too little.
pub(super) const MIN_LEN: usize = 256;
/// A longer one would hold its shard for too long on each read.
const MAX_LEN: usize = 64 << 10;

/// The tag of an entry whose compression has saved nothing. Any change of its value clears it.
const TRIED: u8 = 1;

/// Notes that a string is edited in place.
#[inline]
pub(crate) fn note_edit(found: &mut FoundMut<'_, Entry<Value>>) {
    if was_tried(found.get()) {
        found.get_mut().set_tags(0);
    }
}

pub(super) fn was_tried(entry: &Entry<Value>) -> bool {
    entry.tags() & TRIED != 0
}

/// The entry's string, if its representation may be replaced.
pub(super) fn replaceable(entry: &Entry<Value>) -> Option<StringRef<'_>> {
    match entry.payload() {
        Payload::Bytes { bytes, raw } if !raw || bytes.len() >= MIN_LEN => Some(StringRef::Bytes(bytes)),
        Payload::Value(Value::Raw(raw)) if !raw.is_recording() && raw.len() <= MAX_LEN => Some(raw.string()),
        _ => None,
    }
}

/// The entry's string, if it is not compressed and worth an attempt.
pub(super) fn eligible(entry: &Entry<Value>) -> Option<StringRef<'_>> {
    replaceable(entry).filter(|string| match string {
        StringRef::Bytes(bytes) => bytes.len() >= MIN_LEN && !structures::hyperloglog::is_one(bytes),
        StringRef::Sparse(string) => string.memory() >= MIN_LEN,
        StringRef::Int(_) | StringRef::Id(_) | StringRef::Compressed(_) => false,
    })
}

/// Stores the result of compressing the entry's string, and returns the bytes saved.
pub(super) fn store(entry: &mut Entry<Value>, outcome: Outcome) -> usize {
    let before = entry.footprint();
    match (outcome, replaceable(entry)) {
        (Outcome::Untrained, _) => {}
        (Outcome::Rejected, _) => entry.set_tags(TRIED),
        (Outcome::Compressed(new), Some(StringRef::Compressed(old))) if !new.improves_on(old) => entry.set_tags(TRIED),
        (Outcome::Compressed(new), Some(StringRef::Sparse(old))) if new.memory() >= old.memory() => {
            entry.set_tags(TRIED)
        }
        (Outcome::Compressed(new), _) => drop(entry.set_value(Value::Raw(RawString::from(new)))),
    }
    before.saturating_sub(entry.footprint())
}

impl Shard {
    /// Lets `f` change the representation of an entry. The caller publishes the shard's counts.
    pub(super) fn represent<R>(
        &mut self,
        db: DbIndex,
        key: &Key<'_>,
        f: impl FnOnce(&mut Entry<Value>) -> R,
    ) -> Option<R> {
        let mut found = self.parts(db, key.hash).0.find_mut(key.hash, key.bytes, &mut ())?;
        Some(f(found.get_mut()))
    }
}
