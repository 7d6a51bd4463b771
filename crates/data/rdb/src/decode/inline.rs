//! A write that Valkey has inlined in the snapshot of a forkless full sync. It is a request in RESP.

use std::ops::Range;

use structures::number;

use crate::Damage;
use crate::read::{Reader, Step};

const MALFORMED: Damage = Damage::Invalid("Malformed inline replication command in RDB");
const MAX_DIGITS: usize = 19;

/// Reads a command, and returns where its words are.
pub(super) fn command(reader: &mut Reader<'_>) -> Step<Vec<Range<usize>>> {
    let mut words = Vec::new();
    for _ in 0..count(reader, b'*')? {
        let len = count(reader, b'$')?;
        reader.take(len)?;
        words.push(reader.at() - len..reader.at());
        if reader.take(2)? != b"\r\n" {
            return Err(MALFORMED.into());
        }
    }
    if words.is_empty() { Err(MALFORMED.into()) } else { Ok(words) }
}

/// Reads a line with a number.
fn count(reader: &mut Reader<'_>, prefix: u8) -> Step<usize> {
    let start = reader.at();
    while reader.byte()? != b'\n' && reader.at() - start < MAX_DIGITS + 3 {}
    let digits = reader.bytes()[start..reader.at()].strip_prefix(&[prefix]).and_then(|line| line.strip_suffix(b"\r\n"));
    Ok(digits.and_then(number::parse_i64).and_then(|count| usize::try_from(count).ok()).ok_or(MALFORMED)?)
}
