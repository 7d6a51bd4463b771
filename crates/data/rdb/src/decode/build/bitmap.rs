//! Redis' compressed bitmaps. They become strings, which are sparse where that saves memory.
//!
//! The value is the length in bytes, and a string in the portable 64-bit format of Roaring, which is little-endian:
//!
//! ```text
//!   u64 count of buckets
//!   bucket      u32 high bits of its offsets
//!               u32 12346, u32 n   |   u16 12347, u16 n − 1, one bit for each container that has runs
//!               n × (u16 middle bits, u16 cardinality − 1)
//!               n × u32 position, unless there are runs and n < 4
//!               n containers
//!   container   u16 count, count × (u16 first, u16 length − 1)   |   up to 4096 × u16 offset   |   65536 bits
//! ```

use structures::bits;
use value::RawString;

use crate::read::{Halt, Reader, Step};
use crate::{Damage, Kind};

const DAMAGED: Damage = Damage::Structure(Kind::BITMAP);
const WITHOUT_RUNS: u32 = 12346;
const WITH_RUNS: u32 = 12347;
const MAX_OFFSETS: usize = 4096;

/// The bytes of the string that one container covers.
const CHUNK: usize = 8192;

pub(super) fn read(reader: &mut Reader<'_>) -> Step<RawString> {
    let (len, text, mut scratch) = (reader.length()?, reader.text()?, Vec::new());
    let len = usize::try_from(len).ok().filter(|len| *len <= reader.bounds.max_string).ok_or(Damage::TooLarge)?;
    let bytes = text.bytes(&mut scratch)?;
    let max_memory = reader.bounds.expansion.saturating_add(bytes.len());
    let mut inner = Reader::new(bytes, 0);
    match buckets(&mut inner, len, max_memory) {
        Ok(string) if inner.at() == bytes.len() => Ok(string),
        Err(Halt::Damage(damage)) => Err(damage.into()),
        _ => Err(DAMAGED.into()),
    }
}

fn buckets(reader: &mut Reader<'_>, len: usize, max_memory: usize) -> Step<RawString> {
    let mut string = RawString::new();
    string.pad(len);
    let mut end = 0;
    for _ in 0..reader.u64_le()? {
        let (high, cookie) = (reader.u32_le()?, reader.u32_le()?);
        let (count, runs) = match (cookie & 0xffff, (cookie >> 16) as usize + 1) {
            (WITHOUT_RUNS, 1) => (reader.u32_le()? as usize, &[][..]),
            (WITH_RUNS, count) => (count, reader.take(count.div_ceil(8))?),
            _ => return Err(DAMAGED.into()),
        };
        let headers = reader.take(count.saturating_mul(4))?;
        if runs.is_empty() || count >= 4 {
            reader.take(headers.len())?;
        }
        for (index, (middle, cardinality)) in pairs(headers).enumerate() {
            let has_runs = runs.get(index / 8).is_some_and(|flags| (flags >> (index % 8)) & 1 == 1);
            let chunk = container(reader, has_runs, cardinality + 1)?;
            let start = ((u64::from(high) << 16) | middle as u64) * CHUNK as u64;
            let start = usize::try_from(start).ok().filter(|start| (end..len).contains(start)).ok_or(DAMAGED)?;
            end = len.min(start + CHUNK);
            // This also finds bits beyond the length.
            let part = &chunk[..end - start];
            if bits::count(part) as usize != cardinality + 1 {
                return Err(DAMAGED.into());
            }
            string.write_at(start, part);
            if string.memory() > max_memory {
                return Err(Damage::TooLarge.into());
            }
        }
    }
    string.finish();
    Ok(string)
}

/// Reads a container as bytes of a string, whose first bit is the most significant one.
fn container(reader: &mut Reader<'_>, has_runs: bool, cardinality: usize) -> Step<[u8; CHUNK]> {
    let mut chunk = [0; CHUNK];
    if has_runs {
        let (count, mut next) = (u16::from_le_bytes(reader.array()?), 0);
        for (first, more) in pairs(reader.take(4 * usize::from(count))?) {
            let last = first + more;
            if first < next || last >= 8 * CHUNK {
                return Err(DAMAGED.into());
            }
            let (head, tail) = (0xff_u8 >> (first % 8), 0xff_u8 << (7 - last % 8));
            match &mut chunk[first / 8..=last / 8] {
                [first, middle @ .., last] => {
                    middle.fill(0xff);
                    (*first, *last) = (*first | head, tail);
                }
                only => only[0] |= head & tail,
            }
            next = last + 1;
        }
    } else if cardinality <= MAX_OFFSETS {
        for offset in reader.take(2 * cardinality)?.as_chunks::<2>().0 {
            bits::set(&mut chunk, u16::from_le_bytes(*offset).into(), true);
        }
    } else {
        chunk = reader.array::<CHUNK>()?.map(u8::reverse_bits);
    }
    Ok(chunk)
}

fn pairs(bytes: &[u8]) -> impl Iterator<Item = (usize, usize)> {
    let number = |low, high| usize::from(u16::from_le_bytes([low, high]));
    bytes.as_chunks::<4>().0.iter().map(move |&[a, b, c, d]| (number(a, b), number(c, d)))
}
