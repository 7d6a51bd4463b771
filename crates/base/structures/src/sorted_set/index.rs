//! From 32 bits of a member's hash to the number of its leaf, in about 6 bytes a member.
//!
//! The top bits of a hash choose a *segment*, by linear hashing: the segments split in turn as the index grows. A segment is a
//! table with linear probing, in hash order, with the size that its own slots need.
//!
//! ```text
//!   a slot:  │ the hash without the bits of its segment │ leaf number │     5 bytes; all ones if it is empty
//! ```
//!
//! When a set doubles, a slot needs one bit less for the hash and one more for the leaf. So no resize reads a member. A segment
//! gets wider slots only if leaves have fewer than four rows on average.
//!
//! Invariants:
//! 1. A slot is at or after its home, without an empty one in between. The last slot is empty, so nothing wraps around.
//! 2. Members with the same hash in the same leaf have equal slots, one each.

use smallvec::SmallVec;

use super::slab::Slab;
use super::tree::LeafId;
use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::packed::size_class;

/// A segment splits when the average is above this, and two merge when it is below a third of it.
const SEGMENT: usize = 512;
const NARROW: usize = 5;
/// Lets the last slot be read as a word.
const PADDING: usize = 8 - NARROW;

type Slots = [(u32, LeafId)];

/// The hashes of a segment, as a node of a binary tree: a one, followed by their common top bits.
type Prefix = u64;

/// The number of a segment. Its lower half keeps it when it splits.
#[inline]
fn number_of(prefix: Prefix) -> u32 {
    (prefix >> (prefix.trailing_zeros() + 1)) as u32
}

#[derive(Clone)]
struct Segment {
    bytes: Box<[u8]>,
    len: u32,
    homes: u32,
    depth: u8,
    width: u8,
}

/// The width of slots that have room for any number of a leaf.
fn width_for(depth: u32, leaves: u32) -> usize {
    ((32 - depth + leaves.bit_width()).div_ceil(8) as usize).max(NARROW)
}

/// The bytes of a segment that can take one more slot.
fn bytes_for(len: usize, width: usize) -> usize {
    size_class((len + len / 6 + 3) * width + PADDING)
}

impl Segment {
    /// A segment of slots that are in hash order.
    fn new(depth: u32, slots: &Slots, leaves: u32) -> Segment {
        let width = width_for(depth, leaves);
        let bytes = vec![u8::MAX; bytes_for(slots.len(), width)].into();
        let mut segment = Segment { bytes, len: slots.len() as u32, homes: 0, depth: depth as u8, width: width as u8 };
        // The last homes need room after them. If the hashes crowd there, the homes move closer together.
        let spare = segment.capacity() - slots.len();
        let (limit, mut homes) =
            (segment.capacity() - 1 - (spare / 16).min(4), segment.capacity() - 1 - (spare / 4).min(12));
        while {
            segment.homes = homes as u32;
            !segment.fill(slots, limit * width)
        } {
            segment.bytes.fill(u8::MAX);
            homes = homes.saturating_sub(8);
        }
        segment
    }

    /// False if the slots do not end before the offset `limit`.
    fn fill(&mut self, slots: &Slots, limit: usize) -> bool {
        let (format, mut at) = (self.format(), 0);
        let bytes = &mut self.bytes[..];
        for &(hash, id) in slots {
            at = at.max(format.home(hash));
            if at >= limit {
                return false;
            }
            bytes[at..at + 8].copy_from_slice(&(format.slot(hash, id) | !format.empty).to_le_bytes());
            at += format.width;
        }
        true
    }

    #[inline]
    fn capacity(&self) -> usize {
        (self.bytes.len() - PADDING) / usize::from(self.width)
    }

    #[inline(always)]
    fn format(&self) -> Format {
        let (width, depth) = (usize::from(self.width), u32::from(self.depth));
        let (empty, id_bits) = (u64::MAX >> (64 - 8 * width), 8 * width as u32 + depth - 32);
        Format { width, depth, empty, id_bits, homes: self.homes.into() }
    }

    #[inline(always)]
    fn word(&self, at: usize) -> u64 {
        u64::from_le_bytes(self.bytes[at..at + 8].try_into().expect("eight bytes"))
    }

    #[inline(always)]
    fn write(&mut self, format: Format, at: usize, slot: u64) {
        let word = self.word(at) & !format.empty | slot;
        self.bytes[at..at + 8].copy_from_slice(&word.to_le_bytes());
    }

