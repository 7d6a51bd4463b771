//! A page: the stored cells of a document that no longer change, sorted by name.
//!
//! ```text
//!   page    6  (name value)…
//!   each    length, then runs up to that length
//!   run     one byte: how many bytes equal those of the previous name or value (5 bits), how many follow (3 bits)
//! ```
//!
//! Neighbours share their path, their writer and the high bytes of their stamps, so a cell takes about 20 bytes.

use structures::varint;

/// No stored cell begins with it.
const TAG: u8 = 6;

const MOST_EQUAL: usize = 31;
const MOST_NEW: usize = 7;

/// A name, and the stored form of its cell.
pub type Record = (Vec<u8>, Vec<u8>);

/// The page of sorted records.
pub fn encode(records: &[Record]) -> Vec<u8> {
    let (mut out, mut previous) = (vec![TAG], &Record::default());
    for record in records {
        put(&mut out, &previous.0, &record.0);
        put(&mut out, &previous.1, &record.1);
        previous = record;
    }
    out
}

/// The records of a page, up to the first damaged one.
pub fn decode(page: &[u8]) -> Vec<Record> {
    let (mut input, mut record) = (page.strip_prefix(&[TAG]).unwrap_or_default(), Record::default());
    std::iter::from_fn(|| advance(&mut input, &mut record).map(|()| record.clone())).collect()
}

/// The value of one record.
pub fn find(page: &[u8], name: &[u8]) -> Option<Vec<u8>> {
    let (mut input, mut record) = (page.strip_prefix(&[TAG])?, Record::default());
    while *record.0 < *name {
        advance(&mut input, &mut record)?;
    }
    (record.0 == name).then_some(record.1)
}

fn put(out: &mut Vec<u8>, previous: &[u8], bytes: &[u8]) {
    let is_equal = |at: &usize| previous.get(*at) == Some(&bytes[*at]);
    varint::write(out, bytes.len() as u64);
    let mut at = 0;
    while at < bytes.len() {
        let equal = (at..bytes.len()).take(MOST_EQUAL).take_while(is_equal).count();
        let new = (at + equal..bytes.len()).take(MOST_NEW).take_while(|at| !is_equal(at)).count();
        out.push((equal << 3 | new) as u8);
        out.extend_from_slice(&bytes[at + equal..][..new]);
        at += equal + new;
    }
}

/// Turns a record into the next one.
fn advance(input: &mut &[u8], (name, value): &mut Record) -> Option<()> {
    for bytes in [name, value] {
        let len = usize::try_from(varint::read(input)?).ok().filter(|len| *len <= bytes.len() + input.len())?;
        bytes.resize(len, 0);
        let mut rest = &mut bytes[..];
        while !rest.is_empty() {
            let run = usize::from(*input.split_off_first()?);
            rest.split_off_mut(..run >> 3)?;
            rest.split_off_mut(..run & MOST_NEW)?.copy_from_slice(input.split_off(..run & MOST_NEW)?);
        }
    }
    Some(())
}
