//! Hashes: one block while small, pages in hash order when large.
//!
//! | Storage | Holds | `OBJECT ENCODING` |
//! |---|---|---|
//! | listpack | field, value, field, value … | `listpack` |
//! | leaf | the same with packed IDs (see `small`) | `listpack` |
//! | record | packed values, and a reference to names that other hashes may have too | either; it has a flag |
//! | leaf with its flag set | a single page: a few fields with long values or expiries | `hashtable` |
//! | pages | any number of fields | `hashtable` |
//!
//! The encoding becomes `hashtable` when a field is added beyond `hash-max-listpack-entries`, when a field or value is longer than
//! `hash-max-listpack-value`, and when a field gets an expiry. It never changes back. `storage` has the conversions.
//!
//! A hash does not know the time: it has its fields until they are removed. Commands read it through [`Hash::alive`], which
//! leaves out what is due.
//!
//! Costs: pages O(log n) with a base of 64; the others O(n) within their limits.

mod alive;
mod expiry;
mod storage;
#[cfg(test)]
mod tests;

pub use alive::Alive;

use std::borrow::Cow;

use structures::dual::{Dual, DualMut, DualRef, SmallHash};
use structures::footprint::Footprint;
use structures::hash::hash;
use structures::leaf::{self, Leaf, Row};
use structures::listpack::{self, Listpack, Pos};
use structures::pages::{self, Element, Pages, Place};
use structures::record::{FieldNames, Items};

use self::storage::{As, AsMut};
use crate::random::below;
use crate::{Item, Limits, small};

/// A map of fields to values; see the module's page.
#[derive(Clone)]
pub struct Hash {
    repr: Repr,
}

type Repr = Dual<SmallHash, Pages<2>>;

/// A field as reading shows it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FieldView<'a> {
    /// The field's name.
    pub field: Item<'a>,
    /// Its value.
    pub value: Item<'a>,
    /// When it expires, in milliseconds of Unix time.
    pub expire: Option<i64>,
}

/// What a write has found under the name of its field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Met {
    /// There was no such field.
    Nothing,
    /// There was one.
    Field,
    /// There was one whose time had come: it counted as absent.
    Due,
}

impl Default for Hash {
    fn default() -> Self {
        Self::new()
    }
}

impl std::fmt::Debug for Hash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.iter().map(|view| (view.field, view.value))).finish()
    }
}

impl<'a> FieldView<'a> {
    #[inline(always)]
    pub(crate) fn of(row: Row<'a>) -> Self {
        Element::of(row).into()
    }
}

impl<'a> From<Element<'a, 2>> for FieldView<'a> {
    #[inline(always)]
    fn from(Element { items: [field, value], expire }: Element<'a, 2>) -> Self {
        FieldView { field, value, expire }
    }
}

impl Hash {
    /// An empty hash.
    pub fn new() -> Self {
        Self { repr: Repr::small(Listpack::new().into()) }
    }

    /// A hash over a listpack that was read from a file, if it has pairs and their fields differ. O(n).
    pub fn from_listpack(pack: Listpack) -> Option<Self> {
        let is_valid = crate::has_room(&pack, 0) && pack.len().is_multiple_of(2);
        (is_valid && crate::all_differ(pack.iter().step_by(2))).then(|| Self { repr: Repr::small(pack.into()) })
    }

    /// The count of fields.
    pub fn len(&self) -> usize {
        match self.storage() {
            As::Listpack(pack) => pack.len() / 2,
            As::Record(record) => record.fields(),
            As::Leaf(leaf) => leaf.len(),
            As::Pages(pages) => pages.len(),
        }
    }

