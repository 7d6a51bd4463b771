//! The descriptor of Bloom filters, and their two stored forms.
//!
//! ```text
//!   RDB       items, layers, options, expansion
//!             each layer: capacity, error rate, hashes, bits per item, bits, 0, array, items
//!   SCANDUMP  u64 items, u32 layers, u32 options, u32 expansion                  packed, little-endian
//!             each layer: u64 bytes, u64 bits, u64 items, f64 error rate, f64 bits per item, u32 hashes, u64 capacity, u8 0
//! ```

use resp::error::Error;
use structures::defrag::Defrag;
use structures::packed::size_class;
use value::extension::{Format, Invalid, Reader, Sample, SitePolicy, SizeCommand, ValueType, Writer, loader};

use super::chain::{Chain, Hashes, Layer};
use crate::error::bloom;
use crate::filter::{Array, Filter, Insertion, Shape, save_array, take};

/// The Bloom filter type.
pub static TYPE: ValueType = ValueType {
    name: "MBbloom--",
    encoding: "raw",
    singular: "a Bloom filter",
    plural: "Bloom filters",
    format: Format::Module { version: 4, oldest: 4, load: loader::<Filter<Chain>> },
    capability: "sketches",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: Some(SizeCommand { words: &["BF.CARD"], unit: "items" }),
    sample: Sample {
        create: &["BF.RESERVE KEY 0.001 2", "BF.MADD KEY a b c"],
        change: &["BF.MADD KEY d e f g h"],
        read: &["BF.INFO KEY"],
    },
};

/// The stored options: 64-bit hashes and sizes that are no powers of two, with and without scaling.
const SCALING: u32 = 5;
const NONSCALING: u32 = 13;

/// The smallest positive error rate needs 1,075 hashes, and is reached after as many layers.
const MOST_HASHES: u32 = 1100;
const MOST_LAYERS: u64 = 1100;

const DAMAGED: Invalid = Invalid("Bloom filter with inconsistent parameters");
const OLD_OPTIONS: Invalid = Invalid("Bloom filter with the hashes or sizes of RedisBloom 1");

impl Chain {
    fn options(&self) -> u32 {
        if self.scales { SCALING } else { NONSCALING }
    }

    /// A chain that is still without its layers.
    fn stored(items: u64, layers: u64, options: u64, expansion: u64) -> Result<Self, Invalid> {
        let scales = match u32::try_from(options) {
            Ok(SCALING) => true,
            Ok(NONSCALING) => false,
            _ => return Err(OLD_OPTIONS),
        };
        let expansion = u32::try_from(expansion).ok().filter(|expansion| *expansion > 0 || !scales);
        let expansion = expansion.filter(|_| (1..=MOST_LAYERS).contains(&layers)).ok_or(DAMAGED)?;
        Ok(Chain { items, scales, expansion, layers: Vec::with_capacity(layers as usize) })
    }

    fn push_stored(&mut self, layer: Layer, log2_bits: u64) -> Result<(), Invalid> {
        if log2_bits != 0 {
            return Err(OLD_OPTIONS);
        }
        let is_valid = layer.capacity > 0
            && (layer.error_rate > 0.0 && layer.error_rate < 1.0)
            && (1..=MOST_HASHES).contains(&layer.hashes)
            && (1..=layer.bytes).contains(&layer.bits.div_ceil(8));
        self.layers.push(layer);
        is_valid.ok_or(DAMAGED)
    }
}

impl Shape for Chain {
    const LAST_CHUNK: Option<&'static [u8]> = Some(b"");
    const SHRINKS: bool = false;

    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn array_lens(&self) -> impl Iterator<Item = usize> {
        self.layers.iter().map(|layer| layer.bytes as usize)
    }

    fn size(&self) -> usize {
        self.array_lens().fold(32 + 64 * self.layers.len(), usize::saturating_add)
    }

    fn items(&self) -> u64 {
        self.items
    }

