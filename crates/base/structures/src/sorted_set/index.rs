//! From 32 bits of a member's hash to the number of its leaf, in about 6 bytes a member.
//!
//! The top bits of a hash choose a *segment*, by linear hashing: the segments split in turn as the index grows. A segment is a
//! table with linear probing, in hash order, with the size that its own slots need.
//!
//! ```text
//!   a slot:  │ the hash without the bits of its segment │ leaf number │     40 bits; all ones if it is empty
//! ```
//!
//! When a set doubles, a slot needs one bit less for the hash and one more for the leaf. So no resize reads a member.
//!
//! Invariants:
//! 1. A slot is at or after its home, without an empty one in between. The last slot is empty, so nothing wraps around.
//! 2. There is a segment for every [`LEAVES`] leaves, so that any leaf's number fits any slot.
//! 3. Members with the same hash in the same leaf have equal slots, one each.
//! 4. The low byte of a hash is not 0xff, so that no slot looks empty.

use smallvec::SmallVec;

use super::slab::{Slab, bytes_of};
use super::tree::LeafId;
use crate::defrag::Defrag;
use crate::footprint::Footprint;

/// A segment splits when the average is above this, and two merge when it is below a third of it.
const SEGMENT: usize = 512;
const LEAVES: u32 = 128;

/// The part of a hash that the index has. Its low byte is the tag of the row.
#[inline]
pub(super) fn short_hash(hash: u64) -> u32 {
    let hash = (hash >> 32) as u32;
    hash - u32::from(hash as u8 == 0xff)
}

/// The hashes of a segment, as a node of a binary tree: a one, followed by their common top bits.
type Prefix = u64;

/// The number of a segment. Its lower half keeps it when it splits.
#[inline]
fn number_of(prefix: Prefix) -> u32 {
    (prefix >> (prefix.trailing_zeros() + 1)) as u32
}

#[derive(Clone, Copy, PartialEq)]
#[repr(C, packed)]
struct Slot {
    /// The hash, shifted left by the segment's depth, and below it the leaf's number without its low byte.
    high: u32,
    low: u8,
}

impl Slot {
    const EMPTY: Slot = Slot { high: u32::MAX, low: u8::MAX };

    #[inline(always)]
    fn new(hash: u32, id: LeafId, depth: u32) -> Slot {
        Slot { high: hash << depth | id >> 8, low: id as u8 }
    }

    #[inline(always)]
    fn is_empty(&self) -> bool {
        self.high == u32::MAX
    }

    #[inline(always)]
    fn id(&self, depth: u32) -> LeafId {
        (self.high & !(u32::MAX << depth)) << 8 | u32::from(self.low)
    }
}

#[derive(Clone)]
struct Segment {
    slots: Box<[Slot]>,
    len: u32,
    homes: u32,
    depth: u32,
    /// The lowest hash.
    start: u32,
}

/// The slots of a segment that can take one more.
fn capacity_for(len: usize) -> usize {
    bytes_of::<Slot>(len + len / 6 + 3) / size_of::<Slot>()
}

impl Segment {
    /// A segment of `len` slots that are in hash order.
    #[inline(always)]
    fn new(prefix: Prefix, len: usize, slots: impl Iterator<Item = Slot> + Clone) -> Segment {
        let (capacity, depth) = (capacity_for(len), prefix.ilog2());
        // The last homes need room after them. If the hashes crowd there, the homes move closer together.
        let spare = capacity - len;
        let (limit, homes) = (capacity - 1 - (spare / 16).min(4), (capacity - 1 - (spare / 4).min(16)) as u32);
        let start = (prefix << (32 - depth)) as u32;
        let mut segment = Segment { slots: Box::default(), len: len as u32, homes, depth, start };
        loop {
            let (mut all, mut at) = (vec![Slot::EMPTY; capacity], 0);
            let usable = &mut all[..limit];
            let fits = slots.clone().all(|slot| {
                at = at.max(segment.home(slot)) + 1;
                usable.get_mut(at - 1).map(|place| *place = slot).is_some()
            });
            if fits {
                return Segment { slots: all.into(), ..segment };
            }
            segment.homes = segment.homes.saturating_sub(8);
        }
    }

