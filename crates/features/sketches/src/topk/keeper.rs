//! HeavyKeeper (Gong et al., 2018): the k most frequent items of a stream.
//!
//! ```text
//!   item ─► one bucket in each row: fingerprint, count ─► the highest of its counts ─► min-heap of k names
//! ```
//!
//! An item counts in each of its buckets that is empty or has its fingerprint. In the others it takes 1 off the count with probability
//! `decay ^ count`, and takes the bucket over at 0. So rare items are forgotten and frequent ones are hardly touched.
//!
//! That chance is drawn from a hash of the item and of the number of additions so far, which is saved with the sketch.

use std::cmp::Reverse;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::murmur::{hash32, hash64};
use structures::undo::{LogSlot, Meter, Record};

use crate::grid::Grid;
use crate::pages::Pages;

const FINGERPRINT_SEED: u32 = 1919;

/// A fingerprint and a count, as stored.
pub type Bucket = [u8; 8];

/// A place in the heap. It has a name unless its count is 0.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    pub fingerprint: u32,
    pub count: u32,
    pub name: Option<Arc<[u8]>>,
}

impl Entry {
    fn memory(&self) -> usize {
        self.name.as_ref().map_or(0, |name| arc_size(name.len()))
    }
}

#[derive(Clone, Debug)]
pub struct TopK {
    pub grid: Grid,
    pub decay: f64,
    /// Additions so far; it wraps around.
    pub additions: u32,
    pub buckets: Pages<Bucket>,
    heap: Pages<Entry>,
    name_bytes: usize,
    /// `additions` and `name_bytes` when the undo log started.
    before: LogSlot<(u32, usize)>,
}

impl TopK {
    /// The bytes that a sketch needs without its names.
    pub fn size(k: u32, grid: Grid) -> usize {
        grid.cells().saturating_mul(size_of::<Bucket>()).saturating_add(k as usize * size_of::<Entry>())
    }

    pub fn new(k: u32, grid: Grid, decay: f64) -> Self {
        let (buckets, heap) = (Pages::filled(grid.cells(), [0; 8]), Pages::filled(k as usize, Entry::default()));
        TopK::of(grid, decay, 0, buckets, heap)
    }

    /// A sketch from its parts. The heap is not empty.
    pub fn of(grid: Grid, decay: f64, additions: u32, buckets: Pages<Bucket>, heap: Pages<Entry>) -> Self {
        TopK {
            grid,
            decay,
            additions,
            buckets,
            name_bytes: heap.iter().map(Entry::memory).sum(),
            heap,
            before: LogSlot::default(),
        }
    }

    pub fn heap(&self) -> &Pages<Entry> {
        &self.heap
    }

    /// Counts an item `by` times. Returns the item that it pushes out of the list.
    pub fn add(&mut self, item: &[u8], by: u32) -> Option<Arc<[u8]>> {
        if by == 0 {
            return None;
        }
        let fingerprint = hash32(item, FINGERPRINT_SEED);
        self.additions = self.additions.wrapping_add(1);
        let mut coin = Coin { seed: u64::from(self.additions) << 32 | u64::from(fingerprint), tosses: 0 };
        let mut highest = 0;
        for at in self.grid.cells_of(item) {
            let before = unpack(self.buckets[at]);
            let (owner, count) = match before {
                (owner, count) if owner == fingerprint || count == 0 => (fingerprint, count.saturating_add(by)),
                (owner, count) => match self.contest(count, by, &mut coin) {
                    Ok(won) => (fingerprint, won),
                    Err(left) => (owner, left),
                },
            };
            if (owner, count) != before {
                self.buckets[at] = (u64::from(count) << 32 | u64::from(owner)).to_le_bytes();
            }
            if owner == fingerprint {
                highest = highest.max(count);
            }
        }
        self.rank(item, fingerprint, highest)
    }

    /// Decays another item's count. Returns the new item's count if it wins the bucket, and otherwise what is left of the old one.
    fn contest(&self, mut count: u32, by: u32, coin: &mut Coin) -> Result<u32, u32> {
        let mut chance = power(self.decay, count);
        for remaining in (1..=by).rev() {
            if chance < f64::EPSILON {
                break;
            }
            if coin.toss(chance) {
                count -= 1;
                if count == 0 {
                    return Ok(remaining);
                }
                chance = power(self.decay, count);
            }
        }
        Err(count)
    }

