//! Vectors as they are kept: of length one, and as coarse as the set was told to have them.
//!
//! | quantisation | a component is | the distance of two vectors is |
//! |---|---|---|
//! | none | a float | 1 - a·b, from 0 (the same direction) to 2 (the opposite one) |
//! | bytes | one of 255 steps between ± the greatest component | the same |
//! | bits | whether it is above zero | the share of bits that differ, times two |
//!
//! The formulas are Redis' to the last rounding, as far as they can be told from its answers. The length that a vector had is
//! kept beside it, so that what comes back resembles what was given.

use structures::defrag::Defrag;
use structures::undo::Record;
use structures::vector;

use super::rows::Rows;

/// How coarse vectors are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Quant {
    /// As floats.
    Floats,
    /// As bytes.
    #[default]
    Bytes,
    /// As bits.
    Bits,
}

/// The steps of a byte on either side of zero.
const STEPS: f32 = 127.0;

/// Bytes before the components of a vector of bytes: how much one of their steps is, as a float.
const STEP_LEN: usize = 4;

/// Bits in a word.
const WORD: usize = 64;

/// A vector as it is kept, lent.
#[derive(Clone, Copy, Debug)]
pub(super) enum Point<'a> {
    Floats(&'a [f32]),
    Bytes(&'a [i8]),
    Bits(&'a [u64], f32),
}

/// The step that a vector of bytes begins with.
fn step(bytes: &[i8]) -> f32 {
    match bytes {
        [a, b, c, d, ..] => f32::from_le_bytes([*a, *b, *c, *d].map(i8::cast_unsigned)),
        _ => 0.0,
    }
}

impl Point<'_> {
    /// How far two vectors of one set are apart, from 0 to 2.
    #[inline]
    pub(super) fn distance(self, other: Point<'_>) -> f32 {
        let far = match (self, other) {
            (Point::Floats(a), Point::Floats(b)) => 1.0 - vector::dot(a, b),
            (Point::Bytes(a), Point::Bytes(b)) => {
                let product = vector::dot_bytes(&a[STEP_LEN..], &b[STEP_LEN..]);
                1.0 - product as f32 * (step(a) * step(b))
            }
            (Point::Bits(a, dim), Point::Bits(b, _)) => vector::differing_bits(a, b) as f32 * 2.0 / dim,
            _ => 2.0,
        };
        far.clamp(0.0, 2.0)
    }
}

/// A vector that is to be kept, or that is looked for.
#[derive(Clone, Debug, PartialEq)]
pub struct Vector {
    parts: Parts,
    /// The length that it had.
    pub norm: f32,
    /// Of a vector of bytes, its greatest component.
    pub range: f32,
}

#[derive(Clone, Debug, PartialEq)]
enum Parts {
    Floats(Vec<f32>),
    Bytes(Vec<i8>),
    Bits(Vec<u64>, f32),
}

impl Vector {
    /// Makes what is kept of a vector; `None` if its length is no number.
    pub fn new(components: &[f32], quant: Quant) -> Option<Self> {
        let square: f64 = components.iter().map(|part| f64::from(*part) * f64::from(*part)).sum();
        let norm = match square.sqrt() as f32 {
            norm if !norm.is_finite() => return None,
            0.0 => 1.0,
            norm => norm,
        };
        let units = || components.iter().map(|part| part / norm);
        let mut range = 0.0;
        let parts = match quant {
            Quant::Floats => Parts::Floats(units().collect()),
            Quant::Bytes => {
                range = units().fold(0.0, |most: f32, part| most.max(part.abs()));
                let scale = if range > 0.0 { STEPS / range } else { 0.0 };
                Parts::Bytes(bytes(range, units().map(|part| (part * scale).round() as i8)))
            }
            Quant::Bits => {
                let words = components.chunks(WORD).map(|word| {
                    word.iter().enumerate().fold(0, |bits, (at, part)| bits | u64::from(*part > 0.0) << at)
                });
                Parts::Bits(words.collect(), components.len() as f32)
            }
        };
        Some(Self { parts, norm, range })
    }

    /// A vector from the bytes that files have of it; `None` if they are not as many as they should be, or no numbers.
    pub fn from_bytes(raw: &[u8], dim: usize, quant: Quant, norm: f32, range: f32) -> Option<Self> {
        if raw.len() != quant.bytes(dim) || !norm.is_finite() || !range.is_finite() {
            return None;
        }
        let range = if quant == Quant::Bytes { range } else { 0.0 };
        let parts = match quant {
            Quant::Floats => {
                let parts: Vec<f32> = raw.as_chunks().0.iter().map(|part| f32::from_le_bytes(*part)).collect();
                // Longer ones would be nearer to everything than everything else.
                parts.iter().all(|part| part.abs() <= 1.001).then_some(Parts::Floats(parts))?
            }
            Quant::Bytes => Parts::Bytes(bytes(range, raw.iter().map(|part| part.cast_signed()))),
            Quant::Bits => {
                let words = raw.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word));
                Parts::Bits(words.collect(), dim as f32)
            }
        };
        Some(Self { parts, norm, range })
    }

    pub(super) fn point(&self) -> Point<'_> {
        match &self.parts {
            Parts::Floats(parts) => Point::Floats(parts),
            Parts::Bytes(parts) => Point::Bytes(parts),
            Parts::Bits(words, dim) => Point::Bits(words, *dim),
        }
    }
}

fn bytes(range: f32, parts: impl Iterator<Item = i8>) -> Vec<i8> {
    (range / STEPS).to_le_bytes().map(u8::cast_signed).into_iter().chain(parts).collect()
}