    /// The offset of the first slot from the home on that is not below `hash`.
    #[inline(always)]
    fn seek(&self, format: Format, hash: u32) -> usize {
        let (mut at, lowest) = (format.home(hash), format.slot(hash, 0));
        while self.word(at) & format.empty < lowest {
            at += format.width;
        }
        at
    }

    /// The offset of a slot that exists.
    #[inline(always)]
    fn find(&self, format: Format, hash: u32, id: LeafId) -> usize {
        let (mut at, slot) = (format.home(hash), format.slot(hash, id));
        while self.word(at) & format.empty != slot {
            at += format.width;
        }
        at
    }

    /// False if the segment must be rebuilt first.
    #[inline]
    fn insert(&mut self, hash: u32, id: LeafId) -> bool {
        let format = self.format();
        let at = self.seek(format, hash);
        let mut end = at;
        while self.word(end) & format.empty != format.empty {
            end += format.width;
        }
        let is_full = (self.len as usize + 2) * format.width * 8 > (self.bytes.len() - PADDING) * 7;
        if is_full || !format.takes(id) || end + 2 * format.width + PADDING > self.bytes.len() {
            return false;
        }
        self.bytes.copy_within(at..end, at + format.width);
        self.write(format, at, format.slot(hash, id));
        self.len += 1;
        true
    }

    #[inline]
    fn remove(&mut self, hash: u32, id: LeafId) {
        let format = self.format();
        let at = self.find(format, hash, id);
        let mut last = at;
        while let next = self.word(last + format.width) & format.empty
            && next != format.empty
            && format.home(format.hash(next)) <= last
        {
            last += format.width;
        }
        self.bytes.copy_within(at + format.width..last + format.width, at);
        self.write(format, last, format.empty);
        self.len -= 1;
    }

    /// Appends all slots. `own` is any hash of this segment.
    fn unpack(&self, own: u32, out: &mut Vec<(u32, LeafId)>) {
        let (format, mut len) = (self.format(), out.len());
        let top = own & !(u32::MAX >> format.depth);
        // Empty slots are written too, and overwritten, which saves a branch that no processor predicts.
        out.resize(len + self.len as usize + 1, (0, 0));
        for at in (0..self.capacity()).map(|slot| slot * format.width) {
            let slot = self.word(at) & format.empty;
            out[len] = (top | format.hash(slot), format.id(slot));
            len += usize::from(slot != format.empty);
        }
        out.truncate(len);
    }
}

/// How a segment stores its slots.
#[derive(Clone, Copy)]
struct Format {
    width: usize,
    depth: u32,
    empty: u64,
    id_bits: u32,
    homes: u64,
}

impl Format {
    /// An offset.
    #[inline(always)]
    fn home(self, hash: u32) -> usize {
        ((u64::from(hash << self.depth) * self.homes) >> 32) as usize * self.width
    }

    #[inline(always)]
    fn slot(self, hash: u32, id: LeafId) -> u64 {
        u64::from(hash) << self.id_bits & self.empty | u64::from(id)
    }

    /// Without the bits of the segment.
    #[inline(always)]
    fn hash(self, slot: u64) -> u32 {
        (slot >> self.id_bits) as u32
    }

    #[inline(always)]
    fn id(self, slot: u64) -> LeafId {
        (slot & !(u64::MAX << self.id_bits)) as LeafId
    }

    /// The highest number would make a slot of all ones.
    #[inline(always)]
    fn takes(self, id: LeafId) -> bool {
        (u64::from(id) + 1) >> self.id_bits == 0
    }
}

/// Its methods that can rebuild a segment take the number of `leaves`.
#[derive(Clone)]
pub(super) struct Index {
    segments: Slab<Segment>,
    /// The length of `segments`.
    count: u32,
    len: usize,
    /// Of all segments.
    bytes: usize,
}

impl Default for Index {
    fn default() -> Index {
        Index::from_slots(Vec::new(), 1)
    }
}

impl Index {
    pub(super) fn from_slots(mut slots: Vec<(u32, LeafId)>, leaves: u32) -> Index {
        slots.sort_unstable_by_key(|(hash, _)| *hash);
        let count = slots.len().div_ceil(SEGMENT).max(1) as u32;
        let mut segments = (0..count).map(|number| {
            // The leaves of a binary tree with `count` of them are its nodes from `count` to `2 * count - 1`.
            let mut prefix = 2 * Prefix::from(number) + 1;
            while prefix < count.into() {
                prefix *= 2;
            }
            let before = |prefix| slots.partition_point(|&(hash, _)| (1 << 32 | u64::from(hash)) < prefix);
            let shift = 32 - prefix.ilog2();
            Segment::new(prefix.ilog2(), &slots[before(prefix << shift)..before((prefix + 1) << shift)], leaves)
        });
        let mut slab = Slab::of(segments.next().expect("there is at least one"));
        segments.for_each(|segment| _ = slab.push(segment));
        Index { bytes: slab.iter().map(|segment| segment.bytes.len()).sum(), segments: slab, count, len: slots.len() }
    }

