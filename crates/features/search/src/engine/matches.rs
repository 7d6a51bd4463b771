//! One shard's share of a query: the rows of its matches, first from a version of the index and then from the documents.
//!
//! ```text
//!   run ─► a batch of rows that need documents ─ load, fill ─► advance ─► the next batch … ─► finish
//! ```
//!
//! Only one batch is in memory besides what the steps keep, and no more are built once a `LIMIT` is full.

use std::sync::Arc;

use resp::Error;

use crate::engine::context::{Context, Failure, Meter};
use crate::engine::datum::{Datum, Row, row_bytes};
use crate::engine::error;
use crate::engine::index::Index;
use crate::engine::matching::{self, Countable, Found, Hit, Scorer, View};
use crate::engine::output::{Output, has_filter};
use crate::engine::part::Part;
use crate::engine::pipeline::{Step, Table};
use crate::engine::request::{Origin, Plan, Request};
use crate::engine::selection::Order;
use crate::engine::source::Source;
use crate::index::{Budget, DocId, Stopped};

/// The most rows and cells of a batch.
const BATCH_ROWS: usize = 1000;
const BATCH_CELLS: usize = 1 << 16;

/// Highlighting so much text counts as the work of one row.
const HIGHLIGHTED_BYTES_PER_ROW: usize = 256;

pub struct Matches {
    request: Request,
    index: Index,
    /// With the distances of `hits`.
    found: Found,
    hits: std::vec::IntoIter<Hit>,
    /// The documents after `hits`.
    later: Remaining,
    /// Whether the rows are for one read of a cursor.
    is_page: bool,
    /// The size of the next batch, and of the next share of `later`. They double, because a `FILTER` may drop most rows.
    batch_rows: usize,
    later_docs: usize,
    /// The rows from the first on that needs its document.
    batch: Vec<Row>,
    wanted: Vec<Wanted>,
    output: Output,
    bytes_left: usize,
    /// Of the batch. An error once its documents have exceeded the memory limit, or one could not be read.
    loaded_bytes: Result<usize, Error>,
    work: usize,
}

/// Documents whose rows have not been built. Each is matched when its turn comes, on the version of that time.
#[derive(Clone, Default)]
pub struct Remaining {
    /// `None` stands for the document numbers themselves.
    docs: Option<Arc<[DocId]>>,
    positions: std::ops::Range<usize>,
    /// A later arrival is another document with the same number.
    last_arrival: u64,
    /// The number of matches at the start, unless a `FILTER` decides it.
    pub(crate) total: Option<usize>,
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

/// The matches in their order: some are known, and the others follow.
struct Selected {
    found: Found,
    hits: Vec<Hit>,
    later: Remaining,
    /// Without rows.
    table: Table,
}

impl Plan {
    fn find(&self, view: View<'_>, among: Option<Vec<DocId>>, budget: &Budget<'_>) -> Result<Found, Stopped> {
        matching::find(view, &self.query, self.scorer, self.settings.max_expansions, among, budget)
    }

    /// Whether a document matches and scores alike whichever others are considered.
    fn is_divisible(&self) -> bool {
        self.query.knn().is_none() && self.scorer != Scorer::Bm25Normalized
    }

    fn select(&self, view: View<'_>, is_whole: bool, budget: &Budget<'_>) -> Result<Selected, Stopped> {
        let (order, root) = (Order::of(self, is_whole), &self.query.root);
        let mut later = Remaining { last_arrival: view.contents.arrivals, ..Remaining::default() };
        let (mut found, total) = match Countable::of(view, root).filter(|_| self.is_divisible()) {
            Some(query) if query.is_all() && order.is_by_number(view) => {
                later.positions = 0..view.contents.ids.end() as usize;
                (Found::default(), query.count(budget)?)
            }
            Some(query) => {
                let total = query.count(budget)?;
                let shortlist = order.shortlist(view, root, total, |doc| query.matches(doc), budget)?;
                (self.find(view, shortlist, budget)?, total)
            }
            None => {
                let mut found = self.find(view, None, budget)?;
                let (hits, total) = (&found.hits, found.hits.len());
                let position = |doc: DocId| hits.binary_search_by_key(&doc, |hit| hit.doc).ok();
                if let Some(docs) = order.shortlist(view, root, total, |doc| position(doc).is_some(), budget)? {
                    found.hits = docs.into_iter().filter_map(position).map(|at| hits[at]).collect();
                }
                (found, total)
            }
        };
        let (hits, skipped) = order.select(view, &mut found, budget)?;
        Ok(Selected { found, hits, later, table: Table { total, skipped, ..Table::default() } })
    }