    fn grown(&self, _most: u32) -> Result<Option<Self>, Error> {
        let is_last = |layer: &Layer| layer.error_rate / 2.0 == 0.0 || self.layers.len() as u64 == MOST_LAYERS;
        if self.scales && self.layers.last().is_some_and(is_last) {
            return Err(bloom::MOST_EXPANSIONS);
        }
        Ok(self.extended())
    }

    fn contains(&self, arrays: &[Array], item: &[u8]) -> bool {
        self.has(arrays, Hashes::of(item))
    }

    fn add(&mut self, arrays: &mut [Array], item: &[u8]) -> Insertion {
        self.insert(arrays, Hashes::of(item))
    }

    fn header(&self) -> Vec<u8> {
        let mut out = self.items.to_le_bytes().to_vec();
        out.extend([self.layers.len() as u32, self.options(), self.expansion].map(u32::to_le_bytes).as_flattened());
        for layer in &self.layers {
            out.extend([layer.bytes, layer.bits, layer.items].map(u64::to_le_bytes).as_flattened());
            out.extend([layer.error_rate, layer.bits_per_item].map(f64::to_le_bytes).as_flattened());
            out.extend(layer.hashes.to_le_bytes());
            out.extend(layer.capacity.to_le_bytes());
            out.push(0);
        }
        out
    }

    fn from_header(mut bytes: &[u8]) -> Option<Self> {
        let bytes = &mut bytes;
        let items = u64::from_le_bytes(take(bytes)?);
        let [layers, options, expansion] = [take(bytes)?, take(bytes)?, take(bytes)?].map(u32::from_le_bytes);
        let mut chain = Chain::stored(items, layers.into(), options.into(), expansion.into()).ok()?;
        for _ in 0..layers {
            let layer = Layer {
                bytes: u64::from_le_bytes(take(bytes)?),
                bits: u64::from_le_bytes(take(bytes)?),
                items: u64::from_le_bytes(take(bytes)?),
                error_rate: f64::from_le_bytes(take(bytes)?),
                bits_per_item: f64::from_le_bytes(take(bytes)?),
                hashes: u32::from_le_bytes(take(bytes)?),
                capacity: u64::from_le_bytes(take(bytes)?),
            };
            chain.push_stored(layer, u8::from_le_bytes(take(bytes)?).into()).ok()?;
        }
        bytes.is_empty().then_some(chain)
    }

    async fn save(&self, arrays: &[Array], out: &mut Writer<'_>) {
        for number in [self.items, self.layers.len() as u64, self.options().into(), self.expansion.into()] {
            out.unsigned(number);
        }
        for (layer, array) in self.layers.iter().zip(arrays) {
            out.unsigned(layer.capacity);
            out.double(layer.error_rate);
            out.unsigned(layer.hashes.into());
            out.double(layer.bits_per_item);
            out.unsigned(layer.bits);
            out.unsigned(0);
            save_array(array, out).await;
            out.unsigned(layer.items);
            out.pause().await;
        }
    }

    async fn load(input: &mut Reader) -> Result<Filter<Self>, Invalid> {
        let (items, layers) = (input.unsigned().await?, input.unsigned().await?);
        let mut chain = Chain::stored(items, layers, input.unsigned().await?, input.unsigned().await?)?;
        let mut arrays = Vec::new();
        for _ in 0..layers {
            let (capacity, error_rate) = (input.unsigned().await?, input.double().await?);
            let hashes = input.unsigned().await?.try_into().map_err(|_| DAMAGED)?;
            let (bits_per_item, bits) = (input.double().await?, input.unsigned().await?);
            let (log2_bits, array) = (input.unsigned().await?, input.string().await?);
            let (bytes, items) = (array.len() as u64, input.unsigned().await?);
            chain.push_stored(Layer { capacity, error_rate, hashes, bits_per_item, bits, bytes, items }, log2_bits)?;
            arrays.push(Array::from_slice(&array));
        }
        Ok(Filter::of(chain, arrays))
    }

    fn memory(&self) -> usize {
        size_class(size_of_val(&self.layers[..]))
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.vec(&mut self.layers);
    }
}