    #[inline(always)]
    fn number(&self, hash: u32) -> u32 {
        let prefix = (1 << 32 | u64::from(hash)) >> (32 - self.count.bit_width());
        number_of(if prefix < 2 * Prefix::from(self.count) { prefix } else { prefix / 2 })
    }

    /// The leaves that may have a member with this hash.
    #[inline(always)]
    pub(super) fn leaves_of(&self, hash: u32) -> impl Iterator<Item = LeafId> {
        let segment = &self.segments[self.number(hash)];
        let format = segment.format();
        let (mut at, lowest) = (segment.seek(format, hash), format.slot(hash, 0));
        std::iter::from_fn(move || {
            let slot = segment.word(at) & format.empty;
            at += format.width;
            ((slot ^ lowest) >> format.id_bits == 0 && slot != format.empty).then(|| format.id(slot))
        })
    }

    #[inline]
    pub(super) fn prefetch(&self, hash: u32) {
        let segment = &self.segments[self.number(hash)];
        crate::prefetch::prefetch(segment.bytes.as_ptr().wrapping_add(segment.format().home(hash)));
    }

    /// Whether a leaf's number fits the slots of every segment.
    pub(super) fn takes_anywhere(&self, id: LeafId) -> bool {
        width_for(self.count.ilog2(), id + 1) == NARROW
    }

    pub(super) fn insert(&mut self, hash: u32, id: LeafId, leaves: u32) {
        let number = self.number(hash);
        if !self.segments[number].insert(hash, id) {
            self.rebuild(hash, Some(id), leaves);
        }
        self.len += 1;
        if self.len > self.count as usize * SEGMENT {
            self.split(leaves);
        }
    }

    pub(super) fn remove(&mut self, hash: u32, id: LeafId, leaves: u32) {
        let number = self.number(hash);
        let segment = &mut self.segments[number];
        segment.remove(hash, id);
        let (len, bytes) = (segment.len as usize, segment.bytes.len());
        if len * NARROW * 2 < bytes && bytes_for(len, width_for(segment.depth.into(), leaves)) * 4 < bytes * 3 {
            self.rebuild(hash, None, leaves);
        }
        self.len -= 1;
        if self.len < (self.count as usize - 1) * (SEGMENT / 3) {
            self.merge(leaves);
        }
    }

    /// Notes that a member has moved to another leaf.
    pub(super) fn retarget(&mut self, hash: u32, from: LeafId, to: LeafId, leaves: u32) {
        let number = self.number(hash);
        let segment = &mut self.segments[number];
        let format = segment.format();
        if format.takes(to) {
            segment.write(format, segment.find(format, hash, from), format.slot(hash, to));
        } else {
            segment.remove(hash, from);
            self.rebuild(hash, Some(to), leaves);
        }
    }

    /// Resizes the segment of a hash, and adds a slot with that hash if there is a leaf.
    fn rebuild(&mut self, hash: u32, added: Option<LeafId>, leaves: u32) {
        let (number, mut slots) = (self.number(hash), Vec::new());
        self.segments[number].unpack(hash, &mut slots);
        if let Some(id) = added {
            slots.insert(slots.partition_point(|(other, _)| *other < hash), (hash, id));
        }
        self.replace(number, Segment::new(self.segments[number].depth.into(), &slots, leaves));
    }

    fn replace(&mut self, number: u32, new: Segment) {
        self.bytes += new.bytes.len();
        self.bytes -= std::mem::replace(&mut self.segments[number], new).bytes.len();
    }

    fn split(&mut self, leaves: u32) {
        let (prefix, mut slots) = (Prefix::from(self.count), Vec::new());
        let depth = prefix.ilog2() + 1;
        let middle = ((2 * prefix + 1) << (32 - depth)) as u32;
        self.segments[number_of(prefix)].unpack(middle, &mut slots);
        let (lower, upper) = slots.split_at(slots.partition_point(|(hash, _)| *hash < middle));
        self.replace(number_of(prefix), Segment::new(depth, lower, leaves));
        let upper = Segment::new(depth, upper, leaves);
        self.bytes += upper.bytes.len();
        self.count = self.segments.push(upper) + 1;
    }

