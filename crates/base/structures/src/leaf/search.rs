//! Finding a row by its tag, and its items by the lengths before them. On x86-64 both read 64 rows at once.

use super::{HEADER, Leaf};
use crate::codec;

impl Leaf {
    /// The indexes of the rows with this tag.
    #[inline(always)]
    pub fn tagged(&self, tag: u8) -> impl Iterator<Item = usize> {
        let (bytes, rows) = (&self.0.bytes()[HEADER..], self.len());
        let (mut first, mut found) = (0, matches(bytes, rows, tag));
        std::iter::from_fn(move || {
            while found == 0 {
                first += 64;
                found = matches_later(bytes.get(first..).filter(|_| first < rows)?, rows - first, tag);
            }
            let index = first + found.trailing_zeros() as usize;
            found &= found - 1;
            (index < rows).then_some(index)
        })
    }
}

/// Few leaves have over 64 rows, so this stays out of the callers' loops.
#[cold]
fn matches_later(bytes: &[u8], rows: usize, tag: u8) -> u64 {
    matches(bytes, rows, tag)
}

/// A bit for each of the first 64 bytes that is `tag`. The bits from `rows` on mean nothing.
#[inline(always)]
fn matches(bytes: &[u8], rows: usize, tag: u8) -> u64 {
    #[cfg(target_arch = "x86_64")]
    if let Some(tags) = bytes.first_chunk::<64>() {
        // SAFETY: every x86-64 processor has SSE2.
        return unsafe { sse2::matches(tags, tag) };
    }
    matches_anywhere(bytes, rows, tag)
}

#[inline(never)]
fn matches_anywhere(bytes: &[u8], rows: usize, tag: u8) -> u64 {
    if rows <= 16 {
        return bytes[..rows].iter().rfold(0, |found, own| found << 1 | u64::from(*own == tag));
    }
    memchr::memchr_iter(tag, &bytes[..rows.min(64)]).fold(0, |found, at| found | 1 << at)
}

/// The sum of the first `count` bytes.
#[inline(always)]
pub(super) fn sum(bytes: &[u8], count: usize) -> usize {
    #[cfg(target_arch = "x86_64")]
    if let Some(lengths) = bytes.first_chunk::<64>().filter(|_| count <= 64) {
        // SAFETY: every x86-64 processor has SSE2.
        return unsafe { sse2::sum(lengths, count) };
    }
    sum_anywhere(bytes, count)
}

#[inline(never)]
fn sum_anywhere(bytes: &[u8], count: usize) -> usize {
    const EVEN: u64 = 0x00ff_00ff_00ff_00ff;
    let (words, rest) = bytes[..count].as_chunks();
    let pairs = words.iter().map(|word| u64::from_le_bytes(*word)).map(|word| (word & EVEN) + (word >> 8 & EVEN));
    // The items of a leaf take less than 64 kB, so no lane overflows.
    let lanes = pairs.sum::<u64>() + rest.iter().map(|len| u64::from(*len)).sum::<u64>();
    (lanes.wrapping_mul(0x0001_0001_0001_0001) >> 48) as usize
}

/// The size of a row with this length. `bodies` begins with its items if it is wide.
#[inline(always)]
pub(super) fn row_size(length: u8, bodies: &[u8]) -> usize {
    if length == 0 { item_size(bodies) } else { length.into() }
}

#[cold]
fn item_size(bodies: &[u8]) -> usize {
    bodies.len() - codec::skip(bodies).len()
}

/// The size of the first rows of `bodies`, which have these lengths and may be wide.
#[cold]
pub(super) fn sum_wide(lengths: &[u8], bodies: &[u8]) -> usize {
    lengths.iter().fold(0, |size, &length| size + row_size(length, &bodies[size..]))
}

#[cfg(target_arch = "x86_64")]
mod sse2 {
    use std::arch::x86_64::*;

    #[target_feature(enable = "sse2")]
    #[inline]
    fn load(bytes: &[u8], at: usize) -> __m128i {
        // SAFETY: these are 16 readable bytes, and the load needs no alignment.
        unsafe { _mm_loadu_si128(bytes[at..at + 16].as_ptr().cast()) }
    }

    #[target_feature(enable = "sse2")]
    #[inline]
    pub(super) fn matches(tags: &[u8; 64], tag: u8) -> u64 {
        let bits = |at| (_mm_movemask_epi8(_mm_cmpeq_epi8(load(tags, at), _mm_set1_epi8(tag as i8))) as u64) << at;
        bits(0) | bits(16) | bits(32) | bits(48)
    }

    #[target_feature(enable = "sse2")]
    #[inline]
    pub(super) fn sum(lengths: &[u8; 64], count: usize) -> usize {
        static MASKS: [[u8; 64]; 2] = [[0xff; 64], [0; 64]];
        let mask = &MASKS.as_flattened()[64 - count..][..64];
        let part = |at| _mm_sad_epu8(_mm_and_si128(load(lengths, at), load(mask, at)), _mm_setzero_si128());
        let halves = _mm_add_epi64(_mm_add_epi64(part(0), part(16)), _mm_add_epi64(part(32), part(48)));
        _mm_cvtsi128_si64(_mm_add_epi64(halves, _mm_srli_si128::<8>(halves))) as usize
    }
}
