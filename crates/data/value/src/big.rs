//! What sets and hashes share because both are [`Pages`](structures::pages::Pages) when they are large.
//!
//! With the encoding `hashtable`, a few elements are a *single page*: a leaf with its flag set. That has no count of its expiries,
//! so it is marked if it may have any, and is then searched for them.

use structures::record::MOST_NAMES;

/// The limits of a single page. It has room for any hash that can become a record.
pub(crate) const PAGE_ELEMENTS: usize = MOST_NAMES;
pub(crate) const PAGE_FOOTPRINT: usize = 8 * 1024;

/// Most commands search a marked page several times.
pub(crate) const MARKED_PAGE_ELEMENTS: usize = 32;

/// Defines the methods of a type whose field `repr` is either one block or pages with `$items` items in each element.
macro_rules! paged {
    ($type:ty, $items:literal) => {
        impl crate::Prefetch for $type {
            #[inline]
            fn exceeds(&self, bytes: usize) -> bool {
                self.pages().is_some_and(|pages| pages.footprint() > bytes)
            }

            fn fetch(&self, hashes: &[u64]) {
                if let Some(pages) = self.pages() {
                    hashes.iter().for_each(|hash| pages.prefetch(*hash));
                }
            }
        }

        impl $type {
            #[inline]
            pub(crate) fn pages(&self) -> Option<&Pages<$items>> {
                if let DualRef::Big(pages) = self.repr.get() { Some(pages) } else { None }
            }

            pub(crate) fn pages_mut(&mut self) -> Option<&mut Pages<$items>> {
                if let DualMut::Big(pages) = self.repr.get_mut() { Some(pages) } else { None }
            }

            /// Converts a single page that has just changed to pages, if it is beyond its limits.
            #[inline]
            fn outgrow_page(&mut self) {
                use crate::big::{MARKED_PAGE_ELEMENTS, PAGE_ELEMENTS, PAGE_FOOTPRINT};
                if let AsMut::Leaf(page) = self.storage_mut()
                    && page.flag()
                    && (page.len() > if page.is_marked() { MARKED_PAGE_ELEMENTS } else { PAGE_ELEMENTS }
                        || page.footprint() > PAGE_FOOTPRINT)
                {
                    self.repr = Repr::big(Box::new(std::mem::take(page).into()));
                }
            }

            /// Its single page, if that may have expiries.
            #[inline]
            fn marked_page(&self) -> Option<&Leaf> {
                match self.storage() {
                    As::Leaf(page) if page.is_marked() => Some(page),
                    _ => None,
                }
            }

            /// Converts to a storage that can hold expiries.
            fn admit_expiries(&mut self) {
                self.become_pages();
                if let AsMut::Leaf(page) = self.storage_mut() {
                    page.mark();
                    self.outgrow_page();
                }
            }

            /// Sets or removes the expiry of an element, in milliseconds of Unix time, and returns whether the element exists.
            pub fn set_expire(&mut self, name: &[u8], expire: Option<i64>) -> bool {
                if expire.is_some() && self.pages().is_none() && self.marked_page().is_none() && self.contains(name) {
                    self.admit_expiries();
                }
                match self.storage_mut() {
                    AsMut::Pages(pages) => pages.edit(name, |place| place.set_expire(expire)),
                    AsMut::Leaf(page) if page.is_marked() => Place::<$items>::new(page, name).set_expire(expire),
                    _ => self.contains(name),
                }
            }

            /// The number of elements that have an expiry.
            #[inline]
            pub fn expiring(&self) -> usize {
                match self.marked_page() {
                    Some(page) => Element::<$items>::expiries(page).count(),
                    None => self.pages().map_or(0, Pages::expiring),
                }
            }

            /// A time before which no element expires, if any does. It may be earlier than the first expiry.
            #[inline]
            pub fn earliest_expire(&self) -> Option<i64> {
                match self.marked_page() {
                    Some(page) => Element::<$items>::expiries(page).min(),
                    None => self.pages()?.earliest_expire(),
                }
            }

            /// The number of elements whose time came before `now`.
            fn count_due(&self, now: i64) -> usize {
                match self.marked_page() {
                    Some(page) => Element::<$items>::expiries(page).filter(|at| *at < now).count(),
                    None => self.pages().map_or(0, |pages| pages.count_due(now)),
                }
            }

            /// See [`Pages::find_due`].
            fn show_due(
                &mut self,
                now: i64,
                draw: u64,
                most: usize,
                mut found: impl FnMut(Item<'_>, Option<i64>) -> bool,
            ) {
                let mut found = |element: Element<'_, $items>| found(element.items[0], element.expire);
                if let Some(page) = self.marked_page() {
                    let due = page.iter().map(Element::of).filter(|it| it.expire.is_some_and(|at| at < now));
                    due.take(most).for_each(|element| _ = found(element));
                } else if let Some(pages) = self.pages_mut() {
                    pages.find_due(now, draw, most, found);
                }
            }

            /// What decides about lazy freeing: as in Valkey, the elements of a large value.
            pub fn free_effort(&self) -> usize {
                self.pages().map_or(1, Pages::len)
            }

            /// Requests the start of a small value for the CPU cache.
            pub(crate) fn prefetch(&self) {
                if let DualRef::Small(small) = self.repr.get() {
                    small.prefetch();
                }
            }

            /// Presents its allocations for defragmentation.
            pub(crate) fn defrag(&mut self, defrag: &mut structures::defrag::Defrag<'_>) {
                self.repr.defrag(defrag);
                match self.repr.get_mut() {
                    DualMut::Small(small) => small.defrag(defrag),
                    DualMut::Big(pages) => pages.defrag(defrag),
                }
            }
        }
    };
}
pub(crate) use paged;
