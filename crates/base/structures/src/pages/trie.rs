//! The nodes that lead from a hash to its page, and how pages split and merge.

use std::ops::{Range, RangeInclusive};

use super::hash_of;
use super::snapshot::Snapshots;
use crate::footprint::Footprint;
use crate::leaf::Leaf;
use crate::packed::size_class;
use crate::table::CURSOR_BITS;

pub(super) const DIGIT_BITS: u32 = 6;

/// A page splits between half of these limits and all of them; see [`Load::is_too_high`].
const MOST_ROWS: usize = 64;
const MOST_BYTES: usize = 2560;

/// A snapshot copies or encodes a page whole. So a page with this much in long items has only a few rows.
const MOST_FOOTPRINT: usize = 32 * 1024;
const FEW_ROWS: usize = 8;

/// A node and the size classes of its pages would add much to so few elements, so the only page splits later.
pub(super) const ONLY_PAGE_ROWS: usize = 128;
const ONLY_PAGE_FOOTPRINT: usize = 12 * 1024;

/// In 128ths of the limits: a page that has shrunk to the first looks for a neighbour with which it stays within the second.
const LOW: usize = 30;
const MERGED: usize = 60;

pub(super) struct Slot {
    pub content: Content,
    pub tally: Tally,
}

#[derive(Clone, Copy)]
pub(super) struct Tally {
    pub len: usize,
    /// No element expires before this.
    pub earliest: i64,
}

pub(super) enum Content {
    Page(Page),
    Node(Node),
}

pub(super) struct Page {
    pub leaf: Leaf,
    /// See [`Snapshots`].
    pub parity: u8,
}

#[derive(Default)]
pub(super) struct Node {
    /// A bit for the first digit of each slot.
    pub starts: u64,
    pub slots: Box<[Slot]>,
}

/// How full a page is.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Load {
    pub rows: usize,
    pub size: usize,
    pub footprint: usize,
}

impl Load {
    #[inline]
    pub fn of(leaf: &Leaf) -> Load {
        Load { rows: leaf.len(), size: leaf.size(), footprint: leaf.footprint() }
    }

    /// Whether it is above so many 128ths of the limits.
    #[inline]
    fn exceeds(self, share: usize) -> bool {
        let is_above = |amount: usize, limit: usize| amount > limit * share / 128;
        is_above(self.rows, MOST_ROWS)
            || is_above(self.size, MOST_BYTES)
            || is_above(self.footprint, MOST_FOOTPRINT) && is_above(self.rows, FEW_ROWS)
    }

    /// Whether the page of this hash must split. The limit varies with the hash. Otherwise all pages would grow through the
    /// allocator's size classes at the same time, and leave holes in those that they have passed.
    #[inline]
    pub fn is_too_high(self, hash: u64) -> bool {
        self.exceeds(64 + digit(hash) as usize)
    }

    #[inline]
    pub fn suits_only_page(self) -> bool {
        self.rows <= ONLY_PAGE_ROWS && self.footprint <= ONLY_PAGE_FOOTPRINT
    }

    #[inline]
    pub fn is_low(self) -> bool {
        !self.exceeds(LOW)
    }
}

/// The first digit of these bits of a hash.
#[inline]
pub(super) fn digit(bits: u64) -> u32 {
    (bits >> (64 - DIGIT_BITS)) as u32
}

pub(super) fn node_bytes(slots: usize) -> usize {
    size_class(slots * size_of::<Slot>())
}

impl Node {
    /// The slot for the first digit of `bits`.
    #[inline]
    pub fn index(&self, bits: u64) -> usize {
        if self.starts == u64::MAX {
            return digit(bits) as usize;
        }
        (self.starts << (63 - digit(bits))).count_ones() as usize - 1
    }

    /// All digits of that slot.
    fn digits(&self, bits: u64) -> Range<u32> {
        let digit = digit(bits);
        let after = digit + 1 + (self.starts >> digit >> 1).trailing_zeros();
        digit - (self.starts << (63 - digit)).leading_zeros()..after.min(64)
    }

    fn change_slots(&mut self, memory: &mut usize, change: impl FnOnce(&mut Vec<Slot>)) {
        let mut slots = std::mem::take(&mut self.slots).into_vec();
        *memory -= node_bytes(slots.len());
        change(&mut slots);
        *memory += node_bytes(slots.len());
        self.slots = slots.into();
    }

    /// Merges the pages of slot `left` and the next one, if they are small enough and it takes no more memory.
    fn merge_pair(&mut self, left: usize, memory: &mut usize, snapshots: &mut Snapshots) -> bool {
        let allowance = node_bytes(self.slots.len()) - node_bytes(self.slots.len() - 1);
        let [Slot { content: Content::Page(low), tally }, Slot { content: Content::Page(high), tally: added }, ..] =
            &mut self.slots[left..]
        else {
            return false;
        };
        let (a, b) = (Load::of(&low.leaf), Load::of(&high.leaf));
        let both = Load { rows: a.rows + b.rows, size: a.size + b.size, footprint: a.footprint + b.footprint };
        // An attempt copies both pages, so it is made only if it is likely to succeed.
        let is_smaller = size_class(both.size) <= size_class(a.size) + size_class(b.size) + allowance;
        if a.rows.min(b.rows) > 0 && (both.exceeds(MERGED) || !is_smaller) {
            return false;
        }
        snapshots.hand_over(low);
        snapshots.hand_over(high);
        if !low.leaf.try_append(&mut high.leaf, allowance) {
            return false;
        }
        *memory = *memory + low.leaf.footprint() - both.footprint;
        *tally = Tally { len: both.rows, earliest: tally.earliest.min(added.earliest) };
        self.starts ^= (0..=left).fold(self.starts, |later, _| later & (later - 1)).isolate_lowest_one();
        self.change_slots(memory, |slots| drop(slots.remove(left + 1)));
        true
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        crate::pace::pause();
    }
}

