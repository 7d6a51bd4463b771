//! A value for each hash slot, stored as runs of equal values.
//!
//! Everything that sites know of each other is kept by slot, so that their numbers of shards need not agree. Between servers
//! that are no clusters there is one run.

use crate::crdt::Malformed;
use crate::crdt::codec::{Codec, require};
use newtypes::Slot;

const END: u16 = Slot::COUNT as u16;

/// A value for each slot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BySlot<T> {
    /// The slot after the last one of each run, and its value. The last run ends at [`END`].
    runs: Vec<(u16, T)>,
}

impl<T: Copy + PartialEq + Default> Default for BySlot<T> {
    fn default() -> Self {
        BySlot::all(T::default())
    }
}

impl<T: Copy + PartialEq> BySlot<T> {
    /// The same value for all slots.
    pub fn all(value: T) -> Self {
        BySlot { runs: vec![(END, value)] }
    }

    /// `ranges` are ascending, disjoint and inclusive. All other slots get `rest`.
    pub fn of_ranges(ranges: impl IntoIterator<Item = (Slot, Slot, T)>, rest: T) -> Self {
        let mut map = BySlot { runs: Vec::new() };
        for (first, last, value) in ranges {
            map.extend_to(first.number(), rest);
            map.extend_to(last.number() + 1, value);
        }
        map.extend_to(END, rest);
        map
    }

    fn extend_to(&mut self, end: u16, value: T) {
        match self.runs.last_mut() {
            Some(last) if last.0 >= end => {}
            Some(last) if last.1 == value => last.0 = end,
            None if end == 0 => {}
            _ => self.runs.push((end, value)),
        }
    }

    pub(crate) fn get(&self, slot: Slot) -> T {
        self.runs[self.runs.partition_point(|(end, _)| *end <= slot.number())].1
    }

    /// The value for a key's slot, which is computed only if it matters.
    pub fn of_key(&self, key: &[u8]) -> T {
        self.get_with(|| Slot::of(key))
    }

    /// The same for any slot.
    #[inline]
    pub(crate) fn get_with(&self, slot: impl FnOnce() -> Slot) -> T {
        if let [(_, value)] = self.runs[..] { value } else { self.get(slot()) }
    }

    /// The value of each run.
    pub fn values(&self) -> impl Iterator<Item = T> {
        self.runs.iter().map(|(_, value)| *value)
    }

    pub(crate) fn any(&self, condition: impl Fn(T) -> bool) -> bool {
        self.values().any(condition)
    }

    pub(crate) fn map<R: Copy + PartialEq>(&self, f: impl Fn(T) -> R) -> BySlot<R> {
        let mut result = BySlot { runs: Vec::new() };
        self.runs.iter().for_each(|(end, value)| result.extend_to(*end, f(*value)));
        result
    }

    /// Combines two maps slot by slot.
    pub fn zip<U: Copy, R: Copy + PartialEq>(&self, other: &BySlot<U>, f: impl Fn(T, U) -> R) -> BySlot<R> {
        let (mut result, mut left, mut right) = (BySlot { runs: Vec::new() }, &self.runs[..], &other.runs[..]);
        while let (Some(one), Some(two)) = (left.first(), right.first()) {
            let end = one.0.min(two.0);
            result.extend_to(end, f(one.1, two.1));
            left = &left[usize::from(one.0 == end)..];
            right = &right[usize::from(two.0 == end)..];
        }
        result
    }

    /// The pairs of two maps.
    pub(crate) fn and<U: Copy + PartialEq>(&self, other: &BySlot<U>) -> BySlot<(T, U)> {
        self.zip(other, |one, two| (one, two))
    }
}

impl BySlot<bool> {
    /// True for one slot.
    pub(crate) fn only(slot: Slot) -> Self {
        BySlot::of_ranges([(slot, slot, true)], false)
    }
}

impl<T: Codec> Codec for BySlot<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.runs.encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let runs = Vec::<(u16, T)>::decode(input)?;
        require(runs.is_sorted_by(|one, next| one.0 < next.0) && runs.last().is_some_and(|last| last.0 == END))?;
        Ok(BySlot { runs })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slot(number: u16) -> Slot {
        Slot::new(number).unwrap()
    }

    #[test]
    fn maps_combine_slot_by_slot_and_equal_runs_join() {
        let one = BySlot::of_ranges([(slot(0), slot(9), 1), (slot(20), slot(END - 1), 2)], 0);
        let two = BySlot::of_ranges([(slot(5), slot(20), 10)], 0);
        let sums = one.zip(&two, |a, b| a + b);
        assert!(Slot::all().all(|at| sums.get(at) == one.get(at) + two.get(at)));
        assert_eq!(sums.map(|sum| sum >= 10), two.map(|value| value > 0));
        assert_eq!(sums.map(|_| 7), BySlot::all(7));
    }

    #[test]
    fn a_map_with_a_gap_is_malformed() {
        assert_eq!(BySlot::<bool>::from_bytes(&vec![(9u16, true)].to_bytes()), Err(Malformed));
        assert_eq!(BySlot::from_bytes(&BySlot::only(slot(9)).to_bytes()), Ok(BySlot::only(slot(9))));
    }
}
