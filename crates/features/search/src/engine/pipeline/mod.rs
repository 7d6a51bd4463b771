//! The steps that turn the rows of matching documents into a result. `FT.SEARCH` is a pipeline of one [`Arrange`].

mod group;
mod reducer;

pub use self::group::{Group, Groups};
pub use self::reducer::Reducer;
use crate::engine::context::{Failure, Meter};
use crate::engine::datum::Row;
use crate::engine::expression::Expression;

#[derive(Debug)]
pub enum Step {
    /// Stores the value at a position of the row.
    Apply(Expression, usize),
    Filter(Expression),
    Arrange(Arrange),
    Group(Group),
}

/// `SORTBY` and `LIMIT`.
#[derive(Debug, Default)]
pub struct Arrange {
    pub keys: Vec<SortKey>,
    pub offset: usize,
    pub count: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
pub struct SortKey {
    pub column: usize,
    pub is_descending: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Table {
    pub rows: Vec<Row>,
    /// The number of rows before any `LIMIT`.
    pub total: usize,
    /// Rows of the next offset that are already left out.
    pub skipped: usize,
}

impl Step {
    /// Whether it looks at one row at a time, so that each shard can run it alone.
    pub fn is_row_wise(&self) -> bool {
        matches!(self, Step::Apply(..) | Step::Filter(_))
    }

    /// Runs a row-wise step on one row, and returns whether the row stays. Other steps do nothing.
    #[inline]
    pub fn pass(&self, row: &mut Row, meter: &Meter<'_>) -> Result<bool, Failure> {
        match self {
            Step::Apply(expression, column) => {
                row[*column] = expression.evaluate(row, meter)?;
                meter.allocate(row[*column].heap_bytes()).map(|()| true)
            }
            Step::Filter(expression) => Ok(expression.evaluate(row, meter)?.is_true()),
            Step::Arrange(_) | Step::Group(_) => Ok(true),
        }
    }

    /// The share of the work that a shard can do with its own rows. That is all of it for a row-wise step.
    pub fn start(&self, table: &mut Table, meter: &Meter<'_>) -> Result<(), Failure> {
        match self {
            Step::Apply(..) | Step::Filter(_) => {
                for mut row in std::mem::take(&mut table.rows) {
                    table.rows.extend(self.pass(&mut row, meter)?.then_some(row));
                }
                if let Step::Filter(_) = self {
                    table.total = table.rows.len();
                }
            }
            Step::Arrange(arrange) => arrange.keep_best(table, meter)?,
            Step::Group(group) => {
                let mut groups = Groups::default();
                table.rows.iter().try_for_each(|row| group.add(&mut groups, row, meter))?;
                table.rows = group.export(groups);
            }
        }
        Ok(())
    }

    /// Finishes the step, on the rows that [`Step::start`] left on all shards. `seed` is for random samples.
    pub fn complete(&self, table: &mut Table, seed: u64, meter: &Meter<'_>) -> Result<(), Failure> {
        match self {
            Step::Apply(..) | Step::Filter(_) => {}
            Step::Arrange(arrange) => {
                arrange.keep_best(table, meter)?;
                let offset = arrange.offset.saturating_sub(std::mem::take(&mut table.skipped));
                table.rows.drain(..offset.min(table.rows.len()));
            }
            Step::Group(group) => {
                table.rows = group.combine(&table.rows, seed, meter)?;
                table.total = table.rows.len();
            }
        }
        Ok(())
    }
}

impl Arrange {
    /// How many of the best rows it needs.
    pub fn end(&self) -> usize {
        self.count.map_or(usize::MAX, |count| self.offset.saturating_add(count))
    }

    /// The sort is stable, so that pages neither overlap nor leave gaps.
    pub fn keep_best(&self, table: &mut Table, meter: &Meter<'_>) -> Result<(), Failure> {
        meter.budget.spend(table.rows.len() * self.keys.len() * 16)?;
        table.rows.sort_by(|a, b| {
            let mut orders = self.keys.iter().map(|key| a[key.column].sort_order(&b[key.column], key.is_descending));
            orders.find(|order| order.is_ne()).unwrap_or(std::cmp::Ordering::Equal)
        });
        table.rows.truncate(self.end().saturating_sub(table.skipped));
        Ok(())
    }
}