    fn local_steps(&self, is_page: bool) -> &[Step] {
        if is_page { &self.shape.steps } else { self.split_steps().0 }
    }
}

impl Request {
    /// `is_whole` promises that the result will be the only part, so that the rows before the offset can be left out.
    pub fn run(&self, index: &Index, context: &Context<'_>, is_whole: bool) -> Result<Matches, Failure> {
        let selected = self.0.select(View::new(index, context), is_whole, &Budget::new(context.should_stop))?;
        let Selected { found, hits, later, table } = selected;
        let output = Output::new(self.0.split_steps().0, self.0.counts_all, table);
        Matches { found, hits: hits.into_iter(), ..Matches::new(self, index, later, output) }.started(context)
    }

    /// Whether a cursor can build its rows read by read: the index knows their order, and no step needs them all.
    pub fn is_pageable(&self) -> bool {
        let (plan, steps) = (&*self.0, &self.0.shape.steps);
        let mut others = steps.iter().filter(|step| !matches!(step, Step::Apply(..))).peekable();
        others.next_if(|step| matches!(step, Step::Arrange(_)) && !Order::of(plan, true).keeps_ties);
        plan.is_divisible() && others.all(Step::is_row_wise) && !(plan.counts_all && has_filter(steps))
    }

    /// The matches of a pageable request.
    pub fn open(&self, index: &Index, context: &Context<'_>) -> Result<Remaining, Failure> {
        let selected = self.0.select(View::new(index, context), true, &Budget::new(context.should_stop))?;
        let Selected { hits, mut later, table, .. } = selected;
        if !hits.is_empty() {
            (later.positions, later.docs) = (0..hits.len(), Some(hits.iter().map(|hit| hit.doc).collect()));
        }
        Ok(Remaining { total: (!has_filter(&self.0.shape.steps)).then_some(table.total), ..later })
    }