impl Slot {
    /// The page of a hash, which is requested for the CPU cache.
    #[inline]
    pub fn leaf(&self, hash: u64) -> &Leaf {
        let (mut slot, mut bits) = (self, hash);
        loop {
            match &slot.content {
                Content::Page(page) => {
                    page.leaf.prefetch();
                    return &page.leaf;
                }
                Content::Node(node) => (slot, bits) = (&node.slots[node.index(bits)], bits << DIGIT_BITS),
            }
        }
    }

    /// The same, to be changed.
    #[inline]
    pub fn page_mut(&mut self, hash: u64) -> &mut Page {
        let (mut slot, mut bits) = (self, hash);
        loop {
            match &mut slot.content {
                Content::Page(page) => {
                    page.leaf.prefetch();
                    return page;
                }
                Content::Node(node) => {
                    let index = node.index(bits);
                    (slot, bits) = (&mut node.slots[index], bits << DIGIT_BITS);
                }
            }
        }
    }

    /// Adds a wrapping number of elements and an expiry to each tally on the way to the page of a hash.
    #[inline]
    pub fn count(&mut self, hash: u64, added: usize, expire: i64) {
        let (mut slot, mut bits) = (self, hash);
        loop {
            slot.tally = Tally { len: slot.tally.len.wrapping_add(added), earliest: slot.tally.earliest.min(expire) };
            let Content::Node(node) = &mut slot.content else { return };
            let index = node.index(bits);
            (slot, bits) = (&mut node.slots[index], bits << DIGIT_BITS);
        }
    }

    /// The page of a hash, and all its hashes.
    pub fn range(&self, hash: u64) -> (&Leaf, RangeInclusive<u64>) {
        let (mut slot, mut used, mut range) = (self, 0, 0..=u64::MAX);
        loop {
            let node = match &slot.content {
                Content::Page(page) => return (&page.leaf, range),
                Content::Node(node) => node,
            };
            let (digits, shift) = (node.digits(hash << used), 64 - DIGIT_BITS - used);
            let first = range.start() + (u64::from(digits.start) << shift);
            range = first..=first + (((digits.len() as u64) << shift).wrapping_sub(1));
            (slot, used) = (&node.slots[node.index(hash << used)], used + DIGIT_BITS);
        }
    }

    /// Splits the page of a hash, and returns the first hash of the upper part. `None` if its range cannot be divided.
    pub fn split(&mut self, hash: u64, memory: &mut usize) -> Option<u64> {
        let mut slot = self;
        for used in (0..CURSOR_BITS).step_by(DIGIT_BITS as usize) {
            let node = slot.become_node(memory);
            let (index, digits) = (node.index(hash << used), node.digits(hash << used));
            if digits.len() > 1 {
                let Slot { content: Content::Page(page), tally } = &mut node.slots[index] else { break };
                let middle = digits.start.midpoint(digits.end);
                *memory -= page.leaf.footprint();
                let leaf = page.leaf.extract(|_, row| digit(hash_of(row.key()) << used) >= middle);
                *memory += page.leaf.footprint() + leaf.footprint();
                tally.len -= leaf.len();
                let tally = Tally { len: leaf.len(), earliest: tally.earliest };
                let upper = Slot { content: Content::Page(Page { leaf, parity: page.parity }), tally };
                node.starts |= 1 << middle;
                node.change_slots(memory, |slots| {
                    slots.reserve_exact(1);
                    slots.insert(index + 1, upper);
                });
                return Some(hash & !(u64::MAX >> used) | u64::from(middle) << (64 - DIGIT_BITS - used));
            }
            slot = &mut node.slots[index];
        }
        None
    }

    /// Its node. A page becomes the only slot of a new one.
    fn become_node(&mut self, memory: &mut usize) -> &mut Node {
        if let Content::Page(_) = self.content {
            let content = std::mem::replace(&mut self.content, Content::Node(Node::default()));
            self.content = Content::Node(Node { starts: 1, slots: Box::new([Slot { content, tally: self.tally }]) });
            *memory += node_bytes(1);
        }
        let Content::Node(node) = &mut self.content else { unreachable!("a page was replaced above") };
        node
    }

    /// Merges the page for these bits of a hash with its neighbours. A node that is left with one page becomes that page.
    pub fn merge(&mut self, bits: u64, memory: &mut usize, snapshots: &mut Snapshots) {
        let Content::Node(node) = &mut self.content else { return };
        let mut index = node.index(bits);
        node.slots[index].merge(bits << DIGIT_BITS, memory, snapshots);
        while let Some(left) = (index.saturating_sub(1)..=index).find(|left| node.merge_pair(*left, memory, snapshots))
        {
            index = left;
        }
        if let [only] = &mut node.slots[..] {
            self.content = std::mem::replace(&mut only.content, Content::Node(Node::default()));
            *memory -= node_bytes(1);
        }
    }

    /// A copy whose pages have a parity of 0.
    pub fn copy(&self) -> Slot {
        let content = match &self.content {
            Content::Page(page) => Content::Page(Page { leaf: page.leaf.clone(), parity: 0 }),
            Content::Node(node) => {
                Content::Node(Node { starts: node.starts, slots: node.slots.iter().map(Slot::copy).collect() })
            }
        };
        Slot { content, tally: self.tally }
    }
}
