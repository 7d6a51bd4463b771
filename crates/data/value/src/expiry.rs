//! Elements with a TTL: the fields of a hash, and the members of a set.
//!
//! A value does not know the time, so it keeps an element until that is removed. An element is *due* from the millisecond after its
//! expiry time. Commands read through [`Hash::alive`] and [`Set::alive`], which leave out what is due.

use structures::random::Random;

use crate::{Hash, Item, Set, Typed, Value};

/// Which kind of element expires. It decides the names of commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ElementKind {
    /// A field of a hash.
    #[default]
    Field,
    /// A member of a set.
    Member,
}

impl ElementKind {
    /// The first argument for a field, and the second for a member.
    pub fn choose<T>(self, field: T, member: T) -> T {
        if self == Self::Field { field } else { member }
    }

    /// The word before the number of elements in a command.
    pub fn keyword(self) -> &'static [u8] {
        self.choose("FIELDS", "MEMBERS").as_bytes()
    }

    /// The command that removes elements.
    pub fn remove_command(self) -> &'static [u8] {
        self.choose("HDEL", "SREM").as_bytes()
    }

    /// The command that sets their expiry time in milliseconds.
    pub fn expire_command(self) -> &'static [u8] {
        self.choose("HPEXPIREAT", "SPEXPIREAT").as_bytes()
    }

    /// The command that removes their TTL.
    pub fn persist_command(self) -> &'static [u8] {
        self.choose("HPERSIST", "SPERSIST").as_bytes()
    }
}

/// A collection whose elements can expire. Times are Unix milliseconds.
pub trait Expiring: Typed {
    /// What its elements are.
    const KIND: ElementKind;

    /// The number of elements that have an expiry time.
    fn expiring(&self) -> usize;

    /// The expiry time of an element, if it exists and is not due at `moment`.
    fn expire_at(&self, moment: i64, name: &[u8]) -> Option<Option<i64>>;

    /// Sets or removes the expiry time of an element, and returns whether the element exists.
    fn set_expire(&mut self, name: &[u8], expire: Option<i64>) -> bool;

    /// Removes an element, and returns whether it existed.
    fn remove(&mut self, name: &[u8]) -> bool;

    /// Shows names and times as [`structures::pages::Pages::find_due`] shows elements.
    fn find_due(&mut self, now: i64, draw: u64, most: usize, found: impl FnMut(Item<'_>, Option<i64>) -> bool);

    /// Whether an element is stored although it is due.
    fn is_due(&self, moment: i64, name: &[u8]) -> bool {
        self.expire_at(i64::MIN, name).flatten().is_some_and(|at| at < moment)
    }

    /// Removes up to `most` elements that are due, and returns their names. Unless `most` is `usize::MAX`, the work is bounded,
    /// and some may be left for the next call.
    fn remove_expired(&mut self, now: i64, most: usize) -> Vec<Vec<u8>> {
        let mut names = Vec::new();
        self.find_due(now, Random::new(now.cast_unsigned()).draw(), most, |name, _| {
            names.push(name.to_vec());
            true
        });
        names.retain(|name| self.remove(name));
        names
    }
}

impl Value {
    /// What its elements are, if they can expire.
    #[inline]
    pub fn element_kind(&self) -> Option<ElementKind> {
        match self {
            Self::Hash(_) => Some(Hash::KIND),
            Self::Set(_) => Some(Set::KIND),
            _ => None,
        }
    }

    /// A time before which no element expires, if any does. It may be earlier than the first expiry time.
    #[inline]
    pub fn earliest_expire(&self) -> Option<i64> {
        match self {
            Self::Hash(hash) => hash.earliest_expire(),
            Self::Set(set) => set.earliest_expire(),
            _ => None,
        }
    }

    /// See [`Expiring::remove_expired`].
    pub fn remove_expired(&mut self, now: i64, most: usize) -> Vec<Vec<u8>> {
        match self {
            Self::Hash(hash) => hash.remove_expired(now, most),
            Self::Set(set) => set.remove_expired(now, most),
            _ => Vec::new(),
        }
    }

    /// Shows the name and the time of each element that has an expiry time.
    pub fn for_each_expiring(&self, mut f: impl FnMut(Item<'_>, i64)) {
        let mut show = |name, expire: Option<i64>| expire.map_or((), |at| f(name, at));
        match self {
            _ if self.earliest_expire().is_none() => {}
            Self::Hash(hash) => hash.iter().for_each(|view| show(view.field, view.expire)),
            Self::Set(set) => set.for_each(show),
            _ => {}
        }
    }
}
