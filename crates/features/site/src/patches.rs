//! Remembers which bytes of long strings have changed, so that a link can send those alone.
//!
//! It is a bounded cache for each shard. A string that is not in it is sent whole.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::crdt::patch::{MAX_PADDING, Patch};
use crate::crdt::{Dot, Stamp, Writer};
use keyspace::{Key, Space};

use crate::Site;

/// A shorter string is always sent whole.
pub(crate) const LONG: usize = 512;

/// The changed ranges that a node remembers, and the least for one shard.
const RANGES: usize = 1 << 16;
const RANGES_PER_SHARD: usize = 1 << 12;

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

/// Makes the patches for one receiver. A wrong guess about what it has costs a round trip, and nothing else.
pub(crate) struct Patcher<'p> {
    pub site: &'p Site,
    pub receiver: Writer,
    /// The writes before this have been sent.
    pub sent: Stamp,
}

impl Patcher<'_> {
    fn has(&self, dot: Dot) -> bool {
        dot.born < self.sent || dot.writer == self.receiver
    }

    /// The patch for a plain string that was written by `dot`, if that is worth it.
    pub fn patch(&self, space: &Space<'_>, key: &Key<'_>, dot: Dot) -> Option<Patch> {
        let string = space.stored(key)?.string().ok().filter(|string| string.len() >= LONG)?;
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
        let parts = |bytes: &[u8]| ranges.iter().map(|range| (range.start, bytes[range.clone()].to_vec())).collect();
        (carried <= len / 2 && len <= base_len + carried + MAX_PADDING).then(|| Patch {
            base,
            len,
            parts: string.with_bytes(parts),
        })
    }
}