impl Quant {
    /// How many bytes files have of a vector.
    pub fn bytes(self, dim: usize) -> usize {
        match self {
            Quant::Floats => dim * size_of::<f32>(),
            Quant::Bytes => dim,
            Quant::Bits => dim.div_ceil(WORD) * size_of::<u64>(),
        }
    }
}

/// The vectors of a set by place.
#[derive(Clone, Debug)]
pub(super) struct Points {
    cells: Cells,
    /// Length and greatest component.
    sizes: Rows<[f32; 2]>,
    dim: usize,
}

#[derive(Clone, Debug)]
enum Cells {
    Floats(Rows<f32>),
    Bytes(Rows<i8>),
    Bits(Rows<u64>),
}

impl Points {
    pub(super) fn new(dim: usize, quant: Quant) -> Self {
        let cells = match quant {
            Quant::Floats => Cells::Floats(Rows::new(dim)),
            Quant::Bytes => Cells::Bytes(Rows::new(STEP_LEN + dim)),
            Quant::Bits => Cells::Bits(Rows::new(dim.div_ceil(WORD))),
        };
        Self { cells, sizes: Rows::new(1), dim }
    }

    pub(super) fn dim(&self) -> usize {
        self.dim
    }

    pub(super) fn quant(&self) -> Quant {
        match self.cells {
            Cells::Floats(_) => Quant::Floats,
            Cells::Bytes(_) => Quant::Bytes,
            Cells::Bits(_) => Quant::Bits,
        }
    }

    #[inline]
    pub(super) fn get(&self, at: u32) -> Point<'_> {
        match &self.cells {
            Cells::Floats(rows) => Point::Floats(rows.get(at)),
            Cells::Bytes(rows) => Point::Bytes(rows.get(at)),
            Cells::Bits(rows) => Point::Bits(rows.get(at), self.dim as f32),
        }
    }

    /// Asks for the memory of a vector that will be compared soon.
    #[inline]
    pub(super) fn prefetch(&self, at: u32) {
        match &self.cells {
            Cells::Floats(rows) => vector::prefetch(rows.get(at)),
            Cells::Bytes(rows) => vector::prefetch(rows.get(at)),
            Cells::Bits(rows) => vector::prefetch(rows.get(at)),
        }
    }

    /// The length that a vector had, and of one of bytes its greatest component.
    pub(super) fn size(&self, at: u32) -> [f32; 2] {
        self.sizes.get(at)[0]
    }

    pub(super) fn put(&mut self, at: u32, vector: &Vector) {
        self.sizes.reach(at);
        self.sizes.get_mut(at)[0] = [vector.norm, vector.range];
        match (&mut self.cells, &vector.parts) {
            (Cells::Floats(rows), Parts::Floats(parts)) => place(rows, at, parts),
            (Cells::Bytes(rows), Parts::Bytes(parts)) => place(rows, at, parts),
            (Cells::Bits(rows), Parts::Bits(parts, _)) => place(rows, at, parts),
            _ => debug_assert!(false, "a set has vectors of one kind"),
        }
    }

    /// The parts that have an undo log.
    pub(super) fn tables(&mut self) -> [&mut dyn Record; 2] {
        let cells: &mut dyn Record = match &mut self.cells {
            Cells::Floats(cells) => cells,
            Cells::Bytes(cells) => cells,
            Cells::Bits(cells) => cells,
        };
        [cells, &mut self.sizes]
    }

    pub(super) fn cut(&mut self, rows: usize) {
        self.sizes.cut(rows);
        match &mut self.cells {
            Cells::Floats(cells) => cells.cut(rows),
            Cells::Bytes(cells) => cells.cut(rows),
            Cells::Bits(cells) => cells.cut(rows),
        }
    }

    /// A vector as it was given, as far as that can be told.
    pub(super) fn components(&self, at: u32) -> Vec<f32> {
        let [norm, range] = self.size(at);
        match self.get(at) {
            Point::Floats(parts) => parts.iter().map(|part| part * norm).collect(),
            Point::Bytes(parts) => {
                parts[STEP_LEN..].iter().map(|part| f32::from(*part) * range / STEPS * norm).collect()
            }
            Point::Bits(words, _) => {
                let bit = |at: usize| words[at / WORD] >> (at % WORD) & 1 == 1;
                (0..self.dim).map(|at| if bit(at) { 1.0 } else { -1.0 }).collect()
            }
        }
    }

    /// The bytes that files have of a vector.
    pub(super) fn raw(&self, at: u32, out: &mut Vec<u8>) {
        match self.get(at) {
            Point::Floats(parts) => out.extend(parts.iter().flat_map(|part| part.to_le_bytes())),
            Point::Bytes(parts) => out.extend(parts[STEP_LEN..].iter().map(|part| part.cast_unsigned())),
            Point::Bits(words, _) => out.extend(words.iter().flat_map(|word| word.to_le_bytes())),
        }
    }

    pub(super) fn memory(&self) -> usize {
        let cells = match &self.cells {
            Cells::Floats(rows) => rows.memory(),
            Cells::Bytes(rows) => rows.memory(),
            Cells::Bits(rows) => rows.memory(),
        };
        cells + self.sizes.memory()
    }
}

fn place<T: Copy + Default>(rows: &mut Rows<T>, at: u32, parts: &[T]) {
    rows.reach(at);
    rows.get_mut(at).copy_from_slice(parts);
}

impl Points {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        match &mut self.cells {
            Cells::Floats(rows) => rows.defrag(defrag, |_, _| ()),
            Cells::Bytes(rows) => rows.defrag(defrag, |_, _| ()),
            Cells::Bits(rows) => rows.defrag(defrag, |_, _| ()),
        }
        self.sizes.defrag(defrag, |_, _| ());
    }
}