    /// At least the next `count` rows of a cursor, from any later version. A document that no longer matches is left out.
    pub fn resume(
        &self,
        index: &Index,
        context: &Context<'_>,
        remaining: &Remaining,
        count: usize,
    ) -> Result<Matches, Failure> {
        Matches { is_page: true, ..Matches::new(self, index, remaining.clone(), Output::page(count)) }.started(context)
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

impl Loaded {
    pub fn memory(&self) -> usize {
        self.0.iter().flatten().map(|cell| size_of_val(cell) + cell.1.heap_bytes()).sum()
    }
}

impl Remaining {
    pub(crate) fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    pub(crate) fn memory(&self) -> usize {
        self.docs.as_ref().map_or(0, |docs| size_of_val(&**docs))
    }

    /// Those of the next `count` that still exist.
    fn take(&mut self, count: usize, view: View<'_>) -> Vec<DocId> {
        let docs =
            self.positions.by_ref().take(count).map(|at| self.docs.as_ref().map_or(at as DocId, |docs| docs[at]));
        docs.filter(|doc| (1..=self.last_arrival).contains(&view.contents.rank(*doc).arrival)).collect()
    }
}

impl Matches {
    fn new(request: &Request, index: &Index, later: Remaining, output: Output) -> Matches {
        let rows = output.enough.clamp(1, BATCH_ROWS);
        Matches {
            request: request.clone(),
            index: index.clone(),
            found: Found::default(),
            hits: Default::default(),
            later,
            is_page: false,
            batch_rows: rows,
            later_docs: rows,
            batch: Vec::new(),
            wanted: Vec::new(),
            output,
            bytes_left: request.0.settings.max_bytes,
            loaded_bytes: Ok(0),
            work: 0,
        }
    }

    fn started(mut self, context: &Context<'_>) -> Result<Matches, Failure> {
        self.advance(context).map(|()| self)
    }

    /// The rows so far and those that may follow: a measure of the work that is left to do with them.
    pub fn work(&self) -> usize {
        let plan = &*self.request.0;
        let to_highlight =
            if plan.shape.excerpt.is_wanted() { plan.settings.max_bytes.saturating_sub(self.bytes_left) } else { 0 };
        self.work
            + to_highlight / HIGHLIGHTED_BYTES_PER_ROW
            + if self.output.is_full() { 0 } else { self.hits.len() + self.later.positions.len() }
    }

    /// The number of documents to load for this batch. It is 0 at the end.
    pub fn wanted(&self) -> usize {
        self.wanted.len()
    }

    pub fn key(&self, at: usize) -> &Arc<[u8]> {
        &self.wanted[at].key
    }

    /// The document's stamp in the version that the query ran on.
    pub fn stamp(&self, at: usize) -> u64 {
        self.wanted[at].stamp
    }

    /// A row that gets no document is dropped.
    pub fn fill(&mut self, at: usize, loaded: Option<Loaded>) {
        let (Some(Loaded(values)), &Ok(loaded_bytes)) = (loaded, &self.loaded_bytes) else { return };
        self.wanted[at].is_filled = true;
        let row = &mut self.batch[self.wanted[at].row];
        self.loaded_bytes = values.and_then(|values| {
            for (column, value) in values {
                if is_pending(&row[column]) {
                    row[column] = value;
                }
            }
            Some(loaded_bytes + row_bytes(row)).filter(|bytes| *bytes <= self.bytes_left).ok_or(error::TOO_LARGE)
        });
    }

    /// Passes the batch through the steps, and goes on until another batch needs documents.
    pub fn advance(&mut self, context: &Context<'_>) -> Result<(), Failure> {
        std::mem::replace(&mut self.loaded_bytes, Ok(0))?;
        let (plan, index, meter) =
            (self.request.0.clone(), self.index.clone(), Meter::new(context.should_stop, self.bytes_left));
        let (view, steps, inputs) = (View::new(&index, context), plan.local_steps(self.is_page), plan.inputs());
        let mut gone = self.wanted.drain(..).filter(|it| !it.is_filled).map(|it| it.row).peekable();
        for (at, mut row) in self.batch.drain(..).enumerate() {
            match gone.next_if_eq(&at) {
                Some(_) => self.output.omit(),
                None => self.output.push(steps, &mut row, &meter)?,
            }
        }
        drop(gone);
        let (mut row, room) = (Row::new(), self.batch_rows.min(BATCH_CELLS / inputs.len().max(1)));
        while self.batch.len() < room
            && let Some(hit) = self.next_hit(view, &meter.budget)?
        {
            meter.budget.spend(1 + inputs.len())?;
            self.work += 1;
            row.clear();
            row.reserve_exact(inputs.len());
            row.extend(inputs.iter().map(|it| indexed_value(&it.origin, hit, view, &self.found)));
            if row.iter().any(is_pending) {
                let entry = view.contents.entry(hit.doc);
                self.wanted.push(Wanted {
                    row: self.batch.len(),
                    key: entry.key.clone(),
                    stamp: entry.stamp,
                    is_filled: false,
                });
            }
            if self.wanted.is_empty() {
                self.output.push(steps, &mut row, &meter)?;
            } else {
                self.batch.push(std::mem::take(&mut row));
            }
        }
        (self.bytes_left, self.batch_rows) = (meter.bytes_left(), (2 * self.batch_rows).min(BATCH_ROWS));
        Ok(())
    }

    fn next_hit(&mut self, view: View<'_>, budget: &Budget<'_>) -> Result<Option<Hit>, Stopped> {
        while self.hits.len() == 0 && !self.later.is_empty() && !self.output.is_full() {
            budget.spend(self.later_docs)?;
            let docs = self.later.take(self.later_docs, view);
            let found = self.request.0.find(view, Some(docs.clone()), budget)?;
            let hit = |doc: &DocId| found.hits.binary_search_by_key(doc, |hit| hit.doc).ok().map(|at| found.hits[at]);
            self.hits =
                if docs.is_sorted() { found.hits.clone() } else { docs.iter().filter_map(hit).collect() }.into_iter();
            self.found =
                Found { hit_expansion_limit: found.hit_expansion_limit || self.found.hit_expansion_limit, ..found };
            self.later_docs = (2 * self.later_docs).min(BATCH_ROWS);
        }
        // A cursor cannot return to documents that it has taken from `later`.
        Ok(if self.output.is_full() && !self.is_page { None } else { self.hits.next() })
    }

    /// The rows, once no document is wanted.
    pub fn finish(self, context: &Context<'_>) -> Result<Part, Failure> {
        let meter = Meter::new(context.should_stop, self.bytes_left);
        let (plan, hit_expansion_limit) = (&*self.request.0, self.found.hit_expansion_limit);
        let mut table = self.output.finish(plan.local_steps(self.is_page), &meter)?;
        if plan.shape.excerpt.is_wanted() && !table.rows.is_empty() {
            plan.highlight(&mut table.rows, View::new(&self.index, context), self.found, &meter)?;
        }
        Ok(Part { table, hit_expansion_limit })
    }

    /// Where a cursor goes on after these rows.
    pub fn remaining(&self) -> Remaining {
        self.later.clone()
    }
}
