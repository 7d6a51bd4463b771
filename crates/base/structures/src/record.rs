//! A small hash that shares the names of its fields with other hashes, and stores only its values.
//!
//! ```text
//!   Record   length (2) │ count (1) │ 0xFF │ address of its Names (6) │ value │ value │ …
//!   Names    count of references ─► name │ name │ …
//!
//!   a name or value:   a length below 240, then the text      │      240 + n, then an integer of n bytes
//! ```
//!
//! The fourth byte tells a record from a listpack, whose first four bytes are a length below 2 GiB. A record's names never change:
//! adding or removing a field turns it into a listpack again, which a [`NameTable`] may turn into another record.

use std::sync::{Arc, Weak};

use crate::block::{Block, capacity};
use crate::defrag::Defrag;
use crate::item::Item;
use crate::listpack::Listpack;

const HEADER: usize = 10;
const MARK: u8 = 0xFF;
const INTEGER: u8 = 240;

/// The limits of a record. Below them every listpack is portable.
const MOST_FIELDS: usize = 64;
const MOST_NAME_BYTES: usize = 512;
const MOST_BYTES: usize = 4096;

/// The lists of names that one table knows.
const SLOTS: usize = 32;

/// Names are shared from the sighting with this number on. A list that few hashes use costs more than it saves.
const SIGHTINGS: u8 = 4;

/// The names of the fields, in order. It is freed with its last record.
struct Names(Box<[u8]>);

/// See the module's page.
#[repr(transparent)]
pub struct Record {
    block: Block,
}

/// Whether the first four bytes of a block, as a listpack's length, are those of a record.
pub(crate) fn is_record(head: usize) -> bool {
    head >> 24 == usize::from(MARK)
}

/// Appends an item; `None` if it is too long.
fn encode(item: Item<'_>, out: &mut impl Extend<u8>) -> Option<()> {
    match item {
        Item::Int(value) => {
            let bits = 65 - if value < 0 { value.leading_ones() } else { value.leading_zeros() } as usize;
            out.extend([INTEGER + bits.div_ceil(8) as u8]);
            out.extend(value.to_le_bytes().into_iter().take(bits.div_ceil(8)));
        }
        Item::Bytes(text) => {
            out.extend([u8::try_from(text.len()).ok().filter(|len| *len < INTEGER)?]);
            out.extend(text.iter().copied());
        }
    }
    Some(())
}

/// Encoded names or values.
#[derive(Clone)]
pub struct Items<'a>(&'a [u8]);

impl<'a> Items<'a> {
    /// Steps over the next item, and returns its first byte and its others.
    #[inline]
    fn step(&mut self) -> Option<(u8, &'a [u8])> {
        let (&head, rest) = self.0.split_first()?;
        let bytes;
        (bytes, self.0) = rest.split_at(usize::from(if head < INTEGER { head } else { head - INTEGER }));
        Some((head, bytes))
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        let (head, bytes) = self.step()?;
        let Some((&last, rest)) = bytes.split_last().filter(|_| head >= INTEGER) else {
            return Some(Item::Bytes(bytes));
        };
        Some(Item::Int(rest.iter().rev().fold(i64::from(last as i8), |value, byte| value << 8 | i64::from(*byte))))
    }

    #[inline]
    fn nth(&mut self, n: usize) -> Option<Item<'a>> {
        (0..n).try_for_each(|_| self.step().map(drop))?;
        self.next()
    }
}

