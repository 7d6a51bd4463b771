//! Remembers which bytes of long strings have changed, so that a link can send those alone.
//!
//! It is a bounded cache for each shard. A string that is not in it is sent whole.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::crdt::patch::{MAX_PADDING, Patch};
use crate::crdt::{Cancelled, Cell, Dot, Stamp, Writer};
use keyspace::{Key, Space};
use newtypes::Slot;
use structures::hyperloglog;
use value::{Bitmap, StringRef};

use crate::Site;

/// A shorter string is always sent whole.
pub(crate) const LONG: usize = 512;

/// The changed ranges that a node remembers, and the least for one shard.
const RANGES: usize = 1 << 16;
const RANGES_PER_SHARD: usize = 1 << 12;

/// For how long the strings of a slot are sent whole after a patch has missed its value.
const MISSED_MS: u64 = 5_000;

/// After so many refusals, a round is repeated without any patch.
const MAX_REFUSALS: u32 = 3;

/// For how long after another site's write a HyperLogLog counts as written by several sites.
const SHARED_MS: i64 = 10_000;

/// A part of a write that has changed a string in place.
struct Step {
    base: Dot,
    base_len: usize,
    range: Range<usize>,
}

/// The steps of each string, by the dot of its latest write.
#[derive(Default)]
pub(crate) struct EditLog {
    strings: BTreeMap<Dot, VecDeque<Step>>,
    steps: usize,
}

impl EditLog {
    /// Forgets the writes before `stamp`.
    pub fn trim(&mut self, stamp: Stamp) {
        self.strings = self.strings.split_off(&Dot { born: stamp, writer: Writer::NONE });
        self.steps = self.strings.values().map(VecDeque::len).sum();
    }

    /// Forgets the oldest write to the string that has been unchanged for longest.
    fn drop_oldest(&mut self) {
        let Some(mut entry) = self.strings.first_entry() else { return };
        let base = entry.get().front().map(|step| step.base);
        while entry.get_mut().pop_front_if(|step| Some(step.base) == base).is_some() {
            self.steps -= 1;
        }
        if entry.get().is_empty() {
            entry.remove();
        }
    }
}

impl Site {
    /// Write `dot` has changed at most these ranges of the value of `base`, and may have added zero bytes.
    pub(crate) fn note_edit(&self, key: &Key<'_>, (base, base_len): (Dot, usize), dot: Dot, ranges: Vec<Range<usize>>) {
        let mut log = self.edits[self.map.of(key.hash).index()].lock();
        let mut steps = log.strings.remove(&base).unwrap_or_default();
        log.steps += ranges.len().max(1);
        let unchanged = ranges.is_empty().then_some(0..0);
        steps.extend(ranges.into_iter().chain(unchanged).map(|range| Step { base, base_len, range }));
        log.strings.insert(dot, steps);
        while log.steps > RANGES_PER_SHARD.max(RANGES / self.edits.len()) {
            log.drop_oldest();
        }
    }
}

/// The patches that one receiver has refused.
#[derive(Default)]
pub(crate) struct Misses {
    /// Until when strings are sent whole, by slot.
    until_ms: BTreeMap<u16, u64>,
    /// The rounds that were refused since the last one was accepted.
    refusals: u32,
}

impl Misses {
    pub fn note_refused(&mut self, slot: u16, now_ms: u64) {
        self.until_ms.retain(|_, until_ms| now_ms < *until_ms);
        self.until_ms.insert(slot, now_ms + MISSED_MS);
        self.refusals += 1;
    }

    pub fn note_accepted(&mut self) {
        self.refusals = 0;
    }

    fn allow(&self, key: &[u8], now_ms: u64) -> bool {
        let is_off = || self.until_ms.get(&Slot::of(key).number()).is_some_and(|until_ms| now_ms < *until_ms);
        self.refusals < MAX_REFUSALS && (self.until_ms.is_empty() || !is_off())
    }
}

pub(crate) fn is_hyperloglog(space: &Space<'_>, key: &Key<'_>) -> bool {
    space
        .stored(key)
        .and_then(|view| view.string().ok())
        .is_some_and(|it| matches!(it, StringRef::Bytes(bytes) if hyperloglog::is_one(bytes)))
}