    fn prefix(&self) -> Prefix {
        (1 << 32 | u64::from(self.start)) >> (32 - self.depth)
    }

    fn bytes(&self) -> usize {
        bytes_of::<Slot>(self.slots.len())
    }

    #[inline(always)]
    fn home(&self, slot: Slot) -> usize {
        ((u64::from(slot.high & u32::MAX << self.depth) * u64::from(self.homes)) >> 32) as usize
    }

    #[inline(always)]
    fn hash(&self, slot: &Slot) -> u32 {
        self.start | slot.high >> self.depth
    }

    /// The place of the first slot from the home on that is not below `hash`.
    #[inline(always)]
    fn seek(&self, hash: u32) -> usize {
        let lowest = Slot::new(hash, 0, self.depth);
        let home = self.home(lowest);
        home + self.slots[home..].iter().take_while(|slot| slot.high < lowest.high).count()
    }

    /// The place of a slot that exists.
    #[inline(always)]
    fn find(&self, hash: u32, id: LeafId) -> usize {
        let wanted = Slot::new(hash, id, self.depth);
        let home = self.home(wanted);
        home + self.slots[home..].iter().position(|slot| *slot == wanted).expect("each row has a slot")
    }

    #[inline(always)]
    fn used(&self) -> impl Iterator<Item = Slot> + Clone {
        self.slots.iter().filter(|slot| !slot.is_empty()).copied()
    }

    /// Its slots in the form of another depth.
    fn at_depth(&self, depth: u32) -> impl Iterator<Item = Slot> + Clone {
        self.used().map(move |slot| Slot::new(self.hash(&slot), slot.id(self.depth), depth))
    }

    /// With the size that its slots need, and an empty one at the end.
    fn resized(&self) -> Segment {
        Segment::new(self.prefix(), self.len as usize, self.used())
    }

    /// Returns whether the segment must be resized now.
    #[inline]
    fn insert(&mut self, hash: u32, id: LeafId) -> bool {
        let at = self.seek(hash);
        let end = at + self.slots[at..].iter().take_while(|slot| !slot.is_empty()).count();
        self.slots.copy_within(at..end, at + 1);
        self.slots[at] = Slot::new(hash, id, self.depth);
        self.len += 1;
        end + 1 == self.slots.len() || self.len as usize * 8 > self.slots.len() * 7
    }

    #[inline]
    fn remove(&mut self, hash: u32, id: LeafId) {
        let at = self.find(hash, id);
        let is_displaced = |&(slot, before): &(&Slot, usize)| !slot.is_empty() && self.home(*slot) <= before;
        let last = at + self.slots[at + 1..].iter().zip(at..).take_while(is_displaced).count();
        self.slots.copy_within(at + 1..last + 1, at);
        self.slots[last] = Slot::EMPTY;
        self.len -= 1;
    }
}