    /// Enters a count into the heap, if it reaches the lowest one there.
    fn rank(&mut self, item: &[u8], fingerprint: u32, count: u32) -> Option<Arc<[u8]>> {
        if count == 0 || count < self.heap[0].count {
            return None;
        }
        if let Some(at) = self.find(item, fingerprint) {
            let entry = std::mem::take(&mut self.heap[at]);
            self.sift_down(at, Entry { count: count.max(entry.count), ..entry });
            return None;
        }
        let expelled = std::mem::take(&mut self.heap[0]);
        let entry = Entry { fingerprint, count, name: Some(item.into()) };
        self.name_bytes = self.name_bytes + entry.memory() - expelled.memory();
        self.sift_down(0, entry);
        expelled.name
    }

    /// Fills the hole at `at`. An entry sinks below equal ones, so of two with one count the older is expelled first.
    fn sift_down(&mut self, mut at: usize, entry: Entry) {
        loop {
            let children = 2 * at + 1..self.heap.len().min(2 * at + 3);
            let lowest = children.min_by_key(|child| self.heap[*child].count);
            let Some(child) = lowest.filter(|child| self.heap[*child].count <= entry.count) else { break };
            self.heap[at] = std::mem::take(&mut self.heap[child]);
            at = child;
        }
        self.heap[at] = entry;
    }

    fn find(&self, item: &[u8], fingerprint: u32) -> Option<usize> {
        let is_it = |entry: &Entry| entry.fingerprint == fingerprint && entry.name.as_deref() == Some(item);
        self.heap.position(0..self.heap.len(), is_it)
    }

    /// Whether an item is in the list. O(k).
    pub fn is_listed(&self, item: &[u8]) -> bool {
        self.find(item, hash32(item, FINGERPRINT_SEED)).is_some()
    }

    /// An item's count in the buckets, which decay may have lowered.
    pub fn count(&self, item: &[u8]) -> u32 {
        let fingerprint = hash32(item, FINGERPRINT_SEED);
        let buckets = self.grid.cells_of(item).map(|at| unpack(self.buckets[at]));
        buckets.filter(|(owner, _)| *owner == fingerprint).map(|(_, count)| count).max().unwrap_or(0)
    }

    /// The listed items with their counts, highest first.
    pub fn list(&self) -> Vec<(&[u8], u32)> {
        let mut list: Vec<_> =
            self.heap.iter().filter_map(|entry| Some((entry.name.as_deref()?, entry.count))).collect();
        list.sort_by_key(|(_, count)| Reverse(*count));
        list
    }

    pub fn allocated(&self) -> usize {
        self.buckets.memory() + self.heap.memory() + self.name_bytes
    }

    pub fn relocate(&mut self, defrag: &mut Defrag<'_>) {
        self.buckets.defrag(defrag, |_, _| ());
        self.heap.defrag(defrag, |entries, defrag| {
            for name in entries.iter_mut().filter_map(|entry| entry.name.as_mut()) {
                defrag.arc_slice(name);
            }
        });
    }
}

impl Record for TopK {
    fn record(&mut self, meter: &Meter) {
        self.before.start(|| (self.additions, self.name_bytes));
        self.buckets.record(meter);
        self.heap.record(meter);
    }

    fn is_recording(&self) -> bool {
        self.before.is_some()
    }

    fn rollback(&mut self) {
        let Some(before) = self.before.take() else { return };
        (self.additions, self.name_bytes) = *before;
        self.buckets.rollback();
        self.heap.rollback();
    }

    fn commit(&mut self) {
        *self.before = None;
        self.buckets.commit();
        self.heap.commit();
    }
}

fn unpack(bucket: Bucket) -> (u32, u32) {
    let word = u64::from_le_bytes(bucket);
    (word as u32, (word >> 32) as u32)
}

/// By squaring, because the results of `powi` and `powf` may differ between platforms.
fn power(mut base: f64, mut exponent: u32) -> f64 {
    let mut result = 1.0;
    while exponent > 0 {
        if exponent & 1 == 1 {
            result *= base;
        }
        (base, exponent) = (base * base, exponent >> 1);
    }
    result
}

/// The chance of one addition.
struct Coin {
    seed: u64,
    tosses: u64,
}

impl Coin {
    fn toss(&mut self, chance: f64) -> bool {
        self.tosses += 1;
        let draw = hash64([self.seed, self.tosses].map(u64::to_le_bytes).as_flattened(), 0);
        ((draw >> 11) as f64) < chance * (1u64 << 53) as f64
    }
}