/// The stamps before which a receiver has been sent the writes of this node, and probably has those of others.
#[derive(Clone, Copy, Default)]
pub(crate) struct Delivered {
    own: Stamp,
    others: Stamp,
}

impl Delivered {
    pub fn before(stamp: Stamp) -> Self {
        Delivered { own: stamp, others: stamp }
    }

    /// The change lists were read to their ends. Without a cut, a write with an earlier stamp may be in progress.
    pub fn advance(&mut self, stamp: Stamp, is_cut: bool) {
        *self = Delivered { own: if is_cut { stamp } else { self.own }, others: stamp };
    }
}

/// Makes the patches for one receiver. A wrong guess about what it has costs a round trip, and nothing else.
#[derive(Clone, Copy)]
pub(crate) struct Patcher<'p> {
    pub site: &'p Site,
    pub receiver: Writer,
    pub misses: &'p Misses,
    pub now_ms: u64,
    pub sent: Delivered,
}

impl Patcher<'_> {
    fn has(&self, dot: Dot) -> bool {
        let sent = if dot.writer == self.site.writer() { self.sent.own } else { self.sent.others };
        dot.born < sent || dot.writer == self.receiver
    }

    /// False for a while after the receiver has refused a patch in the key's slot.
    pub fn allows(&self, key: &[u8]) -> bool {
        self.misses.allow(key, self.now_ms)
    }

    /// The patch for a string, if that is worth it.
    pub fn patch(&self, space: &Space<'_>, key: &Key<'_>, cell: &Cell) -> Option<Patch> {
        let string = space.stored(key)?.string().ok().filter(|string| string.len() >= LONG)?;
        let dot = cell.plain_dot().filter(|_| self.allows(key.bytes))?;
        let is_rival = |it: Cancelled| match it {
            Cancelled::Write(it) => it.writer != dot.writer && dot.born.millis() < it.born.millis() + SHARED_MS,
            Cancelled::Increments(_) => false,
        };
        // A patch would often miss, and the dictionary saves as much.
        if cell.cancelled().any(is_rival) && is_hyperloglog(space, key) {
            return None;
        }
        let len = string.len();
        if self.has(dot) {
            return Some(Patch { base: dot, len, parts: Vec::new() });
        }
        let log = self.site.edits[self.site.map.of(key.hash).index()].lock();
        let steps = log.strings.get(&dot)?;
        let Step { base, base_len, .. } = *steps.iter().rfind(|step| self.has(step.base))?;
        let ranges = steps.iter().rev().take_while(|step| step.base >= base);
        let mut ranges: Vec<_> =
            ranges.map(|it| it.range.start..it.range.end.min(len)).filter(|it| !it.is_empty()).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        ranges.dedup_by(|next, last| {
            let touches = next.start <= last.end;
            if touches {
                last.end = last.end.max(next.end);
            }
            touches
        });
        let carried: usize = ranges.iter().map(|range| range.len()).sum();
        let parts =
            |string: Bitmap<'_>| ranges.iter().map(|it| (it.start, string.part(it.clone()).into_owned())).collect();
        (carried <= len / 2 && len <= base_len + carried + MAX_PADDING).then(|| Patch {
            base,
            len,
            parts: parts(string.bitmap()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_patch_stops_those_of_its_slot_and_a_round_is_not_refused_for_ever() {
        let allowed = |misses: &Misses, now_ms| [b"a", b"b"].map(|key| misses.allow(key, now_ms));
        let mut misses = Misses::default();
        misses.note_refused(Slot::of(b"a").number(), 0);
        assert_eq!([allowed(&misses, 1), allowed(&misses, MISSED_MS)], [[false, true], [true, true]]);
        (1..MAX_REFUSALS).for_each(|slot| misses.note_refused(slot as u16, 0));
        assert_eq!(allowed(&misses, MISSED_MS), [false; 2]);
        misses.note_accepted();
        assert_eq!(allowed(&misses, 1), [false, true]);
    }
}