#[derive(Clone)]
pub(super) struct Index {
    segments: Slab<Segment>,
    /// The length of `segments`.
    count: u32,
    len: usize,
    leaves: u32,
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
        let count = (slots.len().div_ceil(SEGMENT) as u32).max(leaves.div_ceil(LEAVES));
        let mut segments = (0..count).map(|number| {
            // The leaves of a binary tree with `count` of them are its nodes from `count` to `2 * count - 1`.
            let mut prefix = 2 * Prefix::from(number) + 1;
            while prefix < count.into() {
                prefix *= 2;
            }
            let depth = prefix.ilog2();
            let before =
                |prefix| slots.partition_point(|&(hash, _)| (1 << 32 | u64::from(hash)) >> (32 - depth) < prefix);
            let own = &slots[before(prefix)..before(prefix + 1)];
            Segment::new(prefix, own.len(), own.iter().map(|&(hash, id)| Slot::new(hash, id, depth)))
        });
        let mut slab = Slab::of(segments.next().expect("there is at least one"));
        segments.for_each(|segment| _ = slab.push(segment));
        Index { bytes: slab.iter().map(Segment::bytes).sum(), segments: slab, count, len: slots.len(), leaves }
    }

    #[inline(always)]
    fn number(&self, hash: u32) -> u32 {
        let prefix = (1 << 32 | u64::from(hash)) >> (31 - (self.count | 1).ilog2());
        number_of(if prefix < 2 * Prefix::from(self.count) { prefix } else { prefix / 2 })
    }

    /// The leaves that may have a member with this hash.
    #[inline(always)]
    pub(super) fn leaves_of(&self, hash: u32) -> impl Iterator<Item = LeafId> {
        let segment = &self.segments[self.number(hash)];
        let slots = segment.slots[segment.seek(hash)..].iter();
        slots.take_while(move |slot| segment.hash(slot) == hash).map(|slot| slot.id(segment.depth))
    }

    #[inline]
    pub(super) fn prefetch(&self, hash: u32) {
        let segment = &self.segments[self.number(hash)];
        let home = segment.home(Slot::new(hash, 0, segment.depth));
        crate::prefetch::prefetch(segment.slots.as_ptr().wrapping_add(home).cast());
    }

    /// To be called before a slot gets the number of a new leaf, and after the last slot has lost that of an old one.
    pub(super) fn set_leaves(&mut self, leaves: u32) {
        self.leaves = leaves;
        if leaves > self.count * LEAVES {
            self.split();
        }
    }

    pub(super) fn insert(&mut self, hash: u32, id: LeafId) {
        let number = self.number(hash);
        if self.segments[number].insert(hash, id) {
            self.resize(number);
        }
        self.len += 1;
        if self.len > self.count as usize * SEGMENT {
            self.split();
        }
    }

    pub(super) fn remove(&mut self, hash: u32, id: LeafId) {
        let number = self.number(hash);
        let segment = &mut self.segments[number];
        segment.remove(hash, id);
        let (len, capacity) = (segment.len as usize, segment.slots.len());
        if len * 2 < capacity && capacity_for(len) * 4 < capacity * 3 {
            self.resize(number);
        }
        self.len -= 1;
        if self.len < (self.count as usize - 1) * (SEGMENT / 3) && self.leaves < (self.count - 1) * (LEAVES / 2) {
            self.merge();
        }
    }

    /// Notes that a member has moved to another leaf.
    #[inline]
    pub(super) fn retarget(&mut self, hash: u32, from: LeafId, to: LeafId) {
        let number = self.number(hash);
        let segment = &mut self.segments[number];
        segment.slots[segment.find(hash, from)] = Slot::new(hash, to, segment.depth);
    }

    #[inline(never)]
    fn resize(&mut self, number: u32) {
        self.replace(number, self.segments[number].resized());
    }

    fn replace(&mut self, number: u32, new: Segment) {
        self.bytes += new.bytes();
        self.bytes -= std::mem::replace(&mut self.segments[number], new).bytes();
    }

    #[inline(never)]
    fn split(&mut self) {
        let prefix = Prefix::from(self.count);
        let old = &self.segments[number_of(prefix)];
        let (below, slots) = (old.used().take_while(|slot| slot.high >> 31 == 0).count(), old.at_depth(old.depth + 1));
        let upper = Segment::new(2 * prefix + 1, old.len as usize - below, slots.clone().skip(below));
        self.replace(number_of(prefix), Segment::new(2 * prefix, below, slots.take(below)));
        self.bytes += upper.bytes();
        self.count = self.segments.push(upper) + 1;
    }

    /// Reverts the last split, unless that would take more memory.
    #[inline(never)]
    fn merge(&mut self) {
        let last = self.count - 1;
        let (number, depth) = (number_of(last.into()), last.ilog2());
        let (lower, upper) = (&self.segments[number], &self.segments[last]);
        let len = (lower.len + upper.len) as usize;
        if bytes_of::<Slot>(capacity_for(len)) <= lower.bytes() + upper.bytes() {
            self.replace(number, Segment::new(last.into(), len, lower.at_depth(depth).chain(upper.at_depth(depth))));
            self.bytes -= self.segments.swap_remove(last).bytes();
            self.count = last;
        }
    }

    /// Shows the distinct slots from a hash on, a few at a time, until there were `count`. Returns the next hash, or 0 at the end.
    ///
    /// A step is an aligned range of hashes with two to four slots on average, so a result has few significant bits.
    pub(super) fn scan(&self, mut from: u32, count: usize, mut f: impl FnMut(&[(u32, LeafId)])) -> u32 {
        let step = u32::MAX >> (self.len / 2).max(self.count as usize * 2).ilog2().min(31);
        let (mut found, mut shown) = (SmallVec::<(u32, LeafId), 32>::new(), 0);
        loop {
            let (segment, last, start) = (&self.segments[self.number(from)], from | step, found.len());
            let (first, last_home) = (segment.seek(from), segment.home(Slot::new(last, 0, segment.depth)));
            for (slot, at) in segment.slots[first..].iter().zip(first..) {
                let pair = (segment.hash(slot), slot.id(segment.depth));
                match slot.is_empty() {
                    true if at >= last_home => break,
                    false if pair.0 > last => break,
                    false if !found[start..].contains(&pair) => found.push(pair),
                    _ => {}
                }
            }
            (from, shown) = (last.wrapping_add(1), shown + found.len() - start);
            let is_done = from == 0 || shown >= count;
            if is_done || found.len() >= 16 {
                f(&found);
                found.clear();
            }
            if is_done {
                return from;
            }
        }
    }

    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.segments.defrag(defrag, |segment, defrag| defrag.slice(&mut segment.slots));
    }

    pub(super) fn check(&self, len: usize, leaves: u32) {
        let sum = |measure: fn(&Segment) -> usize| self.segments.iter().map(measure).sum::<usize>();
        assert_eq!((self.len, sum(|it| it.len as usize), sum(|it| it.used().count())), (len, len, len));
        assert_eq!((self.bytes, self.leaves), (sum(Segment::bytes), leaves));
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

    /// Real hashes rarely collide or crowd, and real leaves rarely have so few rows.
    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn equal_and_extreme_hashes_and_high_leaf_numbers_are_kept() {
        let (mut random, mut index, mut model, mut leaves) = (Random::new(1), Index::default(), Vec::new(), 1);
        for step in 0..12_000 {
            leaves += u32::from(step % 8 == 0 || (3000..6000).contains(&step));
            index.set_leaves(leaves);
            let (draw, id) = (random.draw(), leaves - 1 - random.draw() as u32 % leaves.min(3));
            let (at, before) = ((draw >> 8) as usize % model.len().max(1), index.footprint());
            if model.is_empty() || step < 6000 && draw % 4 < 2 {
                let hash = (draw >> 32) as u32;
                let hash = [0, u32::MAX, hash | 0xffff << 16].get(at % 50).copied().unwrap_or(hash);
                let hash = short_hash(u64::from(hash) << 32);
                index.insert(hash, id);
                model.push((hash, id));
            } else if draw % 4 == 2 || step < 6000 && step % 4 > 0 {
                index.retarget(model[at].0, model[at].1, id);
                model[at].1 = id;
            } else {
                let (hash, id) = model.swap_remove(at);
                index.remove(hash, id);
                assert!(index.footprint() <= before);
            }
            if step % 1000 == 999 {
                index.check(model.len(), leaves);
                assert!(model.iter().all(|&(hash, id)| index.leaves_of(hash).any(|found| found == id)));
                let (mut all, mut wanted) = (Vec::<(u32, LeafId)>::new(), model.clone());
                assert_eq!(index.scan(0, usize::MAX, |slots| all.extend(slots)), 0);
                all.sort_unstable();
                wanted.sort_unstable();
                wanted.dedup();
                assert_eq!(all, wanted);
            }
        }
    }
}
