//! A leaf of the tree: the addresses of members in their order, six bytes each, and nothing else.
//!
//! Scores stand in the members alone. Who knows his member (a rank, a removal, a new score) finds its address and reads no
//! other. Who looks for a place reads some: every ninth is asked for at once, then the eight between two of them, so that the
//! search waits for memory twice and not at each of its steps.

use super::cut::Cut;
use super::member::Pointer;

/// Elements in a leaf: with the length it takes 512 bytes.
pub(super) const LEAF: usize = 85;

/// How far apart the members are at which a search looks first.
const STRIDE: usize = 9;

pub(super) struct Leaf {
    low: [u32; LEAF],
    high: [u16; LEAF],
    len: u16,
}

impl Leaf {
    /// A leaf with these members, which are in order and not too many.
    pub(super) fn of(members: impl IntoIterator<Item = Pointer>) -> Box<Leaf> {
        let mut leaf = Box::new(Leaf { low: [0; LEAF], high: [0; LEAF], len: 0 });
        for (at, member) in members.into_iter().enumerate() {
            (leaf.high[at], leaf.low[at]) = member.to_parts();
            leaf.len += 1;
        }
        leaf
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len.into()
    }

    #[inline]
    pub(super) fn member(&self, at: usize) -> Pointer {
        debug_assert!(at < self.len());
        Pointer::from_parts(self.high[at], self.low[at])
    }

    /// Where a member of this leaf stands.
    #[inline]
    pub(super) fn place_of(&self, member: Pointer) -> usize {
        let (high, low) = member.to_parts();
        // Without an early end the compiler compares many at once.
        let places = (0u32..).zip(&self.low[..self.len()]);
        let guess = places.fold(0, |found, (at, &other)| found | if other == low { at } else { 0 }) as usize;
        let is_it = |at: usize| at < self.len() && (self.high[at], self.low[at]) == (high, low);
        // Two addresses may differ in their high parts alone.
        if is_it(guess) { guess } else { (0..self.len()).find(|&at| is_it(at)).expect("a member is in its leaf") }
    }

    /// Whether the element at this place stands before the cut.
    #[inline]
    pub(super) fn is_before(&self, at: usize, cut: &Cut<'_>) -> bool {
        let member = self.member(at);
        // SAFETY: whoever put the member into the tree promised that it lives as long as it is there.
        cut.is_behind(unsafe { member.score() }, member)
    }

    /// How many elements stand before the cut.
    #[inline]
    pub(super) fn position(&self, cut: &Cut<'_>) -> usize {
        let from = STRIDE * self.search(cut, STRIDE - 1, STRIDE, self.len() / STRIDE);
        from + self.search(cut, from, 1, (self.len() - from).min(STRIDE - 1))
    }

    /// The same among `count` of them, which are `step` apart.
    #[inline]
    fn search(&self, cut: &Cut<'_>, first: usize, step: usize, count: usize) -> usize {
        (0..count).for_each(|n| self.member(first + n * step).prefetch());
        let (mut low, mut high) = (0, count);
        while low < high {
            let middle = low.midpoint(high);
            if self.is_before(first + middle * step, cut) { low = middle + 1 } else { high = middle }
        }
        low
    }

    pub(super) fn insert(&mut self, at: usize, member: Pointer) {
        self.move_tail(at, at + 1);
        (self.high[at], self.low[at]) = member.to_parts();
    }

    /// Replaces the address of a member of this leaf.
    pub(super) fn replace(&mut self, old: Pointer, new: Pointer) {
        let at = self.place_of(old);
        (self.high[at], self.low[at]) = new.to_parts();
    }

    pub(super) fn remove(&mut self, at: usize, n: usize) {
        self.move_tail(at + n, at);
    }

    /// Moves the last `n` elements to the front of the right neighbour.
    pub(super) fn shift_right(&mut self, right: &mut Leaf, n: usize) {
        right.move_tail(0, n);
        right.copy(0, self, self.len() - n, n);
        self.remove(self.len() - n, n);
    }

    /// Moves the first `n` elements of the right neighbour to the end.
    pub(super) fn shift_left(&mut self, right: &mut Leaf, n: usize) {
        self.copy(self.len(), right, 0, n);
        self.len += n as u16;
        right.remove(0, n);
    }

    /// What stands from `from` on stands from `to` on.
    #[inline]
    fn move_tail(&mut self, from: usize, to: usize) {
        let len = self.len();
        self.low.copy_within(from..len, to);
        self.high.copy_within(from..len, to);
        self.len = (len - from + to) as u16;
    }

    fn copy(&mut self, to: usize, other: &Leaf, from: usize, n: usize) {
        self.low[to..to + n].copy_from_slice(&other.low[from..from + n]);
        self.high[to..to + n].copy_from_slice(&other.high[from..from + n]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_lie_four_gigabytes_apart_are_told_apart() {
        let members = [(1, 16), (1, 8), (2, 8), (1, 24), (3, 8)].map(|(high, low)| Pointer::from_parts(high, low));
        let leaf = Leaf::of(members);
        assert_eq!(members.map(|member| leaf.place_of(member)), [0, 1, 2, 3, 4]);
    }
}