    /// Whether there are no fields.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// `listpack` or `hashtable`.
    pub fn encoding(&self) -> &'static str {
        if self.is_past_limits() { "hashtable" } else { "listpack" }
    }

    // --- single fields

    fn find_packed(pack: &Listpack, field: &[u8]) -> Option<Pos> {
        pack.first().and_then(|first| pack.find(first, field, 1))
    }

    /// The value of `field`.
    pub fn get(&self, field: &[u8]) -> Option<Item<'_>> {
        self.view(field).map(|view| view.value)
    }

    /// The value of `field` with its expiry.
    pub fn view(&self, field: &[u8]) -> Option<FieldView<'_>> {
        match self.storage() {
            As::Listpack(pack) => {
                let pos = Self::find_packed(pack, field)?;
                Some(FieldView { field: pack.get(pos), value: pack.get(pack.next(pos)?), expire: None })
            }
            As::Record(record) => {
                let (at, name) = record.find(field)?;
                Some(FieldView { field: Item::Bytes(name), value: record.value(at), expire: None })
            }
            As::Leaf(leaf) => Element::find(leaf, field).map(FieldView::from),
            As::Pages(pages) => pages.find(hash(field), field).map(FieldView::from),
        }
    }

    /// Whether there is such a field.
    pub fn contains(&self, field: &[u8]) -> bool {
        self.view(field).is_some()
    }

    /// Sets a field, as HSET does: an expiry that it had is gone. Answers whether the field is new.
    pub fn set(&mut self, field: &[u8], value: &[u8], limits: &Limits) -> bool {
        self.set_at(i64::MIN, field, value, limits) == Met::Nothing
    }

    /// The same at a moment: what was due before counts as absent.
    pub fn set_at(&mut self, moment: i64, field: &[u8], value: &[u8], limits: &Limits) -> Met {
        self.put(field, value, None, false, moment, limits)
    }

    /// Sets a field, as HINCRBY does: an expiry that it had stays, unless it was due before `moment`.
    pub fn update_at(&mut self, moment: i64, field: &[u8], value: &[u8], limits: &Limits) -> Met {
        self.put(field, value, None, true, moment, limits)
    }

    /// Sets a field and its expiry, as HSETEX does. What was due before `moment` counts as absent.
    pub fn set_expiring_at(&mut self, moment: i64, field: &[u8], value: &[u8], expire: i64, limits: &Limits) -> Met {
        self.admit_expiries();
        self.put(field, value, Some(expire), false, moment, limits)
    }

    /// Like [`Hash::set`]. A hash that is written only this way, and never [packed](Hash::pack), lends each text that is no
    /// integer as [`Item::Bytes`].
    pub fn set_verbatim(&mut self, field: &[u8], value: &[u8], limits: &Limits) {
        if let As::Listpack(pack) = self.storage()
            && (field.len().max(value.len()) > limits.hash_listpack_value
                || !crate::has_room(pack, field.len() + value.len())
                || pack.len() / 2 >= limits.hash_listpack_entries)
        {
            self.become_page(true);
        }
        self.set(field, value, limits);
    }

    fn put(
        &mut self,
        field: &[u8],
        value: &[u8],
        expire: Option<i64>,
        keep_expire: bool,
        moment: i64,
        limits: &Limits,
    ) -> Met {
        if field.len().max(value.len()) > limits.hash_listpack_value {
            self.pass_limits();
        }
        let write = |place: &mut Place<'_, 2>| {
            let met = match place.expire() {
                None => Met::Nothing,
                Some(Some(at)) if at < moment => Met::Due,
                Some(_) => Met::Field,
            };
            let expire = place.expire().flatten().filter(|_| keep_expire && met == Met::Field).or(expire);
            place.set(Element { items: [field.into(), value.into()], expire });
            met
        };
        let met = loop {
            match self.storage_mut() {
                AsMut::Pages(pages) => return pages.edit(field, write),
                // A single page is far from full; see `outgrow_page`.
                AsMut::Leaf(leaf) if leaf.flag() || small::has_room(leaf, field.len() + value.len()) => {
                    let (footprint, met) = (leaf.footprint(), write(&mut Place::<2>::new(leaf, field)));
                    self.unpack_if_larger(footprint);
                    break met;
                }
                AsMut::Leaf(_) => self.unpack(),
                AsMut::Record(record) => match record.find(field).map(|(at, _)| at) {
                    Some(at) if record.replace(at, value) => return Met::Field,
                    None if record.push(field, value) => break Met::Nothing,
                    _ => self.unpack(),
                },
                AsMut::Listpack(pack) if !crate::has_room(pack, field.len() + value.len()) => self.pass_limits(),
                AsMut::Listpack(pack) => {
                    if let Some(pos) = Self::find_packed(pack, field) {
                        pack.replace(pack.next(pos).expect("fields and values come in pairs"), value);
                        return Met::Field;
                    }
                    pack.push_back(field);
                    pack.push_back(value);
                    break Met::Nothing;
                }
            }
        };
        if met == Met::Nothing && self.len() > limits.hash_listpack_entries {
            self.pass_limits();
        }
        self.outgrow_page();
        met
    }

    /// Removes a field; answers whether it was there.
    pub fn remove(&mut self, field: &[u8]) -> bool {
        match self.storage_mut() {
            AsMut::Listpack(pack) => Self::find_packed(pack, field).map(|pos| pack.remove_from(pos, 2)).is_some(),
            AsMut::Record(record) => record.remove(field),
            AsMut::Leaf(leaf) => {
                let (footprint, was_there) = (leaf.footprint(), Place::<2>::new(leaf, field).remove());
                self.unpack_if_larger(footprint);
                was_there
            }
            AsMut::Pages(pages) => pages.edit(field, |place| place.remove()),
        }
    }

    // --- many

    /// The fields: with the encoding `listpack`, in order of insertion.
    pub fn iter(&self) -> Fields<'_> {
        Fields {
            walk: match self.storage() {
                As::Listpack(pack) => Walk::Listpack(pack.iter()),
                As::Record(record) => Walk::Record(record.names(), record.values()),
                As::Leaf(leaf) => Walk::Leaf(leaf.iter()),
                As::Pages(pages) => Walk::Pages(pages.iter()),
            },
        }
    }

    /// Shows fields to `f` and answers the next cursor, as HSCAN does: whole pages up to `count` fields, or a small hash at once
    /// with cursor 0.
    pub fn scan(&self, cursor: u64, count: usize, mut f: impl FnMut(FieldView<'_>)) -> u64 {
        if let As::Pages(pages) = self.storage() {
            return pages.scan(cursor, count, |row| f(FieldView::of(row)));
        }
        self.iter().for_each(f);
        0
    }

    /// A field, every one with the same probability.
    pub fn random(&self, rng: &mut dyn FnMut() -> u64) -> Option<FieldView<'_>> {
        let at = (!self.is_empty()).then(|| below(rng, self.len()))?;
        match self.storage() {
            As::Listpack(pack) => {
                let pos = pack.seek(2 * at as isize)?;
                Some(FieldView { field: pack.get(pos), value: pack.get(pack.next(pos)?), expire: None })
            }
            As::Record(_) => self.iter().nth(at),
            As::Leaf(leaf) => Some(FieldView::of(leaf.row(at))),
            As::Pages(pages) => Some(FieldView::of(pages.row(at))),
        }
    }

    // --- for codecs, snapshots and statistics

    /// Whether it has a [`Hash::listpack`] that every reader understands.
    pub fn is_portable(&self) -> bool {
        match self.storage() {
            _ if self.is_past_limits() => false,
            As::Listpack(pack) => pack.is_portable(),
            _ => self.memory() <= listpack::ALWAYS_PORTABLE || self.to_listpack().is_portable(),
        }
    }

    /// The listpack, if that is its encoding; see [`Hash::iter`]. It may have to be built.
    pub fn listpack(&self) -> Option<Cow<'_, Listpack>> {
        match self.storage() {
            As::Listpack(pack) => Some(Cow::Borrowed(pack)),
            _ => (!self.is_past_limits()).then(|| Cow::Owned(self.to_listpack())),
        }
    }

    fn to_listpack(&self) -> Listpack {
        small::listpack(self.iter().flat_map(|view| [view.field, view.value]))
    }

    /// Its share of the field names that are stored apart from it, which [`Hash::memory`] omits.
    pub fn memory_of_names(&self) -> usize {
        if let As::Record(record) = self.storage() { record.memory_of_names() } else { 0 }
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        match self.storage() {
            As::Listpack(pack) => pack.memory(),
            As::Record(record) => record.memory(),
            As::Leaf(leaf) => leaf.footprint(),
            As::Pages(pages) => pages.footprint(),
        }
    }
}

