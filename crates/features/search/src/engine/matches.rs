//! One shard's share of a query: the rows of its matches, first from a version of the index and then from the documents.

use std::sync::Arc;

use resp::Error;

use crate::engine::context::{Context, Failure, Meter};
use crate::engine::datum::{Datum, Row, row_bytes};
use crate::engine::error;
use crate::engine::index::Index;
use crate::engine::matching::{self, Found, Hit, View};
use crate::engine::part::Part;
use crate::engine::pipeline::{Step, Table};
use crate::engine::request::{Origin, Request};
use crate::engine::selection::select;
use crate::engine::source::Source;

/// A `GROUPBY` that needs no documents is reduced in batches of this size, so that it never holds a row for every match.
const BATCH_CELLS: usize = 1 << 14;

pub struct Matches {
    request: Request,
    part: Part,
    wanted: Vec<Wanted>,
    /// The partial groups of the batches.
    reduced: Vec<Row>,
    /// An error once the documents have exceeded the memory limit, or one could not be read.
    bytes_left: Result<usize, Error>,
}

/// A row that needs values from its document.
struct Wanted {
    row: usize,
    key: Arc<[u8]>,
    stamp: u64,
    is_filled: bool,
}

/// What a request needs from one document, by column.
#[derive(Clone)]
pub struct Loaded(Result<Vec<(usize, Datum)>, Error>);

impl Request {
    /// `is_whole` promises that the result will be the only part, so that the rows before the offset can be left out.
    pub fn run(&self, index: &Index, context: &Context<'_>, is_whole: bool) -> Result<Matches, Failure> {
        let (plan, view) = (&*self.0, View::new(index, context));
        let meter = Meter::new(context.should_stop, plan.settings.max_bytes);
        let found = matching::find(view, &plan.query, plan.scorer, plan.settings.max_expansions, &meter.budget)?;
        let (hits, skipped) = select(plan, view, &found, is_whole, &meter.budget)?;
        let steps = plan.split_steps().0;
        let ends_in_group = matches!(steps.last(), Some(Step::Group(_)));
        let (mut rows, mut wanted, mut reduced) = (Vec::new(), Vec::new(), Vec::new());
        for batch in hits.chunks(BATCH_CELLS / plan.inputs().len().max(1)) {
            let mut complete = Table::default();
            for &hit in batch {
                let row: Row = plan.inputs().iter().map(|it| indexed_value(&it.origin, hit, view, &found)).collect();
                if row.iter().any(is_pending) {
                    let entry = view.contents.entry(hit.doc);
                    wanted.push(Wanted {
                        row: rows.len(),
                        key: entry.key.clone(),
                        stamp: entry.stamp,
                        is_filled: false,
                    });
                } else if ends_in_group {
                    complete.rows.push(row);
                    continue;
                }
                meter.allocate(size_of::<Row>() + row_bytes(&row))?;
                rows.push(row);
            }
            meter.budget.spend(complete.rows.len() * plan.inputs().len())?;
            steps.iter().try_for_each(|step| step.start(&mut complete, &meter))?;
            reduced.append(&mut complete.rows);
        }
        let table = Table { rows, total: found.hits.len(), skipped };
        let part = Part { table, hit_expansion_limit: found.hit_expansion_limit };
        Ok(Matches { request: self.clone(), part, wanted, reduced, bytes_left: Ok(plan.settings.max_bytes) })
    }

    pub fn load(&self, source: Source<'_>, now_ms: i64) -> Loaded {
        let (plan, mut bytes_left) = (&*self.0, self.0.settings.max_bytes);
        let path = |field| &plan.definition.field(field).path;
        let values = plan.inputs().iter().enumerate().filter_map(|(at, column)| {
            let value = match &column.origin {
                Origin::Stored(path) => source.get(path, plan.json_format, now_ms),
                Origin::IndexedIfPlain(field) if plan.definition.is_json => {
                    source.get(path(*field), plan.json_format, now_ms)
                }
                Origin::Whole(field) => source.whole(path(*field)),
                Origin::Text(field) => source.first_text(path(*field), now_ms),
                Origin::WholeDocument => source.all(plan.json_format, now_ms),
                _ => return None,
            };
            Some(value.and_then(|value| {
                bytes_left = bytes_left.checked_sub(value.heap_bytes()).ok_or(error::TOO_LARGE)?;
                Ok((at, value))
            }))
        });
        Loaded(values.collect())
    }
}

/// A list stands for a value that only the document has.
fn indexed_value(origin: &Origin, hit: Hit, view: View<'_>, found: &Found) -> Datum {
    match *origin {
        Origin::Key => Datum::Text(view.contents.entry(hit.doc).key.clone()),
        Origin::Score => Datum::Number(hit.score.into()),
        Origin::Distance(clause) => found.distance(clause, hit.doc),
        Origin::Indexed(field) => view.cell(hit.doc, field).item(0).clone(),
        Origin::IndexedIfPlain(field) | Origin::Whole(field) => view.cell(hit.doc, field).into_owned(),
        Origin::Text(_) | Origin::Stored(_) | Origin::WholeDocument => Datum::List(Arc::default()),
        Origin::Computed => Datum::Null,
    }
}

fn is_pending(value: &Datum) -> bool {
    matches!(value, Datum::List(_))
}

impl Matches {
    /// The number of rows, or of values that groups have collected: a measure of the remaining work.
    pub fn len(&self) -> usize {
        self.part.table.rows.len() + self.reduced.iter().flatten().map(|state| state.items().len()).sum::<usize>()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of documents to load.
    pub fn wanted(&self) -> usize {
        self.wanted.len()
    }

    pub fn key(&self, at: usize) -> &[u8] {
        &self.wanted[at].key
    }

    /// The document's stamp in the version that the query ran on.
    pub fn stamp(&self, at: usize) -> u64 {
        self.wanted[at].stamp
    }

    /// Only the first value for a document counts. A row that gets none is dropped.
    pub fn fill(&mut self, at: usize, loaded: Option<Loaded>) {
        let wanted = &mut self.wanted[at];
        let (Some(Loaded(values)), &Ok(bytes_left), false) = (loaded, &self.bytes_left, wanted.is_filled) else {
            return;
        };
        wanted.is_filled = true;
        let row = &mut self.part.table.rows[wanted.row];
        self.bytes_left = values.and_then(|values| {
            for (column, value) in values {
                if is_pending(&row[column]) {
                    row[column] = value;
                }
            }
            bytes_left.checked_sub(row_bytes(row)).ok_or(error::TOO_LARGE)
        });
    }

    /// Runs the steps that need no other shard's rows.
    pub fn finish(mut self, context: &Context<'_>) -> Result<Part, Failure> {
        let (meter, table) = (Meter::new(context.should_stop, self.bytes_left?), &mut self.part.table);
        let mut gone = self.wanted.iter().filter(|it| !it.is_filled).map(|it| it.row).peekable();
        table.total -= gone.clone().count();
        let mut positions = 0..;
        table.rows.retain(|_| positions.next().and_then(|at| gone.next_if_eq(&at)).is_none());
        self.request.0.split_steps().0.iter().try_for_each(|step| step.start(table, &meter))?;
        table.rows.append(&mut self.reduced);
        Ok(self.part)
    }
}
