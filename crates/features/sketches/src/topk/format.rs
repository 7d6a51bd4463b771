//! The descriptor of top-k sketches, and their RDB form.
//!
//! ```text
//!   k, width, depth, decay, buckets, heap, and k names, each with a final NUL
//!   bucket       u32 fingerprint, u32 count                                                          little-endian
//!   heap entry   u32 fingerprint, u32 length of the name, 8 bytes to ignore, u32 count, 4 bytes of padding
//! ```
//!
//! The padding of the first entry holds the number of additions. Redis ignores it, and any value is valid.

use structures::defrag::Defrag;
use structures::undo::Record;
use value::extension::{DataType, Extension, Format, Invalid, Reader, Sample, SitePolicy, ValueType, Writer, loader};

use super::keeper::{Entry, TopK};
use crate::grid::Grid;
use crate::pages::Pages;

/// The top-k type.
pub static TYPE: ValueType = ValueType {
    name: "TopK-TYPE",
    encoding: "raw",
    singular: "a top-k sketch",
    plural: "top-k sketches",
    format: Format::Module { version: 0, oldest: 0, load: loader::<TopK> },
    capability: "sketches",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: None,
    sample: Sample {
        create: &["TOPK.RESERVE KEY 3", "TOPK.ADD KEY a a b c"],
        change: &["TOPK.INCRBY KEY d 20 a 2"],
        read: &["TOPK.LIST KEY WITHCOUNT", "TOPK.INFO KEY"],
    },
};

const DAMAGED: Invalid = Invalid("Top-k sketch with inconsistent parameters");

/// The 32-bit words of a stored heap entry.
const WORDS: usize = 6;
const FINGERPRINT: usize = 0;
const NAME_LEN: usize = 1;
const COUNT: usize = 4;
const PADDING: usize = 5;

impl DataType for TopK {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        self.allocated()
    }

    fn elements(&self) -> usize {
        self.heap().len()
    }

    /// Redis decays counts at random, so only the parameters are comparable.
    fn resembles(&self, other: &Extension) -> bool {
        let parameters = |it: &TopK| (it.heap().len(), it.grid, it.decay);
        other.get().map(parameters) == Some(parameters(self))
    }

    async fn save(&self, out: &mut Writer<'_>) {
        let heap = self.heap();
        out.unsigned(heap.len() as u64);
        out.unsigned(self.grid.width.into());
        out.unsigned(self.grid.depth.into());
        out.double(self.decay);
        out.long_string(&self.buckets.parts()).await;
        let mut entries = vec![[[0; 4]; WORDS]; heap.len()];
        for (words, entry) in entries.iter_mut().zip(heap.iter()) {
            words[FINGERPRINT] = entry.fingerprint.to_le_bytes();
            words[NAME_LEN] = (entry.name.as_ref().map_or(0, |name| name.len()) as u32).to_le_bytes();
            words[COUNT] = entry.count.to_le_bytes();
        }
        entries[0][PADDING] = self.additions.to_le_bytes();
        out.long_string(&[entries.as_flattened().as_flattened()]).await;
        for at in 0..heap.len() {
            out.long_string(&[heap[at].name.as_deref().unwrap_or_default(), b"\0"]).await;
            out.pause().await;
        }
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        let k = input.unsigned().await?;
        let grid = Grid::new(input.unsigned().await?, input.unsigned().await?).ok_or(DAMAGED)?;
        let decay = Some(input.double().await?).filter(|decay| *decay > 0.0 && *decay <= 1.0).ok_or(DAMAGED)?;
        let buckets = Pages::from_bytes(&input.string().await?, grid.cells()).ok_or(DAMAGED)?;
        let entries = input.string().await?;
        if k == 0 || k.checked_mul(4 * WORDS as u64) != Some(entries.len() as u64) {
            return Err(DAMAGED);
        }
        let entries = entries.as_chunks::<4>().0.as_chunks::<WORDS>().0;
        let mut heap = Vec::new();
        for words in entries {
            let words = words.map(u32::from_le_bytes);
            let name = input.string().await?;
            let name = name.strip_suffix(b"\0").ok_or(DAMAGED)?;
            heap.push(match words[COUNT] {
                0 => Entry::default(),
                count => Entry { fingerprint: words[FINGERPRINT], count, name: Some(name.into()) },
            });
        }
        Ok(TopK::of(grid, decay, u32::from_le_bytes(entries[0][PADDING]), buckets, Pages::from_slice(&heap)))
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.relocate(defrag);
    }

    fn recorder(&mut self) -> Option<&mut dyn Record> {
        Some(self)
    }
}