    /// Reverts the last split, unless that would take more memory.
    fn merge(&mut self, leaves: u32) {
        let (last, mut slots) = (self.count - 1, Vec::new());
        let (number, depth) = (number_of(last.into()), last.ilog2());
        let (lower, upper) = (&self.segments[number], &self.segments[last]);
        if bytes_for((lower.len + upper.len) as usize, width_for(depth, leaves))
            <= lower.bytes.len() + upper.bytes.len()
        {
            let middle = ((2 * Prefix::from(last) + 1) << (31 - depth)) as u32;
            lower.unpack(middle - 1, &mut slots);
            upper.unpack(middle, &mut slots);
            self.replace(number, Segment::new(depth, &slots, leaves));
            self.bytes -= self.segments.swap_remove(last).bytes.len();
            self.count = last;
        }
    }

    /// Shows the distinct slots from a hash on, a few at a time, until there were `count`. Returns the next hash, or 0 at the end.
    ///
    /// A step is an aligned range of hashes with two to four slots on average, so a result has few significant bits.
    pub(super) fn scan(&self, mut from: u32, count: usize, mut f: impl FnMut(&Slots)) -> u32 {
        let step = u32::MAX >> (self.len / 2).max(self.count as usize * 2).ilog2().min(31);
        let (mut slots, mut shown) = (SmallVec::<(u32, LeafId), 32>::new(), 0);
        loop {
            let (segment, last, start) = (&self.segments[self.number(from)], from | step, slots.len());
            let format = segment.format();
            let top = from & !(u32::MAX >> format.depth);
            let mut at = segment.seek(format, from);
            loop {
                let slot = segment.word(at) & format.empty;
                let found = (top | format.hash(slot), format.id(slot));
                if if slot == format.empty { at >= format.home(last) } else { found.0 > last } {
                    break;
                }
                if slot != format.empty && !slots[start..].contains(&found) {
                    slots.push(found);
                }
                at += format.width;
            }
            (from, shown) = (last.wrapping_add(1), shown + slots.len() - start);
            let is_done = from == 0 || shown >= count;
            if is_done || slots.len() >= 16 {
                f(&slots);
                slots.clear();
            }
            if is_done {
                return from;
            }
        }
    }

    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.segments.defrag(defrag, |segment, defrag| defrag.slice(&mut segment.bytes));
    }

    pub(super) fn check(&self, len: usize) {
        let sum = |measure: fn(&Segment) -> usize| self.segments.iter().map(measure).sum::<usize>();
        assert_eq!((self.len, sum(|it| it.len as usize), sum(|it| it.bytes.len())), (len, len, self.bytes));
    }
}

impl Footprint for Index {
    #[inline]
    fn footprint(&self) -> usize {
        self.bytes + self.segments.footprint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    /// Real hashes rarely collide or crowd, and real sets rarely need wide slots.
    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn equal_and_extreme_hashes_and_high_leaf_numbers_are_kept() {
        let (mut random, mut index, mut model, mut leaves) = (Random::new(1), Index::default(), Vec::new(), 1);
        for step in 0..12_000 {
            leaves = if step == 4000 { 1 << 30 } else { leaves + u32::from(step % 8 == 0) };
            let (draw, id) = (random.draw(), leaves - 1 - random.draw() as u32 % leaves.min(3));
            let (at, before) = ((draw >> 8) as usize % model.len().max(1), index.footprint());
            if model.is_empty() || step < 6000 && draw % 4 < 2 {
                let hash = (draw >> 32) as u32;
                let hash = [0, u32::MAX, hash | 0xffff << 16].get(at % 50).copied().unwrap_or(hash);
                index.insert(hash, id, leaves);
                model.push((hash, id));
            } else if draw % 4 == 2 || step < 6000 && step % 4 > 0 {
                index.retarget(model[at].0, model[at].1, id, leaves);
                model[at].1 = id;
            } else {
                let (hash, id) = model.swap_remove(at);
                index.remove(hash, id, leaves);
                assert!(index.footprint() <= before);
            }
            if step % 1000 == 999 {
                index.check(model.len());
                assert!(model.iter().all(|&(hash, id)| index.leaves_of(hash).any(|found| found == id)));
                let (mut all, mut wanted) = (Vec::<(u32, LeafId)>::new(), model.clone());
                assert_eq!(index.scan(0, usize::MAX, |slots| all.extend(slots)), 0);
                all.sort_unstable();
                wanted.sort_unstable();
                wanted.dedup();
                assert_eq!(all, wanted);
            }
        }
        assert_eq!(index.count, 1);
    }
}
