//! The column of numbers. Each is `(base + code) << shift`, and all codes have the same width of 0 to 8 bytes.

use smallvec::SmallVec;

use super::{FLAGS, Leaf, SHIFT, WIDTHS};
use crate::packed::byte_width;

#[derive(Clone, Copy)]
pub(super) struct Column {
    base: u64,
    shift: u8,
    pub(super) width: usize,
}

/// What a column needs to know of its numbers.
#[derive(Clone, Copy)]
pub(super) struct Span {
    min: u64,
    max: u64,
    bits: u64,
}

impl Default for Span {
    fn default() -> Span {
        Span { min: u64::MAX, max: 0, bits: 0 }
    }
}

impl Span {
    #[inline]
    pub(super) fn with(self, number: u64) -> Span {
        Span { min: self.min.min(number), max: self.max.max(number), bits: self.bits | number }
    }
}

impl Column {
    /// The narrowest column for some numbers, with equal room below and above them.
    #[inline]
    pub(super) fn fit(Span { min, max, bits }: Span) -> Column {
        let shift = (bits.trailing_zeros() as u8).min(SHIFT);
        let (min, max) = (min.min(max) >> shift, max >> shift);
        let width = byte_width(max - min);
        let base = if max <= most(width) { 0 } else { min.saturating_sub((most(width) - (max - min)) / 2) };
        Column { base, shift, width }
    }

    /// `None` if the number does not fit.
    #[inline(always)]
    pub(super) fn code(&self, number: u64) -> Option<u64> {
        let code = (number >> self.shift).checked_sub(self.base)?;
        (number.trailing_zeros() >= self.shift.into() && code <= most(self.width)).then_some(code)
    }

    /// The bytes of the base and of so many codes.
    pub(super) fn size(&self, rows: usize) -> usize {
        byte_width(self.base) + rows * self.width
    }

    /// Writes the base, and the codes of numbers that fit.
    pub(super) fn write<const N: usize>(&self, numbers: &[u64], out: &mut SmallVec<u8, N>) {
        let size = self.size(numbers.len());
        // Each code is written as a word, and the next one overwrites its unused bytes.
        out.resize(size + 8, 0);
        let (bytes, mut at) = (&mut out[..], byte_width(self.base));
        bytes[..8].copy_from_slice(&self.base.to_le_bytes());
        for number in numbers {
            bytes[at..at + 8].copy_from_slice(&((number >> self.shift) - self.base).to_le_bytes());
            at += self.width;
        }
        out.truncate(size);
    }

    /// Writes its widths and its shift to a leaf's header.
    pub(super) fn describe(&self, header: &mut [u8]) {
        header[WIDTHS] = (byte_width(self.base) << 4 | self.width) as u8;
        header[FLAGS] = header[FLAGS] & !SHIFT | self.shift;
    }
}

/// The largest code of a width.
#[inline]
fn most(width: usize) -> u64 {
    !u64::MAX.unbounded_shl(8 * width as u32)
}

/// The number of `width` bytes that ends at `end`. It is read as the top of a word, which the fields before it complete.
#[inline(always)]
fn read(bytes: &[u8], end: usize, width: usize) -> u64 {
    bytes[..end].last_chunk().map_or(0, |word| u64::from_le_bytes(*word).unbounded_shr(64 - 8 * width as u32))
}

/// Writes the code of `width` bytes that ends at `end`, in the same way.
#[inline(always)]
pub(super) fn write_code(bytes: &mut [u8], end: usize, width: usize, code: u64) {
    if let Some(word) = bytes[..end].last_chunk_mut().filter(|_| width > 0) {
        *word = (u64::from_le_bytes(*word) & most(8 - width) | code << (64 - 8 * width)).to_le_bytes();
    }
}

/// The numbers of a leaf's rows.
#[derive(Clone, Copy)]
pub struct Numbers<'a> {
    /// The leaf up to the end of the column.
    bytes: &'a [u8],
    start: usize,
    rows: usize,
    column: Column,
}

impl<'a> Numbers<'a> {
    #[inline(always)]
    pub(super) fn of(leaf: &'a Leaf) -> Self {
        let layout = leaf.layout();
        let bytes = &leaf.0.bytes()[..layout.templates];
        let base = read(bytes, layout.numbers, layout.numbers - layout.base);
        let column = Column { base, shift: leaf.0.header()[FLAGS] & SHIFT, width: layout.width };
        Numbers { bytes, start: layout.numbers, rows: layout.rows, column }
    }

    /// `None` without rows, so that the first number gets a column of its own.
    #[inline]
    pub(super) fn column(&self) -> Option<Column> {
        (self.rows > 0).then_some(self.column)
    }

    /// The number of a row.
    #[inline(always)]
    pub fn get(&self, index: usize) -> u64 {
        let Column { base, shift, width } = self.column;
        (base + read(self.bytes, self.start + (index + 1) * width, width)) << shift
    }

    /// All numbers.
    #[inline]
    pub fn iter(self) -> impl DoubleEndedIterator<Item = u64> + ExactSizeIterator {
        (0..self.rows).map(move |index| self.get(index))
    }

    /// The rows whose number is below `number`, if they precede all others.
    #[inline(always)]
    pub fn count_below(&self, number: u64) -> usize {
        let Column { base, shift, width } = self.column;
        let Some(highest) = number.checked_sub(1).and_then(|below| (below >> shift).checked_sub(base)) else {
            return 0;
        };
        if highest >= most(width) || self.rows == 0 {
            return self.rows;
        }
        // Each code is compared where it lies, at the top of a word.
        let limit = highest << (64 - 8 * width) | most(8 - width);
        let words = self.bytes[self.start + width - 8..].array_windows::<8>();
        let is_below =
            |row: usize| words.clone().nth(row * width).is_some_and(|word| u64::from_le_bytes(*word) <= limit);
        let (mut low, mut len) = (0, self.rows);
        while len > 1 {
            low += if is_below(low + len / 2) { len / 2 } else { 0 };
            len -= len / 2;
        }
        low + usize::from(is_below(low))
    }
}
