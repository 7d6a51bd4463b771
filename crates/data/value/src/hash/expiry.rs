//! The expiries of fields. Only pages hold them, or a single page of a few fields.

use std::collections::BTreeMap;

use structures::pages::Element;

use super::Hash;
use super::storage::{As, AsMut, may_expire, place_in};
use crate::{ElementKind, Expiring, Item};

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

    /// Up to `most` fields whose time came before `now`, with their times. The random `draw` says where the search begins.
    pub fn due_fields(&mut self, now: i64, draw: u64, most: usize) -> BTreeMap<Vec<u8>, i64> {
        let mut found = BTreeMap::new();
        self.find_due(now, draw, most, |field, expire| {
            found.extend(expire.map(|at| (field.to_vec(), at)));
            false
        });
        found
    }
}

impl Expiring for Hash {
    const KIND: ElementKind = ElementKind::Field;

    fn expiring(&self) -> usize {
        Hash::expiring(self)
    }

    fn expire_at(&self, moment: i64, field: &[u8]) -> Option<Option<i64>> {
        self.alive(moment).view(field).map(|view| view.expire)
    }

    fn set_expire(&mut self, field: &[u8], expire: Option<i64>) -> bool {
        Hash::set_expire(self, field, expire)
    }

    fn remove(&mut self, field: &[u8]) -> bool {
        Hash::remove(self, field)
    }

    fn find_due(&mut self, now: i64, draw: u64, most: usize, mut found: impl FnMut(Item<'_>, Option<i64>) -> bool) {
        match self.storage_mut() {
            AsMut::Pages(pages) => pages.find_due(now, draw, most, |element| found(element.items[0], element.expire)),
            AsMut::Leaf(page) if may_expire(page) => {
                let due = self.iter().filter(|view| view.is_due(now)).take(most);
                due.for_each(|view| _ = found(view.field, view.expire));
            }
            _ => {}
        }
    }
}
