//! A small hash that stores only its values, and refers to a list of field names that other hashes may have too.
//!
//! ```text
//!   length, mask size (2) │ mask (1) │ mark │ address of its names (6) │ rest of the mask (0 to 7) │ values
//! ```
//!
//! The mask has a bit for each name of the list that the hash has, and the values are [packed](crate::codec). The mark
//! distinguishes a record from other encodings (see `dual`). It also says whether the hash has passed the limits of a listpack.
//!
//! Invariants:
//! 1. A hash that a client writes becomes a record if its names look like those of an object (`worth`), and the table of lists
//!    (`names`) has or admits them.
//! 2. Removing a field clears its bit and keeps the list, so it never allocates. `supersets` finds such lists again
//!    during a load, also for hashes whose remaining names would not get a list of their own.

mod items;
mod names;
mod supersets;
mod worth;

use std::mem::ManuallyDrop;

use smallvec::SmallVec;

pub use self::items::{Items, MOST_NAMES};
use self::items::{MOST_BYTES, Texts, encode_name, encode_value};
use self::names::Names;
pub use self::names::{NameTable, OnResize};
use self::worth::{LIST_OVERHEAD, deserves_list};
use crate::block::{Block, capacity};
use crate::defrag::Defrag;
use crate::item::Item;

const HEADER: usize = 10;
const MARK: u8 = 0xFF;
const MARK_PAST_LIMITS: u8 = 0xFD;

/// The bits of the first two bytes that hold the length. The others count the further bytes of the mask.
const LENGTH_BITS: u32 = 13;

type Buffer = SmallVec<u8, 256>;

/// See the module's page.
#[repr(transparent)]
pub struct Record {
    block: Block,
}

/// How a hash has come to this server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Arrival {
    /// A client has written it.
    Written,
    /// From a file or another server, where it may have had more fields.
    Loaded,
}

/// Whether the first four bytes of a block, as a listpack's length, are those of a record.
#[inline]
pub(crate) fn is_record(head: usize) -> bool {
    matches!((head >> 24) as u8, MARK | MARK_PAST_LIMITS)
}

/// The mask of the first names of a list, at least one.
fn first(count: usize) -> u64 {
    u64::MAX >> (MOST_NAMES - count)
}

/// The encoded names and their number, unless they exceed the limits.
fn encode_names<'a>(names: impl Iterator<Item = Item<'a>>) -> Option<(Buffer, usize)> {
    let (mut list, mut count) = (Buffer::new(), 0);
    for name in names {
        name.with_bytes(|name| encode_name(name, &mut list))?;
        count += 1;
    }
    (1..=MOST_NAMES).contains(&count).then_some((list, count))
}

/// The packed values, unless they exceed the limit.
fn encode_values<'a>(mut values: impl Iterator<Item = Item<'a>>) -> Option<Buffer> {
    let mut packed = Buffer::new();
    values.try_for_each(|value| encode_value(value, &mut packed))?;
    Some(packed)
}

/// The names of a record's fields.
#[derive(Clone)]
pub struct FieldNames<'a> {
    list: Texts<'a>,
    mask: u64,
}

impl<'a> Iterator for FieldNames<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        loop {
            let (name, is_present) = (self.list.next()?, self.mask & 1 == 1);
            self.mask >>= 1;
            if is_present {
                return Some(name);
            }
        }
    }
}