crate::big::paged!(Hash, 2);

/// The fields of a hash.
pub struct Fields<'a> {
    walk: Walk<'a>,
}

enum Walk<'a> {
    Listpack(listpack::Iter<'a>),
    Record(FieldNames<'a>, Items<'a>),
    Leaf(leaf::Rows<'a>),
    Pages(pages::Iter<'a>),
}

impl<'a> Iterator for Fields<'a> {
    type Item = FieldView<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<FieldView<'a>> {
        let row = match &mut self.walk {
            Walk::Listpack(items) => {
                return Some(FieldView { field: items.next()?, value: items.next()?, expire: None });
            }
            Walk::Record(names, values) => {
                return Some(FieldView { field: Item::Bytes(names.next()?), value: values.next()?, expire: None });
            }
            Walk::Leaf(rows) => rows.next(),
            Walk::Pages(rows) => rows.next(),
        };
        Some(FieldView::of(row?))
    }

    #[inline]
    fn fold<B, F: FnMut(B, FieldView<'a>) -> B>(mut self, init: B, mut f: F) -> B {
        match self.walk {
            Walk::Pages(rows) => rows.fold(init, |folded, row| f(folded, FieldView::of(row))),
            _ => std::iter::from_fn(|| self.next()).fold(init, f),
        }
    }
}
