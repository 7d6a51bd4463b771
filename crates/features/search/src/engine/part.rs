//! What a shard contributes to a query, its encoding between nodes, and the merge of all parts.
//!
//! ```text
//!   part  = format, whether the expansion limit was hit, total, skipped, row…        varints
//!   row   = count, datum…
//!   datum = 0 double | 1 length bytes | 2 row | 3 (null) | 4 datum length bytes
//! ```

use structures::varint;

use crate::engine::answer::{Answer, EXPANSION_WARNING};
use crate::engine::context::{Context, Failure, Meter};
use crate::engine::datum::{decode_row, encode_row};
use crate::engine::error;
use crate::engine::pipeline::{Arrange, SortKey, Step, Table};
use crate::engine::request::Request;

/// Changes with the encoding, with the columns that a request compiles to, and with the states of reducers.
const FORMAT: usize = 1;

#[derive(Clone, Debug)]
pub struct Part {
    pub(crate) table: Table,
    pub(crate) hit_expansion_limit: bool,
}

impl Part {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for number in [FORMAT, self.hit_expansion_limit.into(), self.table.total, self.table.skipped] {
            varint::write(&mut out, number as u64);
        }
        self.table.rows.iter().for_each(|row| encode_row(row, &mut out));
        out
    }

    pub fn decode(mut bytes: &[u8]) -> Option<Part> {
        let mut number = || Some(u32::try_from(varint::read(&mut bytes)?).ok()? as usize);
        let (FORMAT, warning, total, skipped) = (number()?, number()?, number()?, number()?) else { return None };
        let mut rows = Vec::new();
        while !bytes.is_empty() {
            rows.push(decode_row(&mut bytes, 0)?);
        }
        Some(Part { table: Table { rows, total, skipped }, hit_expansion_limit: warning != 0 })
    }
}

impl Request {
    /// The parts must cover disjoint sets of documents.
    pub fn merge(&self, mut parts: Vec<Part>, context: &Context<'_>) -> Result<Answer, Failure> {
        let (plan, seed) = (&*self.0, context.now_ms as u64);
        let meter = Meter::new(context.should_stop, plan.settings.max_bytes);
        let (started, remaining) = plan.split_steps();
        let width =
            if let Some(Step::Group(group)) = started.last() { group.partial_width() } else { plan.inputs().len() };
        if parts.iter().flat_map(|part| &part.table.rows).any(|row| row.len() != width) {
            return Err(error::INVALID_PART.into());
        }
        let warning = parts.iter().any(|part| part.hit_expansion_limit).then_some(EXPANSION_WARNING);
        // Ties between shards must not depend on which answered first.
        parts.sort_by(|a, b| a.table.rows.first().cmp(&b.table.rows.first()));
        let knn = plan.knn().filter(|_| parts.len() > 1);
        let mut table = parts.into_iter().map(|part| part.table).reduce(concatenate).unwrap_or_default();
        if let Some((column, k)) = knn {
            let nearest = Arrange { keys: vec![SortKey { column, is_descending: false }], offset: 0, count: Some(k) };
            nearest.keep_best(&mut table, &meter)?;
            table.total = table.rows.len();
        }
        if let Some(step) = started.last() {
            step.complete(&mut table, seed, &meter)?;
        }
        for step in remaining {
            step.start(&mut table, &meter)?;
            step.complete(&mut table, seed, &meter)?;
        }
        Ok(Answer::new(self.clone(), table, warning))
    }
}

fn concatenate(mut all: Table, next: Table) -> Table {
    all.rows.extend(next.rows);
    all.total += next.total;
    all
}
