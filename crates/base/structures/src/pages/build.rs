//! Making pages from elements that are all known, without splitting any. The elements have no expiries, and their names differ.

use super::place::tag;
use super::trie::{Content, DIGIT_BITS, Load, Node, ONLY_PAGE_ROWS, Page, Slot, Tally, digit, node_bytes};
use super::{Pages, hash_of};
use crate::footprint::Footprint;
use crate::item::Item;
use crate::leaf::{Builder, Leaf};
use crate::table::CURSOR_BITS;

type Hashed<'a, const N: usize> = (u64, [Item<'a>; N]);

/// A single leaf with the elements in this order, unless they are too many. See also [`Leaf::keep_verbatim`].
pub fn leaf_of<'a, const N: usize>(elements: impl Iterator<Item = [Item<'a>; N]>, is_verbatim: bool) -> Option<Leaf> {
    leaf_of_hashed(elements.map(|items| (hash_of(items[0]), items)), is_verbatim)
}

fn leaf_of_hashed<'a, const N: usize>(
    elements: impl Iterator<Item = Hashed<'a, N>>,
    is_verbatim: bool,
) -> Option<Leaf> {
    let mut builder = Builder::new();
    if is_verbatim {
        builder.keep_verbatim();
    }
    for (hash, items) in elements {
        builder.has_room().then(|| builder.push(tag(hash), 0, &items))?;
    }
    Some(builder.finish())
}

impl<const N: usize> Pages<N> {
    /// The pages of these elements. O(n), and 40 bytes or more for each meanwhile.
    pub fn from_distinct<'a>(elements: impl Iterator<Item = [Item<'a>; N]>, is_verbatim: bool) -> Self {
        let mut elements = Vec::from_iter(elements.map(|items| (hash_of(items[0]), items)));
        if elements.len() <= ONLY_PAGE_ROWS {
            return leaf_of_hashed(elements.into_iter(), is_verbatim).expect("they are few").into();
        }
        let mut build = Build { is_verbatim, memory: 0 };
        let root = build.slot(&mut elements, 0);
        Self::with_root(root, 0, build.memory)
    }
}

struct Build {
    is_verbatim: bool,
    memory: usize,
}

impl Build {
    /// The slot of elements whose hashes have their first `used` bits in common.
    fn slot<const N: usize>(&mut self, elements: &mut [Hashed<'_, N>], used: u32) -> Slot {
        self.page(elements, used == CURSOR_BITS).unwrap_or_else(|| {
            elements.sort_unstable_by_key(|(hash, _)| digit(hash << used));
            let (mut starts, mut slots) = (0, Vec::new());
            self.divide(elements, used, 0..64, &mut |first, slot| {
                starts |= 1 << first;
                slots.push(slot);
            });
            self.memory += node_bytes(slots.len());
            let content = Content::Node(Node { starts, slots: slots.into() });
            Slot { content, tally: Tally { len: elements.len(), earliest: i64::MAX } }
        })
    }

    /// Makes the slots for each half of a node's digits, and gives each to `add` with its first digit.
    fn divide<const N: usize>(
        &mut self,
        elements: &mut [Hashed<'_, N>],
        used: u32,
        digits: std::ops::Range<u32>,
        add: &mut impl FnMut(u32, Slot),
    ) {
        let middle = digits.start.midpoint(digits.end);
        let (low, high) = elements.split_at_mut(elements.partition_point(|(hash, _)| digit(hash << used) < middle));
        for (half, digits) in [(low, digits.start..middle), (high, middle..digits.end)] {
            if digits.len() == 1 {
                add(digits.start, self.slot(half, used + DIGIT_BITS));
            } else if let Some(page) = self.page(half, false) {
                add(digits.start, page);
            } else {
                self.divide(half, used, digits, add);
            }
        }
    }

    /// A single page, unless it would be overfull and may be divided.
    fn page<const N: usize>(&mut self, elements: &[Hashed<'_, N>], is_indivisible: bool) -> Option<Slot> {
        let (rows, hash) =
            (Load { rows: elements.len(), size: 0, footprint: 0 }, elements.first().map_or(0, |(hash, _)| *hash));
        let leaf = (is_indivisible || !rows.is_too_high(hash))
            .then(|| leaf_of_hashed(elements.iter().copied(), self.is_verbatim))?
            .filter(|leaf| is_indivisible || !Load::of(leaf).is_too_high(hash))?;
        self.memory += leaf.footprint();
        let tally = Tally { len: elements.len(), earliest: i64::MAX };
        Some(Slot { content: Content::Page(Page { leaf, parity: 0 }), tally })
    }
}
