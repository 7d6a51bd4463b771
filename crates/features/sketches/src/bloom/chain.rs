//! A scalable Bloom filter (Almeida et al., 2007).
//!
//! ```text
//!   layer      0            1                 2
//!   capacity   c            c × expansion     c × expansion²
//!   error      e / 2        e / 4             e / 8            the sum stays below e
//! ```
//!
//! An item that no layer contains sets the bits `(a + i × b) mod bits` of the last one, where `a` and `b` are two hashes of it. A
//! filter that does not scale has one layer, with the whole error rate.

use std::f64::consts::LN_2;

use command::context::FilterDefaults;
use structures::murmur::hash64;

use crate::filter::{Array, Insertion};

/// ln(2)², to the digits that Redis' sizes imply.
const LN_2_SQUARED: f64 = 0.480453013918201;
const SEED: u64 = 0xc6a4_a793_5bd1_e995;
/// Higher error rates are lowered to this.
const HIGHEST_ERROR_RATE: f64 = 0.25;

/// What a filter is created with.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub capacity: u64,
    pub error_rate: f64,
    /// 0 also means that the filter does not scale.
    pub expansion: u32,
    pub scales: bool,
}

impl Options {
    pub fn of(it: FilterDefaults) -> Self {
        Options {
            capacity: it.bloom_capacity,
            error_rate: it.bloom_error_rate,
            expansion: it.bloom_expansion,
            scales: true,
        }
    }
}

/// The shape of a Bloom filter. It has at least one layer.
#[derive(Clone, Debug)]
pub struct Chain {
    pub items: u64,
    pub scales: bool,
    pub expansion: u32,
    pub layers: Vec<Layer>,
}

/// The shape of one sub-filter.
#[derive(Clone, Copy, Debug)]
pub struct Layer {
    pub capacity: u64,
    pub error_rate: f64,
    pub hashes: u32,
    pub bits_per_item: f64,
    pub bits: u64,
    pub bytes: u64,
    pub items: u64,
}

impl Chain {
    pub fn new(options: Options) -> Self {
        let scales = options.scales && options.expansion > 0;
        let error_rate = options.error_rate.min(HIGHEST_ERROR_RATE) / if scales { 2.0 } else { 1.0 };
        Chain { items: 0, scales, expansion: options.expansion, layers: vec![Layer::new(options.capacity, error_rate)] }
    }

    /// The chain with one more layer, if it scales.
    pub fn extended(&self) -> Option<Self> {
        let last = self.layers.last().filter(|_| self.scales)?;
        let next = Layer::new(last.capacity.saturating_mul(self.expansion.into()), last.error_rate / 2.0);
        Some(Chain { layers: [&self.layers[..], &[next]].concat(), ..*self })
    }

    /// The items that fit before the next layer is needed.
    pub fn capacity(&self) -> u64 {
        self.layers.iter().fold(0, |sum, layer| sum.saturating_add(layer.capacity))
    }

    pub fn has(&self, arrays: &[Array], hashes: Hashes) -> bool {
        // Later layers hold more items.
        let mut layers = self.layers.iter().zip(arrays).rev();
        layers.any(|(layer, array)| layer.bits_of(hashes).all(|(byte, mask)| array[byte] & mask != 0))
    }

    pub fn insert(&mut self, arrays: &mut [Array], hashes: Hashes) -> Insertion {
        if self.has(arrays, hashes) {
            return Insertion::Present;
        }
        let last = self.layers.last_mut().zip(arrays.last_mut());
        let Some((layer, array)) = last.filter(|(layer, _)| layer.items < layer.capacity) else {
            return Insertion::Full;
        };
        for (byte, mask) in layer.bits_of(hashes) {
            array[byte] |= mask;
        }
        layer.items += 1;
        self.items = self.items.saturating_add(1);
        Insertion::Added
    }
}

impl Layer {
    fn new(capacity: u64, error_rate: f64) -> Self {
        let bits_per_item = -error_rate.ln() / LN_2_SQUARED;
        let hashes = (LN_2 * bits_per_item).ceil() as u32;
        let bytes = ((capacity as f64 * bits_per_item) as u64).max(1).div_ceil(64) * 8;
        Layer { capacity, error_rate, hashes, bits_per_item, bits: bytes.saturating_mul(8), bytes, items: 0 }
    }

    /// The index and mask of each of an item's bits.
    fn bits_of(&self, Hashes(a, b): Hashes) -> impl Iterator<Item = (usize, u8)> + use<> {
        let bits = self.bits;
        (0..u64::from(self.hashes)).map(move |i| {
            let bit = a.wrapping_add(i.wrapping_mul(b)) % bits;
            ((bit / 8) as usize, 1 << (bit % 8))
        })
    }
}

/// The two hashes of an item.
#[derive(Clone, Copy)]
pub struct Hashes(u64, u64);

impl Hashes {
    pub fn of(item: &[u8]) -> Self {
        let first = hash64(item, SEED);
        Hashes(first, hash64(item, first))
    }
}
