//! The expiries of fields. Only pages hold them, or a single page of a few fields.

use std::collections::BTreeMap;

use super::Hash;
use crate::{ElementKind, Expiring, Item};

impl Hash {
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

    fn find_due(&mut self, now: i64, draw: u64, most: usize, found: impl FnMut(Item<'_>, Option<i64>) -> bool) {
        self.show_due(now, draw, most, found);
    }
}