impl Record {
    /// `None` if a value is too long, or all of them.
    fn new<'a>(names: &Arc<Names>, values: impl Iterator<Item = Item<'a>>, buffer: &mut Vec<u8>) -> Option<Record> {
        buffer.clear();
        buffer.resize(HEADER, 0);
        for value in values {
            encode(value, buffer)?;
            buffer[2] += 1;
        }
        let len = u16::try_from(buffer.len()).ok().filter(|len| usize::from(*len) <= MOST_BYTES)?;
        let address = Arc::into_raw(names.clone()).expose_provenance() as u64;
        assert_eq!(address >> 48, 0, "allocators give addresses below 2^48");
        buffer[..2].copy_from_slice(&len.to_le_bytes());
        buffer[3] = MARK;
        buffer[4..HEADER].copy_from_slice(&address.to_le_bytes()[..6]);
        Some(Record { block: Block::copy_of(buffer) })
    }

    #[inline]
    fn header(&self) -> &[u8; HEADER] {
        // SAFETY: every record has a header.
        unsafe { self.block.head() }
    }

    #[inline]
    fn bytes(&self) -> &[u8] {
        let [low, high, ..] = *self.header();
        // SAFETY: the header holds the block's length.
        unsafe { self.block.bytes(u16::from_le_bytes([low, high]).into()) }
    }

    #[inline]
    fn shared(&self) -> *const Names {
        let [.., a, b, c, d, e, f] = *self.header();
        std::ptr::with_exposed_provenance(u64::from_le_bytes([a, b, c, d, e, f, 0, 0]) as usize)
    }

    /// The names, in order.
    #[inline]
    pub fn names(&self) -> Items<'_> {
        // SAFETY: the record owns a reference to them.
        Items(&unsafe { &*self.shared() }.0)
    }

    /// The values, in the same order.
    #[inline]
    pub fn values(&self) -> Items<'_> {
        Items(&self.bytes()[HEADER..])
    }

    /// The number of fields.
    #[inline]
    pub fn fields(&self) -> usize {
        self.header()[2].into()
    }

    /// The index of a field, and its name.
    #[inline]
    pub fn find(&self, name: &[u8]) -> Option<(usize, &[u8])> {
        let mut names = self.names();
        std::iter::from_fn(|| names.step()).map(|(_, own)| own).enumerate().find(|(_, own)| *own == name)
    }

    /// Replaces the value with this index. Returns false, and changes nothing, if the new one is too long.
    pub fn replace(&mut self, index: usize, value: &[u8]) -> bool {
        let mut encoded = smallvec::SmallVec::<[u8; 128]>::new();
        let (old, mut values) = (self.bytes().len(), self.values());
        (0..index).for_each(|_| _ = values.step());
        let start = old - values.0.len();
        values.step();
        let end = old - values.0.len();
        if encode(Item::Bytes(value).canonical(), &mut encoded).is_none() || old + encoded.len() > MOST_BYTES {
            return false;
        }
        let new = old - (end - start) + encoded.len();
        // SAFETY: `old` is the block's length.
        unsafe { self.block.resize(old, old.max(new)) };
        // SAFETY: it has just been given this length.
        let bytes = unsafe { self.block.bytes_mut(old.max(new)) };
        if new != old {
            bytes.copy_within(end..old, start + encoded.len());
            bytes[..2].copy_from_slice(&(new as u16).to_le_bytes());
        }
        bytes[start..][..encoded.len()].copy_from_slice(&encoded);
        // SAFETY: that is still its length.
        unsafe { self.block.resize(old.max(new), new) };
        true
    }

    /// The names and values in turn.
    pub fn to_listpack(&self) -> Listpack {
        let mut writer = crate::listpack::Writer::default();
        for (name, value) in self.names().zip(self.values()) {
            writer.push(name);
            writer.push(value);
        }
        writer.into_listpack()
    }

    /// The bytes allocated, without the names.
    #[inline]
    pub fn memory(&self) -> usize {
        capacity(self.bytes().len())
    }

    /// Presents its own allocation for defragmentation.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        let len = self.bytes().len();
        // SAFETY: that is the block's length.
        unsafe { self.block.defrag(len, defrag) }
    }
}

impl Clone for Record {
    fn clone(&self) -> Self {
        // SAFETY: the address is from `Arc::into_raw`, and this record's reference keeps the names alive.
        unsafe { Arc::increment_strong_count(self.shared()) };
        Record { block: Block::copy_of(self.bytes()) }
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        // SAFETY: the address is from `Arc::into_raw`, and the record owns one reference.
        unsafe { Arc::decrement_strong_count(self.shared()) };
        let len = self.bytes().len();
        // SAFETY: that is the block's length, and nothing uses it after its drop.
        unsafe { self.block.free(len) };
    }
}

/// The lists of names that were seen lately, and those of them that are shared. It keeps none alive.
#[derive(Default)]
pub struct NameTable {
    slots: Vec<Slot>,
    /// The slot that is replaced next.
    hand: usize,
}

struct Slot {
    hash: u32,
    /// The owner of the last sighting. One that is seen again and again counts once.
    owner: u16,
    sightings: u8,
    names: Weak<Names>,
}

