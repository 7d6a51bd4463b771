//! Finds the [page](crate::crdt::page) of a JSON edit. Pages are fields of the shadow, and form a binary trie by the
//! checksums of the names.
//!
//! ```text
//!   5 0 [1]   split        page n has the children 2n and 2n + 1; a missing page is empty
//!   5 0 [2]   records
//!   5 0 [3]   records
//! ```
//!
//! A cell is in its page or in a field of its own, never in both. Each operation reads `O(log cells)` fields, and one page.

use std::collections::BTreeMap;

use keyspace::shadow::Shadow;
use structures::crc64::crc64;

use crate::crdt::Kind;
use crate::crdt::page::{self, Record};

/// No step of a name begins with 0.
const PREFIX: [u8; 2] = [Kind::Whole as u8, 0];

/// The value of a page that has children.
const SPLIT: &[u8] = &[7];

const MOST_RECORDS: usize = 48;

/// Pages from this number on have no children.
const LAST_LEVEL: u32 = 1 << 30;

/// The name of a page's field.
pub(crate) type PageName = [u8; 6];

/// Fields to set or remove.
pub(crate) type Writes = Vec<(PageName, Option<Vec<u8>>)>;

pub(crate) fn is_page(field: &[u8]) -> bool {
    field.starts_with(&PREFIX)
}

/// The stored form of a cell that is in a page.
pub(crate) fn get(shadow: Shadow<'_>, name: &[u8]) -> Option<Vec<u8>> {
    page::find(leaf(shadow, name).1, name)
}

/// What puts cells into their pages.
pub(crate) fn insert(shadow: Shadow<'_>, records: Vec<Record>) -> Writes {
    let (mut pages, mut writes) = (BTreeMap::new(), Writes::new());
    for (name, value) in records {
        let (number, bytes) = leaf(shadow, &name);
        if page::find(bytes, &name).as_ref() != Some(&value) {
            pages.entry(number).or_insert_with(|| BTreeMap::from_iter(page::decode(bytes))).insert(name, value);
        }
    }
    pages.into_iter().for_each(|(number, records)| write(number, Vec::from_iter(records), &mut writes));
    writes
}

/// What takes a cell out of its page, if it is there.
pub(crate) fn remove(shadow: Shadow<'_>, name: &[u8]) -> Writes {
    let ((mut number, bytes), mut writes) = (leaf(shadow, name), Writes::new());
    if page::find(bytes, name).is_none() {
        return writes;
    }
    let mut records = page::decode(bytes);
    records.retain(|(other, _)| other != name);
    while number > 1 && records.len() < MOST_RECORDS / 8 {
        let sibling = shadow.get(&name_of(number ^ 1)).unwrap_or_default();
        if sibling == SPLIT {
            break;
        }
        records.extend(page::decode(sibling));
        records.sort_unstable();
        writes.extend([number, number ^ 1].map(|merged| (name_of(merged), None)));
        number /= 2;
    }
    write(number, records, &mut writes);
    writes
}

fn write(number: u32, records: Vec<Record>, writes: &mut Writes) {
    if records.len() <= MOST_RECORDS || number >= LAST_LEVEL {
        return writes.push((name_of(number), (!records.is_empty()).then(|| page::encode(&records))));
    }
    writes.push((name_of(number), Some(SPLIT.to_vec())));
    let (left, right) = records.into_iter().partition(|(name, _)| child(number, crc64(0, name)) == 2 * number);
    write(2 * number, left, writes);
    write(2 * number + 1, right, writes);
}

fn leaf<'s>(shadow: Shadow<'s>, name: &[u8]) -> (u32, &'s [u8]) {
    let (mut number, mut checksum) = (1, None);
    loop {
        match shadow.get(&name_of(number)).unwrap_or_default() {
            SPLIT if number < LAST_LEVEL => number = child(number, *checksum.get_or_insert_with(|| crc64(0, name))),
            page => return (number, page),
        }
    }
}

fn child(number: u32, checksum: u64) -> u32 {
    2 * number + (checksum >> number.ilog2() & 1) as u32
}

fn name_of(number: u32) -> PageName {
    let [a, b, c, d] = number.to_be_bytes();
    [PREFIX[0], PREFIX[1], a, b, c, d]
}
