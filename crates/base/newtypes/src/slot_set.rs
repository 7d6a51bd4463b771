//! A set of hash slots: the bitmap that travels in every packet.
//!
//! ```text
//!   byte 0        byte 1                byte 2047
//!   ┌76543210┐┌fedcba98┐   …   bit s is byte s/8, bit s%8; 2048 bytes, as on the wire
//! ```
//!
//! Costs: membership is one load; union, difference and counting walk 2 KiB. Redis uses the same layout.

use std::fmt;

use crate::Slot;

const BYTES: usize = Slot::COUNT / 8;

/// Some of the 16384 slots.
#[derive(Clone, PartialEq, Eq)]
pub struct SlotSet(Box<[u8; BYTES]>);

impl SlotSet {
    /// How many bytes the bitmap has.
    pub const BYTES: usize = BYTES;

    /// No slot.
    pub fn new() -> SlotSet {
        SlotSet(Box::new([0; BYTES]))
    }

    /// All slots.
    pub fn full() -> SlotSet {
        SlotSet(Box::new([0xff; BYTES]))
    }

    /// The set that this bitmap is.
    pub fn from_bytes(bytes: &[u8; BYTES]) -> SlotSet {
        SlotSet(Box::new(*bytes))
    }

    pub fn as_bytes(&self) -> &[u8; BYTES] {
        &self.0
    }

    pub fn contains(&self, slot: Slot) -> bool {
        self.0[slot.index() / 8] & (1 << (slot.index() % 8)) != 0
    }

    /// Puts a slot in; tells whether it was new.
    pub fn insert(&mut self, slot: Slot) -> bool {
        let new = !self.contains(slot);
        self.0[slot.index() / 8] |= 1 << (slot.index() % 8);
        new
    }

    /// Takes a slot out; tells whether it was there.
    pub fn remove(&mut self, slot: Slot) -> bool {
        let was = self.contains(slot);
        self.0[slot.index() / 8] &= !(1 << (slot.index() % 8));
        was
    }

    /// Takes out every slot that is in `other`.
    pub fn subtract(&mut self, other: &SlotSet) {
        for (byte, other) in self.0.iter_mut().zip(other.0.iter()) {
            *byte &= !other;
        }
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(|byte| byte.count_ones() as usize).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|&byte| byte == 0)
    }

    /// Puts in every slot that is in `other`.
    pub fn unite(&mut self, other: &SlotSet) {
        self.0.iter_mut().zip(other.0.iter()).for_each(|(byte, other)| *byte |= other);
    }

    /// Takes out every slot that is not in `other`.
    pub fn intersect(&mut self, other: &SlotSet) {
        self.0.iter_mut().zip(other.0.iter()).for_each(|(byte, other)| *byte &= other);
    }

    /// The slots that are in one of the two only.
    pub fn difference(&self, other: &SlotSet) -> SlotSet {
        let mut set = self.clone();
        set.0.iter_mut().zip(other.0.iter()).for_each(|(byte, other)| *byte ^= other);
        set
    }

    /// The slots, in order.
    pub fn iter(&self) -> impl Iterator<Item = Slot> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let next = self.seek(at, true)?;
            at = next + 1;
            Slot::at(next)
        })
    }

    /// The slots as ranges, both ends included, in order.
    pub fn ranges(&self) -> Vec<(Slot, Slot)> {
        let mut ranges = Vec::new();
        let mut at = 0;
        while let Some(first) = self.seek(at, true) {
            at = self.seek(first, false).unwrap_or(Slot::COUNT);
            ranges.extend(Slot::at(first).zip(Slot::at(at - 1)));
        }
        ranges
    }

    /// The first slot from a place on that is in the set, or that is not.
    fn seek(&self, from: usize, present: bool) -> Option<usize> {
        let (words, _) = self.0.as_chunks::<8>();
        let mut mask = u64::MAX << (from % 64);
        for (at, word) in words.iter().enumerate().skip(from / 64) {
            let word = u64::from_le_bytes(*word);
            let found = mask & if present { word } else { !word };
            if found != 0 {
                return Some(at * 64 + found.trailing_zeros() as usize);
            }
            mask = u64::MAX;
        }
        None
    }
}

impl Default for SlotSet {
    fn default() -> Self {
        SlotSet::new()
    }
}

impl FromIterator<Slot> for SlotSet {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> Self {
        let mut set = SlotSet::new();
        for slot in slots {
            set.insert(slot);
        }
        set
    }
}

/// As the manager's tables show it: `[0-5460],[5462]`.
impl fmt::Display for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (first, last)) in self.ranges().into_iter().enumerate() {
            let comma = if i > 0 { "," } else { "" };
            match first == last {
                true => write!(f, "{comma}[{first}]")?,
                false => write!(f, "{comma}[{first}-{last}]")?,
            }
        }
        Ok(())
    }
}

impl fmt::Debug for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn like_a_set_of_numbers(numbers in proptest::collection::vec((0u16..16384, any::<bool>()), 0..200)) {
            let (mut set, mut naive) = (SlotSet::new(), BTreeSet::new());
            for (number, put) in numbers {
                let slot = Slot::new(number).unwrap();
                if put {
                    prop_assert_eq!(set.insert(slot), naive.insert(slot));
                } else {
                    prop_assert_eq!(set.remove(slot), naive.remove(&slot));
                }
            }
            prop_assert_eq!(set.len(), naive.len());
            prop_assert_eq!(set.is_empty(), naive.is_empty());
            prop_assert!(set.iter().eq(naive.iter().copied()));
            let spread = set.ranges().into_iter().flat_map(|(a, b)| (a.number()..=b.number()).filter_map(Slot::new));
            prop_assert!(spread.eq(naive.iter().copied()));
            prop_assert_eq!(SlotSet::from_bytes(set.as_bytes()), set);
        }

        #[test]
        fn two_sets_like_two_sets_of_numbers(
            one in proptest::collection::btree_set(0u16..300, 0..99),
            other in proptest::collection::btree_set(0u16..300, 0..99),
        ) {
            let set = |numbers: &BTreeSet<u16>| numbers.iter().copied().filter_map(Slot::new).collect::<SlotSet>();
            prop_assert_eq!(set(&one).difference(&set(&other)), set(&(&one ^ &other)));
            let (mut either, mut both) = (set(&one), set(&one));
            either.unite(&set(&other));
            both.intersect(&set(&other));
            prop_assert_eq!((either, both), (set(&(&one | &other)), set(&(&one & &other))));
        }
    }

    #[test]
    fn sets_print_as_tables_show_them() {
        let text = |numbers: &[u16]| numbers.iter().copied().filter_map(Slot::new).collect::<SlotSet>().to_string();
        assert_eq!(text(&[]), "");
        assert_eq!(text(&[7]), "[7]");
        assert_eq!(text(&[0, 1, 2, 4, 16383]), "[0-2],[4],[16383]");
        assert_eq!(SlotSet::full().to_string(), "[0-16383]");
        assert_eq!((Slot::parse("16384"), Slot::parse("-1")), (None, None));
        assert_eq!(Slot::of(b"foo").number(), 12182);
    }

    #[test]
    fn the_layout_is_the_wires() {
        let set: SlotSet = [0, 9, 16383].into_iter().filter_map(Slot::new).collect();
        assert_eq!(SlotSet::full(), Slot::all().collect());
        assert_eq!((set.as_bytes()[0], set.as_bytes()[1], set.as_bytes()[2047]), (1, 2, 0x80));
    }
}
