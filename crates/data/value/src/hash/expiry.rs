//! The expiries of fields. Only pages hold them, or a single page of a few fields.

use std::collections::BTreeMap;

use structures::pages::Element;
use structures::random::Random;

use super::storage::{As, AsMut, may_expire, place_in};
use super::{FieldView, Hash};

impl Hash {
    /// Sets or takes away the expiry of a field, in milliseconds of Unix time; answers whether there is such a field.
    pub fn set_expire(&mut self, field: &[u8], expire: Option<i64>) -> bool {
        if expire.is_some() && !self.admits_expiries() && self.contains(field) {
            self.admit_expiries();
        }
        match self.storage_mut() {
            AsMut::Pages(pages) => pages.edit(field, |place| place.set_expire(expire)),
            AsMut::Leaf(page) if may_expire(page) => place_in(page, field).set_expire(expire),
            _ => self.contains(field),
        }
    }

    /// The count of fields that have an expiry.
    #[inline]
    pub fn expiring(&self) -> usize {
        match self.storage() {
            As::Pages(pages) => pages.expiring(),
            As::Leaf(page) if may_expire(page) => Element::<2>::expiries(page).0,
            _ => 0,
        }
    }

    /// A time before which no field expires, if any field does; it may be earlier than the first.
    #[inline]
    pub fn earliest_expire(&self) -> Option<i64> {
        match self.storage() {
            As::Pages(pages) => pages.earliest_expire(),
            As::Leaf(page) if may_expire(page) => {
                let (count, earliest) = Element::<2>::expiries(page);
                (count > 0).then_some(earliest)
            }
            _ => None,
        }
    }

    /// The count of fields whose time came before `now`.
    pub(super) fn count_due(&self, now: i64) -> usize {
        match self.storage() {
            As::Pages(pages) => pages.count_due(now),
            As::Leaf(page) if may_expire(page) => self.iter().filter(|view| view.is_due(now)).count(),
            _ => 0,
        }
    }

    /// See [`structures::pages::Pages::find_due`].
    fn find_due(&mut self, now: i64, draw: u64, most: usize, mut found: impl FnMut(FieldView<'_>) -> bool) {
        match self.storage_mut() {
            AsMut::Pages(pages) => pages.find_due(now, draw, most, |element| found(element.into())),
            AsMut::Leaf(page) if may_expire(page) => {
                self.iter().filter(|view| view.is_due(now)).take(most).for_each(|view| _ = found(view));
            }
            _ => {}
        }
    }

    /// Removes up to `most` fields whose time came before `now`, each shown to `f` first; answers how many. Unless `most` is
    /// `usize::MAX`, the work is bounded, and some may be left for the next call.
    pub fn remove_expired(&mut self, now: i64, most: usize, mut f: impl FnMut(FieldView<'_>)) -> usize {
        let mut names = Vec::new();
        self.find_due(now, Random::new(now.cast_unsigned()).draw(), most, |view| {
            f(view);
            names.push(view.field.to_vec());
            true
        });
        names.iter().filter(|name| self.remove(name)).count()
    }

    /// Up to `most` fields whose time came before `now`, with their times. The random `draw` says where the search begins.
    pub fn due_fields(&mut self, now: i64, draw: u64, most: usize) -> BTreeMap<Vec<u8>, i64> {
        let mut found = BTreeMap::new();
        self.find_due(now, draw, most, |view| {
            found.extend(view.expire.map(|at| (view.field.to_vec(), at)));
            false
        });
        found
    }
}