impl Record {
    /// The record with these names and values, unless they exceed the limits or are better left in the `memory` that they take.
    pub fn of<'a>(
        names: impl Iterator<Item = Item<'a>>,
        values: impl Iterator<Item = Item<'a>>,
        memory: usize,
        table: &NameTable,
        arrival: Arrival,
    ) -> Option<Record> {
        let (names, count) = encode_names(names)?;
        if arrival == Arrival::Written {
            let list = deserves_list(&names).then(|| table.intern(&names, arrival))??;
            return Some(Record::new(list, first(count), MARK, &[&encode_values(values)?]));
        }
        let values =
            encode_values(values).filter(|values| capacity(HEADER + values.len()) < memory || deserves_list(&names))?;
        let record = |list, mask| Record::new(list, mask, MARK, &[&values]);
        if let Some(list) = table.find(&names) {
            return Some(record(list, first(count)));
        }
        let gets_list = deserves_list(&names);
        let surcharge = if gets_list { 0 } else { LIST_OVERHEAD + names.len() };
        match table.supersets().find(&names, surcharge) {
            Some(superset) => Some(record(table.intern(&superset.list, arrival)?, superset.mask)),
            None => Some(record(gets_list.then(|| table.intern(&names, arrival))??, first(count))),
        }
    }

    /// `values` are encoded, and within the limit.
    fn new(names: Names, mask: u64, mark: u8, values: &[&[u8]]) -> Record {
        let (further, mask) = ((mask | 1).ilog2() as usize / 8, mask.to_le_bytes());
        let len = HEADER + further + values.iter().map(|part| part.len()).sum::<usize>();
        assert_eq!(len >> LENGTH_BITS, 0, "the length fits its bits");
        let [low, high] = ((further << LENGTH_BITS | len) as u16).to_le_bytes();
        let [a, b, c, d, e, f, ..] = names.into_address().to_le_bytes();
        let mut bytes = Buffer::inline([low, high, mask[0], mark, a, b, c, d, e, f]);
        bytes.extend_from_slice_copy(&mask[1..=further]);
        values.iter().for_each(|part| bytes.extend_from_slice_copy(part));
        Record { block: Block::copy_of(&bytes) }
    }

    #[inline]
    fn header(&self) -> &[u8; HEADER] {
        // SAFETY: every record has a header.
        unsafe { self.block.head() }
    }

    /// The length, and where the values begin.
    #[inline]
    fn extent(&self) -> (usize, usize) {
        let [low, high, ..] = *self.header();
        let word = usize::from(u16::from_le_bytes([low, high]));
        (word % (1 << LENGTH_BITS), HEADER + (word >> LENGTH_BITS))
    }

    #[inline]
    fn bytes(&self) -> &[u8] {
        // SAFETY: the header holds the block's length.
        unsafe { self.block.bytes(self.extent().0) }
    }

    fn bytes_mut(&mut self) -> &mut [u8] {
        let len = self.extent().0;
        // SAFETY: the header holds the block's length.
        unsafe { self.block.bytes_mut(len) }
    }

    #[inline]
    fn mask(&self) -> u64 {
        let low = u64::from(self.header()[2]);
        match self.extent().1 {
            HEADER => low,
            end => self.bytes()[HEADER..end].iter().rfold(0, |mask, byte| mask << 8 | u64::from(*byte)) << 8 | low,
        }
    }

    /// The record's own reference to its list.
    #[inline]
    fn list(&self) -> ManuallyDrop<Names> {
        let [.., a, b, c, d, e, f] = *self.header();
        // SAFETY: `new` has stored the address, and only the record's drop drops the reference.
        ManuallyDrop::new(unsafe { Names::from_address(u64::from_le_bytes([a, b, c, d, e, f, 0, 0])) })
    }

    /// All names of its list, encoded.
    #[inline]
    fn list_bytes(&self) -> &[u8] {
        let bytes: *const [u8] = self.list().bytes();
        // SAFETY: the record's reference keeps the list alive, and in its place while the record is borrowed.
        unsafe { &*bytes }
    }

    /// The names, in order.
    #[inline]
    pub fn names(&self) -> FieldNames<'_> {
        FieldNames { list: Texts(self.list_bytes()), mask: self.mask() }
    }

    /// The values, in the same order.
    #[inline]
    pub fn values(&self) -> Items<'_> {
        Items(&self.bytes()[self.extent().1..])
    }

    /// Whether the hash has had a name, a value or a number of fields that a listpack may not have.
    #[inline]
    pub fn is_past_limits(&self) -> bool {
        self.header()[3] == MARK_PAST_LIMITS
    }

    /// Notes that it has.
    pub fn pass_limits(&mut self) {
        self.bytes_mut()[3] = MARK_PAST_LIMITS;
    }

    /// The number of fields.
    #[inline]
    pub fn fields(&self) -> usize {
        self.mask().count_ones() as usize
    }

    /// The index of a field, and its name.
    #[inline]
    pub fn find(&self, name: &[u8]) -> Option<(usize, &[u8])> {
        self.names().enumerate().find(|(_, own)| *own == name)
    }

    /// The value with this index.
    #[inline]
    pub fn value(&self, index: usize) -> Item<'_> {
        let mut values = self.values();
        values.pass(index);
        crate::codec::split(values.0).0
    }

    /// Replaces the value with this index. Returns false, and changes nothing, if the new one is too long.
    pub fn replace(&mut self, index: usize, value: &[u8]) -> bool {
        let mut encoded = Buffer::new();
        encode_value(Item::Bytes(value), &mut encoded).is_some() && self.splice(index, &encoded)
    }

    /// Appends a field whose name it does not have. Returns false, and changes nothing, if it cannot stay a record.
    pub fn push(&mut self, name: &[u8], value: &[u8]) -> bool {
        let Some(longer) = self.with_field(name, value) else { return false };
        *self = longer;
        true
    }

    fn with_field(&self, name: &[u8], value: &[u8]) -> Option<Record> {
        let (list, mask, mark, mut encoded) = (self.list(), self.mask(), self.header()[3], Buffer::new());
        encode_value(Item::Bytes(value), &mut encoded)?;
        let values = [self.values().0, &encoded[..]];
        if values[0].len() + encoded.len() > MOST_BYTES {
            return None;
        }
        if let Some(at) = Texts(list.bytes()).position(|own| own == name).filter(|at| mask >> at == 0) {
            return Some(Record::new(Names::clone(&list), mask | 1 << at, mark, &values));
        }
        let (mut names, count) = (Buffer::new(), self.fields() + 1);
        if Texts(list.bytes()).count() < count {
            names.extend_from_slice_copy(list.bytes());
        } else {
            self.names().try_for_each(|own| encode_name(own, &mut names))?;
        }
        encode_name(name, &mut names)?;
        if count > MOST_NAMES || !deserves_list(&names) {
            return None;
        }
        Some(Record::new(list.table().intern(&names, Arrival::Written)?, first(count), mark, &values))
    }

    /// Removes a field, and returns whether it was there.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        let mask = self.mask();
        let Some(at) = Texts(self.list_bytes()).position(|own| own == name).filter(|at| mask >> at & 1 == 1) else {
            return false;
        };
        self.bytes_mut()[if at < 8 { 2 } else { HEADER + at / 8 - 1 }] &= !(1 << (at % 8));
        self.splice((mask % (1 << at)).count_ones() as usize, &[])
    }

    /// Puts these bytes in place of the value with this index, unless that exceeds the limit.
    fn splice(&mut self, index: usize, encoded: &[u8]) -> bool {
        let ((old, values_start), mut values) = (self.extent(), self.values());
        values.pass(index);
        let start = old - values.0.len();
        values.pass(1);
        let end = old - values.0.len();
        let new = old - (end - start) + encoded.len();
        if new - values_start > MOST_BYTES {
            return false;
        }
        // SAFETY: `old` is the block's length.
        unsafe { self.block.resize(old, old.max(new)) };
        // SAFETY: it has just been given this length.
        let bytes = unsafe { self.block.bytes_mut(old.max(new)) };
        if new != old {
            bytes.copy_within(end..old, start + encoded.len());
            bytes[..2].copy_from_slice(&(((values_start - HEADER) << LENGTH_BITS | new) as u16).to_le_bytes());
        }
        bytes[start..][..encoded.len()].copy_from_slice(encoded);
        // SAFETY: that is still its length.
        unsafe { self.block.resize(old.max(new), new) };
        true
    }

    /// The bytes allocated, without the names, which their table counts.
    #[inline]
    pub fn memory(&self) -> usize {
        capacity(self.extent().0)
    }

    /// Its share of the bytes of its list.
    pub fn memory_of_names(&self) -> usize {
        self.list().memory_share()
    }

    /// Presents its allocation for defragmentation, and a list that only it has.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        let mut list = self.list();
        list.defrag(defrag);
        let address = ManuallyDrop::into_inner(list).into_address();
        self.bytes_mut()[4..HEADER].copy_from_slice(&address.to_le_bytes()[..6]);
        let len = self.extent().0;
        // SAFETY: that is the block's length.
        unsafe { self.block.defrag(len, defrag) }
    }
}

impl Clone for Record {
    fn clone(&self) -> Self {
        let block = Block::copy_of(self.bytes());
        // The copy holds the same address, and owns the new reference.
        Names::clone(&self.list()).into_address();
        Record { block }
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        drop(ManuallyDrop::into_inner(self.list()));
        let len = self.extent().0;
        // SAFETY: that is the block's length, and nothing uses it after its drop.
        unsafe { self.block.free(len) };
    }
}

#[cfg(test)]
mod tests;
