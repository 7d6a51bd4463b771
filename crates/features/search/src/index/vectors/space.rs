//! Element types and distances. A vector stays in the little-endian form in which clients send it.

use std::ops::{Add, Mul, Sub};

use bytes::Bytes;
use half::{bf16, f16};
use structures::vector::{prefetch, vectorized};

/// Independent sums, which the compiler keeps in vector registers.
const LANES: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Element {
    Float32,
    Float64,
    BFloat16,
    Float16,
    Int8,
    UInt8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// The squared Euclidean distance.
    L2,
    /// One minus the inner product.
    InnerProduct,
    /// One minus the cosine. A zero vector has distance 1 from every vector.
    Cosine,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub element: Element,
    pub dimensions: usize,
    pub metric: Metric,
}

/// A vector of the right size, with a finite length.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Vector {
    pub(super) bytes: Bytes,
    squared_length: f64,
}

impl Vector {
    #[inline]
    pub(super) fn prefetch(&self, bytes: usize) {
        prefetch(self.bytes.get(..bytes).unwrap_or(&self.bytes));
    }

    pub fn memory(&self) -> usize {
        // A shared `Bytes` allocates its reference count separately.
        self.bytes.len() + 3 * size_of::<usize>()
    }
}

impl Element {
    /// Appends a component. Fails if an integer type cannot hold it.
    pub fn encode(self, number: f64, out: &mut Vec<u8>) -> Option<()> {
        match self {
            Element::Float32 => out.extend((number as f32).to_le_bytes()),
            Element::Float64 => out.extend(number.to_le_bytes()),
            Element::BFloat16 => out.extend(bf16::from_f64(number).to_le_bytes()),
            Element::Float16 => out.extend(f16::from_f64(number).to_le_bytes()),
            Element::Int8 => out.push(Some(number as i8).filter(|byte| f64::from(*byte) == number)? as u8),
            Element::UInt8 => out.push(Some(number as u8).filter(|byte| f64::from(*byte) == number)?),
        }
        Some(())
    }

    /// The sum of the squared differences, or of the products.
    #[inline]
    fn sum<const IS_L2: bool>(self, a: &[u8], b: &[u8]) -> f64 {
        let brain = |half| f32::from_bits(u32::from(u16::from_le_bytes(half)) << 16);
        match self {
            Element::Float32 => widened_if_needed::<IS_L2, _>(a, b, f32::from_le_bytes),
            Element::Float64 => sum::<IS_L2, _, _>(a, b, f64::from_le_bytes),
            Element::BFloat16 => widened_if_needed::<IS_L2, _>(a, b, brain),
            Element::Float16 => sum::<IS_L2, _, _>(a, b, finite_half),
            // 32,768 dimensions of 255² fit in 31 bits.
            Element::Int8 => sum::<IS_L2, _, _>(a, b, |[byte]: [u8; 1]| i32::from(byte as i8)),
            Element::UInt8 => sum::<IS_L2, _, _>(a, b, |[byte]: [u8; 1]| i32::from(byte)),
        }
    }
}

impl Space {
    pub const MAX_DIMENSIONS: usize = 32_768;

    pub fn vector_bytes(&self) -> usize {
        let element = match self.element {
            Element::Float64 => 8,
            Element::Float32 => 4,
            Element::BFloat16 | Element::Float16 => 2,
            Element::Int8 | Element::UInt8 => 1,
        };
        element * self.dimensions
    }

    pub fn vector(&self, bytes: &[u8]) -> Option<Vector> {
        let has_infinite_half = || bytes.as_chunks().0.iter().any(|half| !f16::from_le_bytes(*half).is_finite());
        if bytes.len() != self.vector_bytes() || self.element == Element::Float16 && has_infinite_half() {
            return None;
        }
        let squared_length = self.element.sum::<false>(bytes, bytes);
        squared_length.is_finite().then(|| Vector { bytes: Bytes::copy_from_slice(bytes), squared_length })
    }

    #[inline]
    pub fn distance(&self, a: &Vector, b: &Vector) -> f64 {
        if self.metric == Metric::L2 {
            return self.element.sum::<true>(&a.bytes, &b.bytes);
        }
        let lengths = if self.metric == Metric::Cosine { (a.squared_length * b.squared_length).sqrt() } else { 1.0 };
        let product = self.element.sum::<false>(&a.bytes, &b.bytes);
        match self.metric {
            Metric::Cosine if lengths == 0.0 => 1.0,
            Metric::Cosine => (1.0 - product / lengths).clamp(0.0, 2.0),
            _ => 1.0 - product,
        }
    }
}

/// Widens a finite 16-bit float without branches, so that the loop around it is vectorised.
#[inline(always)]
fn finite_half(bytes: [u8; 2]) -> f32 {
    const EXPONENT_OFFSET: f32 = (1u128 << (127 - 15)) as f32;
    let bits = u32::from(u16::from_le_bytes(bytes));
    f32::from_bits((bits & 0x8000) << 16 | (bits & 0x7fff) << 13) * EXPONENT_OFFSET
}

/// The squares of finite 32-bit floats can overflow, but not in 64 bits.
#[inline]
fn widened_if_needed<const IS_L2: bool, const WIDTH: usize>(
    a: &[u8],
    b: &[u8],
    decode: impl Fn([u8; WIDTH]) -> f32 + Copy,
) -> f64 {
    let narrow = sum::<IS_L2, _, _>(a, b, decode);
    if narrow.is_finite() { narrow } else { sum::<IS_L2, _, _>(a, b, |bytes| f64::from(decode(bytes))) }
}

#[inline(never)]
fn sum<const IS_L2: bool, const WIDTH: usize, T>(a: &[u8], b: &[u8], decode: impl Fn([u8; WIDTH]) -> T) -> f64
where
    T: Copy + Default + Into<f64> + Add<Output = T> + Sub<Output = T> + Mul<Output = T>,
{
    vectorized(
        #[inline(always)]
        move || {
            let term = |a: T, b: T| if IS_L2 { (a - b) * (a - b) } else { a * b };
            let (a, a_rest) = a.as_chunks::<WIDTH>().0.as_chunks::<LANES>();
            let (b, b_rest) = b.as_chunks::<WIDTH>().0.as_chunks::<LANES>();
            let mut sums = [T::default(); LANES];
            for (a, b) in a.iter().zip(b) {
                for lane in 0..LANES {
                    sums[lane] = sums[lane] + term(decode(a[lane]), decode(b[lane]));
                }
            }
            // The barrier keeps the additions below from affecting how the loop above is vectorised.
            let mut sums = std::hint::black_box(sums);
            for at in 0..8 {
                sums[at] = (sums[at] + sums[at + 8]) + (sums[at + 16] + sums[at + 24]);
            }
            let total = ((sums[0] + sums[4]) + (sums[2] + sums[6])) + ((sums[1] + sums[5]) + (sums[3] + sums[7]));
            a_rest.iter().zip(b_rest).fold(total, |total, (a, b)| total + term(decode(*a), decode(*b))).into()
        },
    )
}