impl NameTable {
    /// The record with these names and values in turn, if other owners have the same names and it is smaller. `owner` is a hash.
    pub fn share(&mut self, pairs: &Listpack, owner: u64) -> Option<Record> {
        if pairs.is_empty() || pairs.byte_len() > MOST_BYTES || pairs.len() > 2 * MOST_FIELDS {
            return None;
        }
        let mut buffer = Vec::with_capacity(pairs.byte_len() + HEADER);
        pairs.iter().step_by(2).try_for_each(|name| encode(Item::Bytes(&name.text()), &mut buffer))?;
        if buffer.len() > MOST_NAME_BYTES {
            return None;
        }
        let slot = self.sight(crate::hash::hash(&buffer) as u32, (owner >> 48) as u16)?;
        let names = slot.names.upgrade().unwrap_or_else(|| Arc::new(Names(buffer[..].into())));
        if *names.0 != *buffer {
            return None;
        }
        if slot.names.strong_count() == 0 {
            slot.names = Arc::downgrade(&names);
        }
        Record::new(&names, pairs.iter().skip(1).step_by(2), &mut buffer).filter(|it| it.memory() < pairs.memory())
    }

    /// Counts a sighting, and returns the slot if there were enough.
    fn sight(&mut self, hash: u32, owner: u16) -> Option<&mut Slot> {
        if let Some(at) = self.slots.iter().position(|slot| slot.hash == hash) {
            let slot = &mut self.slots[at];
            slot.sightings =
                slot.sightings.saturating_add(u8::from(std::mem::replace(&mut slot.owner, owner) != owner));
            return (slot.sightings >= SIGHTINGS).then_some(slot);
        }
        let new = Slot { hash, owner, sightings: 1, names: Weak::new() };
        if self.slots.len() < SLOTS {
            self.slots.push(new);
        } else {
            let mut turn = (self.hand..self.hand + SLOTS).map(|at| at % SLOTS);
            let unused = turn.find(|at| self.slots[*at].names.strong_count() == 0)?;
            (self.slots[unused], self.hand) = (new, unused + 1);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pairs(names: &[&str], values: &[Vec<u8>]) -> Listpack {
        names.iter().zip(values).flat_map(|(name, value)| [name.as_bytes(), &value[..]]).collect()
    }

    fn shared(table: &mut NameTable, pairs: &Listpack) -> Option<Record> {
        (1..=u64::from(SIGHTINGS)).map(|owner| table.share(pairs, owner << 48)).last().flatten()
    }

    fn text() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![
            "[a-c0-9]{0,70}".prop_map(String::into_bytes),
            (any::<i64>(), 0..64u32).prop_map(|(value, shift)| (value >> shift).to_string().into_bytes()),
        ]
    }

    proptest! {
        #[test]
        fn a_record_is_its_listpack(mut values in prop::collection::vec(text(), 3), edits in prop::collection::vec((0..3usize, text()), 0..20)) {
            let long = "n".repeat(200);
            let names = ["", "-12", &long];
            let mut record = shared(&mut NameTable::default(), &pairs(&names, &values)).expect("it is smaller");
            for (at, value) in edits {
                let before = (record.clone(), pairs(&names, &values));
                prop_assert_eq!(record.find(names[at].as_bytes()), Some((at, names[at].as_bytes())));
                prop_assert!(record.replace(at, &value) && !record.replace(at, &[b'x'; 240]));
                values[at] = value;
                for (record, expected) in [before, (record.clone(), pairs(&names, &values))] {
                    prop_assert_eq!(record.to_listpack().as_bytes().to_vec(), expected.as_bytes());
                }
            }
        }
    }

    #[test]
    fn only_names_of_several_owners_are_shared_and_they_go_with_their_last_record() {
        let (mut table, values) = (NameTable::default(), [b"1".to_vec()]);
        let common = pairs(&["a name that is worth sharing"], &values);
        assert!((0..20).all(|_| table.share(&common, 0).is_none()));
        let record = shared(&mut table, &common).expect("several owners");
        for n in 0..10 * SLOTS as u64 {
            assert!(table.share(&pairs(&[&format!("a unique name, the {n}th")], &values), n << 48).is_none());
        }
        let second = table.share(&common, 0).expect("unique names do not displace it");
        assert_eq!((second.shared(), table.slots.len()), (record.shared(), SLOTS));
        drop((record, second));
        assert!(table.slots.iter().all(|slot| slot.names.strong_count() == 0));
    }
}
