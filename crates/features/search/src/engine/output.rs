//! Where a shard's rows go one by one: through the row-wise steps, and then into groups or a table that keeps only the best.

use crate::engine::context::{Failure, Meter};
use crate::engine::datum::{Row, row_bytes};
use crate::engine::pipeline::{Groups, Step, Table};

/// A table is not sorted and cut before it has so many rows.
const MIN_PRUNED_ROWS: usize = 1024;

pub struct Output {
    table: Table,
    groups: Groups,
    /// Whether the last step is one that the shard starts, and not one that the selection has done.
    ends_in_step: bool,
    /// With a `FILTER`, the total is the number of rows that have passed it.
    has_filter: bool,
    /// No later row can be in the result once it has so many.
    pub enough: usize,
}

pub fn has_filter(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step, Step::Filter(_)))
}

fn table_bytes(rows: &[Row]) -> usize {
    rows.iter().map(|row| size_of::<Row>() + row_bytes(row)).sum()
}

impl Output {
    /// For the steps that a shard starts. `table` has the count of the matches.
    pub fn new(steps: &[Step], counts_all: bool, table: Table) -> Output {
        let has_filter = has_filter(steps);
        let enough = match steps.last() {
            // The only purpose of `LIMIT 0 0` is the count.
            Some(Step::Arrange(limit)) if has_filter && (counts_all || limit.end() == 0) => usize::MAX,
            Some(Step::Arrange(limit)) if limit.keys.is_empty() => limit.end().saturating_sub(table.skipped),
            _ => usize::MAX,
        };
        let table = Table { total: if has_filter { 0 } else { table.total }, ..table };
        Output { table, groups: Groups::default(), ends_in_step: true, has_filter, enough }
    }

    /// For one read of a cursor.
    pub fn page(enough: usize) -> Output {
        Output { table: Table::default(), groups: Groups::default(), ends_in_step: false, has_filter: true, enough }
    }

    pub fn is_full(&self) -> bool {
        self.table.rows.len() >= self.enough
    }

    /// A match has no document any more.
    pub fn omit(&mut self) {
        self.table.total -= usize::from(!self.has_filter);
    }

    /// Takes the row if it keeps it.
    #[inline]
    pub fn push(&mut self, steps: &[Step], row: &mut Row, meter: &Meter<'_>) -> Result<(), Failure> {
        let (before, mut stays) = (meter.bytes_left(), true);
        for step in steps {
            stays = stays && step.pass(row, meter)?;
        }
        meter.release(before - meter.bytes_left());
        if !stays {
            return Ok(());
        }
        self.table.total += usize::from(self.has_filter);
        let last = steps.last().filter(|_| self.ends_in_step);
        if let Some(Step::Group(group)) = last {
            return group.add(&mut self.groups, row, meter);
        }
        meter.allocate(table_bytes(std::slice::from_ref(row)))?;
        self.table.rows.push(std::mem::take(row));
        if let Some(Step::Arrange(arrange)) = last
            && self.table.rows.len() >= MIN_PRUNED_ROWS.max(arrange.end().saturating_mul(2))
        {
            let before = table_bytes(&self.table.rows);
            arrange.keep_best(&mut self.table, meter)?;
            meter.release(before - table_bytes(&self.table.rows));
        }
        Ok(())
    }

    pub fn finish(mut self, steps: &[Step], meter: &Meter<'_>) -> Result<Table, Failure> {
        match steps.last().filter(|_| self.ends_in_step) {
            Some(Step::Group(group)) => self.table.rows = group.export(self.groups),
            Some(Step::Arrange(arrange)) => arrange.keep_best(&mut self.table, meter)?,
            _ => {}
        }
        Ok(self.table)
    }
}
