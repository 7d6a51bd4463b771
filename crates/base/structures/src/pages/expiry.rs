//! Finding the elements that are due: those whose expiry is before `now`.
//!
//! A slot's bound sinks with each expiry that is set below it, and rises only when a search reads its page. So a bound that is too
//! low costs one visit in vain, and never hides an element.

use super::Pages;
use super::place::{Element, expire_of};
use super::trie::{Content, Slot};

/// A search reads at most so many pages more than the elements that it wants. Bounds can be too low everywhere at once, after all
/// expiries were extended.
const PAGES_IN_VAIN: usize = 1024;

struct Search<F> {
    now: i64,
    elements_left: usize,
    pages_left: usize,
    found: F,
}

impl<const N: usize> Pages<N> {
    /// The number of elements that have an expiry.
    #[inline]
    pub fn expiring(&self) -> usize {
        self.expiring
    }

    /// A time before which no element expires, if any does.
    #[inline]
    pub fn earliest_expire(&self) -> Option<i64> {
        (self.expiring > 0).then_some(self.root.tally.earliest)
    }

    /// The number of elements that are due. It reads only the pages that may have one.
    pub fn count_due(&self, now: i64) -> usize {
        if self.expiring == 0 { 0 } else { self.root.count_due::<N>(now) }
    }

    /// Shows up to `most` elements that are due, from a place that the random `draw` chooses. `found` returns whether the caller
    /// will remove the element. If some were left out, [`Pages::earliest_expire`] stays before `now`.
    pub fn find_due(&mut self, now: i64, draw: u64, most: usize, found: impl FnMut(Element<'_, N>) -> bool) {
        if self.expiring > 0 {
            let pages_left = most.saturating_add(PAGES_IN_VAIN);
            self.root.find_due(draw, &mut Search { now, elements_left: most, pages_left, found });
        }
    }
}

impl Slot {
    fn count_due<const N: usize>(&self, now: i64) -> usize {
        match &self.content {
            _ if self.tally.earliest >= now => 0,
            Content::Page(page) => Element::<N>::expiries(&page.leaf).filter(|at| *at < now).count(),
            Content::Node(node) => node.slots.iter().map(|slot| slot.count_due::<N>(now)).sum(),
        }
    }

    fn find_due<const N: usize>(&mut self, draw: u64, search: &mut Search<impl FnMut(Element<'_, N>) -> bool>) {
        if self.tally.earliest >= search.now || search.elements_left == 0 || search.pages_left == 0 {
            return;
        }
        let mut earliest = i64::MAX;
        match &mut self.content {
            Content::Page(page) => {
                search.pages_left -= 1;
                for (row, at) in page.leaf.iter().filter_map(|row| Some((row, expire_of::<N>(row)?))) {
                    let is_shown = at < search.now && search.elements_left > 0;
                    search.elements_left -= usize::from(is_shown);
                    if !(is_shown && (search.found)(Element::of(row))) {
                        earliest = earliest.min(at);
                    }
                }
            }
            Content::Node(node) => {
                let len = node.slots.len() as u64;
                let (before, after) = node.slots.split_at_mut((draw % len) as usize);
                for slot in after.iter_mut().chain(before) {
                    slot.find_due(draw / len, search);
                    earliest = earliest.min(slot.tally.earliest);
                }
            }
        }
        self.tally.earliest = earliest;
    }
}
