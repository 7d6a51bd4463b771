//! Snapshots of pages that go on changing.
//!
//! Two snapshots, 0 and 1, can be in progress. Each has a parity bit in every page and one in [`Snapshots`]; a page is *handed
//! over* when the two are equal. A snapshot begins by flipping its own bit. Its walk hands the pages over in hash order, and a page
//! that is about to change is copied for the walk's next step. So it gets each element once, as it was at the beginning.

use super::Pages;
use super::trie::{Content, Page, Slot};
use crate::footprint::Footprint;
use crate::leaf::{Leaf, Row};

#[derive(Default)]
pub(super) struct Snapshots {
    parity: u8,
    /// The copies that each snapshot has yet to read.
    early: Option<Box<[Vec<Leaf>; 2]>>,
}

impl Snapshots {
    /// Copies a page that is about to change for each snapshot that still needs it.
    #[inline]
    pub fn hand_over(&mut self, page: &mut Page) {
        if page.parity != self.parity {
            self.copy(page);
        }
    }

    #[cold]
    fn copy(&mut self, page: &mut Page) {
        let pending = std::mem::replace(&mut page.parity, self.parity) ^ self.parity;
        for (snapshot, early) in self.early.get_or_insert_default().iter_mut().enumerate() {
            early.extend((pending >> snapshot & 1 == 1).then(|| page.leaf.clone()));
        }
    }
}

impl<const N: usize> Pages<N> {
    /// Begins a snapshot, which is not in progress. O(1).
    pub fn begin_snapshot(&mut self, snapshot: u8) {
        self.snapshots.parity ^= 1 << snapshot;
    }

    /// Shows rows that the snapshot has not had, from `cursor` on (0 at first), and returns the next cursor, or `None` at the end.
    /// Each page, row and KiB takes one of `budget`.
    pub fn walk_snapshot(
        &mut self,
        snapshot: u8,
        cursor: u64,
        budget: usize,
        mut f: impl FnMut(Row<'_>),
    ) -> Option<u64> {
        let mut show = |leaf: &Leaf| {
            leaf.iter().for_each(&mut f);
            leaf.len() + leaf.footprint() / 1024
        };
        let (mut cursor, mut spent, bit) = (cursor, 0, 1 << snapshot);
        while spent < budget {
            spent += 1;
            if let Some(copy) = self.snapshots.early.as_mut().and_then(|early| early[usize::from(snapshot)].pop()) {
                spent += show(&copy);
                continue;
            }
            let page = self.root.page_mut(cursor);
            if (page.parity ^ self.snapshots.parity) & bit != 0 {
                page.parity ^= bit;
                spent += show(&page.leaf);
            }
            cursor = self.root.range(cursor).1.end().checked_add(1)?;
        }
        Some(cursor)
    }

    /// Ends a snapshot whose walk has reached the end.
    pub fn end_snapshot(&mut self, snapshot: u8) {
        self.snapshots.early.take_if(|early| {
            early[usize::from(snapshot)] = Vec::new();
            early.iter().all(Vec::is_empty)
        });
    }

    /// Ends a snapshot wherever its walk is. O(pages), without reading them.
    pub fn abandon_snapshot(&mut self, snapshot: u8) {
        self.root.set_parity(1 << snapshot, self.snapshots.parity);
        self.end_snapshot(snapshot);
    }
}

impl Slot {
    fn set_parity(&mut self, bit: u8, parity: u8) {
        match &mut self.content {
            Content::Page(page) => page.parity = page.parity & !bit | parity & bit,
            Content::Node(node) => node.slots.iter_mut().for_each(|slot| slot.set_parity(bit, parity)),
        }
    }
}
