//! Arrays in the making.
//!
//! ```text
//!   count   0 | 1, index of the last insertion
//!   elements:  index   0 string | 1 integer (8 bytes) | 2 double (8 bytes) | 3 string of up to 7 bytes
//! ```
//!
//! Every element is a string to its reader. Redis makes a double only of a text that it would print again in the same way. It
//! takes elements in any order, and the later of two at one index.

use structures::number;
use value::{Array, Item};

use crate::read::{Reader, Step};
use crate::{Damage, Kind};

pub(crate) const STRING: u64 = 0;
const INTEGER: u64 = 1;
const DOUBLE: u64 = 2;
const SHORT: u64 = 3;

const LONGEST_SHORT: usize = 7;
const DAMAGED: Damage = Damage::Structure(Kind::ARRAY);

/// Reads what stands between the count and the elements.
pub(super) fn begin(reader: &mut Reader<'_>) -> Step<Array> {
    let mut array = Array::new();
    match reader.length()? {
        0 => {}
        1 => array.seek(index(reader)? + 1),
        _ => return Err(DAMAGED.into()),
    }
    Ok(array)
}

pub(super) fn element(reader: &mut Reader<'_>, array: &mut Array, scratch: &mut Vec<u8>) -> Step<()> {
    let index = index(reader)?;
    let item = match reader.length()? {
        tag @ (STRING | SHORT) => match reader.text()?.bytes(scratch)? {
            bytes if tag == SHORT && bytes.len() > LONGEST_SHORT => return Err(DAMAGED.into()),
            bytes => Item::Bytes(bytes),
        },
        INTEGER => Item::Int(reader.i64_le()?),
        DOUBLE => {
            number::double(reader.double()?).as_bytes().clone_into(scratch);
            if scratch.iter().all(|byte| matches!(byte, b'-' | b'0'..=b'9')) {
                scratch.extend_from_slice(b".0");
            }
            Item::Bytes(scratch)
        }
        _ => return Err(DAMAGED.into()),
    };
    array.set(index, item);
    Ok(())
}

fn index(reader: &mut Reader<'_>) -> Step<u64> {
    Ok(Some(reader.length()?).filter(|index| *index <= Array::LAST).ok_or(DAMAGED)?)
}
