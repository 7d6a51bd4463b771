//! A count-min sketch (Cormode and Muthukrishnan, 2005).
//!
//! Each of `depth` rows has `width` 32-bit counters. An item adds to one counter in each row, and its estimate is the smallest of
//! them. That is never too low, and with probability `1 - 2^-depth` it is too high by at most `2 / width` of the total.
//!
//! ```text
//!   RDB   width, depth, total, the counters row by row as one string of little-endian u32
//! ```

use structures::defrag::Defrag;
use structures::undo::{LogSlot, Meter, Record};
use value::extension::{DataType, Format, Invalid, Reader, Sample, SitePolicy, ValueType, Writer, loader};

use crate::grid::Grid;
use crate::pages::Pages;

/// The count-min sketch type.
pub static TYPE: ValueType = ValueType {
    name: "CMSk-TYPE",
    encoding: "raw",
    singular: "a count-min sketch",
    plural: "count-min sketches",
    format: Format::Module { version: 0, oldest: 0, load: loader::<CountMin> },
    capability: "sketches",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: None,
    sample: Sample {
        create: &["CMS.INITBYDIM KEY 20 3", "CMS.INCRBY KEY a 3 b 1"],
        change: &["CMS.INCRBY KEY a 1 c 2"],
        read: &["CMS.INFO KEY"],
    },
};

const DAMAGED: Invalid = Invalid("Count-min sketch with inconsistent dimensions");

type Counter = [u8; 4];

#[derive(Clone, Debug)]
pub struct CountMin {
    pub grid: Grid,
    /// The sum of all increments.
    pub total: u64,
    counters: Pages<Counter>,
    /// The total when the undo log started.
    before: LogSlot<u64>,
}

impl CountMin {
    /// The bytes that a sketch needs.
    pub fn size(grid: Grid) -> usize {
        grid.cells().saturating_mul(size_of::<Counter>())
    }

    pub fn new(grid: Grid) -> Self {
        CountMin { grid, total: 0, counters: Pages::filled(grid.cells(), [0; 4]), before: LogSlot::default() }
    }

    /// Returns the new estimate. Counters stop at `u32::MAX`.
    pub fn increment(&mut self, item: &[u8], by: u64) -> u32 {
        self.total = self.total.saturating_add(by);
        let by = u32::try_from(by).unwrap_or(u32::MAX);
        self.grid.cells_of(item).fold(u32::MAX, |least, at| {
            let counter = &mut self.counters[at];
            let count = u32::from_le_bytes(*counter).saturating_add(by);
            *counter = count.to_le_bytes();
            least.min(count)
        })
    }

    pub fn estimate(&self, item: &[u8]) -> u32 {
        self.grid.cells_of(item).map(|at| u32::from_le_bytes(self.counters[at])).min().unwrap_or(0)
    }

    /// The weighted sum of sketches with this grid; `None` if a counter would be negative or too large.
    pub fn sum(grid: Grid, sources: &[(CountMin, i64)]) -> Option<Self> {
        let mut totals = sources.iter().map(|(source, weight)| i128::from(source.total) * i128::from(*weight));
        let total = totals.try_fold(0, i128::checked_add)?.try_into().ok()?;
        let mut fits = true;
        let counters = Pages::build(grid.cells(), |range| {
            let mut sums = vec![0i128; range.len()];
            for (source, weight) in sources {
                for (sum, counter) in sums.iter_mut().zip(source.counters.slices(range.clone()).flatten()) {
                    *sum += i128::from(u32::from_le_bytes(*counter)) * i128::from(*weight);
                }
            }
            fits &= sums.iter().all(|sum| u32::try_from(*sum).is_ok());
            sums.into_iter().map(|sum| (sum as u32).to_le_bytes()).collect()
        });
        fits.then_some(CountMin { grid, total, counters, before: LogSlot::default() })
    }
}

impl DataType for CountMin {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        self.counters.memory()
    }

    fn elements(&self) -> usize {
        self.counters.len()
    }

    async fn save(&self, out: &mut Writer<'_>) {
        out.unsigned(self.grid.width.into());
        out.unsigned(self.grid.depth.into());
        out.unsigned(self.total);
        out.long_string(&self.counters.parts()).await;
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        let grid = Grid::new(input.unsigned().await?, input.unsigned().await?).ok_or(DAMAGED)?;
        let total = input.unsigned().await?;
        let counters = Pages::from_bytes(&input.string().await?, grid.cells()).ok_or(DAMAGED)?;
        Ok(CountMin { grid, total, counters, before: LogSlot::default() })
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.counters.defrag(defrag, |_, _| ());
    }

    fn recorder(&mut self) -> Option<&mut dyn Record> {
        Some(self)
    }
}

impl Record for CountMin {
    fn record(&mut self, meter: &Meter) {
        self.before.start(|| self.total);
        self.counters.record(meter);
    }

    fn is_recording(&self) -> bool {
        self.before.is_some()
    }

    fn rollback(&mut self) {
        let Some(before) = self.before.take() else { return };
        self.total = *before;
        self.counters.rollback();
    }

    fn commit(&mut self) {
        *self.before = None;
        self.counters.commit();
    }
}
