//! The result of a query, merged from the parts of all shards, and its replies in RESP2 and RESP3. A cursor is an answer that is written in batches, and that
//! may get its rows in batches too.

use std::borrow::Cow;
use std::collections::VecDeque;

use resp::Reply;

use crate::engine::context::{Context, Failure, Meter};
use crate::engine::datum::{Datum, Row, row_bytes};
use crate::engine::error;
use crate::engine::matches::Remaining;
use crate::engine::part::Part;
use crate::engine::pipeline::{Arrange, SortKey, Step, Table};
use crate::engine::request::{Column, Header, Origin, Request};

const EXPANSION_WARNING: &str = "Max prefix expansions limit was reached";
const TIMEOUT_WARNING: &str = "Timeout limit was reached";

pub struct Answer {
    request: Request,
    rows: VecDeque<Row>,
    /// The matches of a cursor that have no rows yet.
    remaining: Remaining,
    total: usize,
    warning: Option<&'static str>,
    bytes: usize,
}

impl Request {
    /// No rows, and a warning in RESP3.
    pub fn timed_out(&self) -> Answer {
        Answer::new(self.clone(), Table::default(), Some(TIMEOUT_WARNING))
    }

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

impl Answer {
    fn new(request: Request, table: Table, warning: Option<&'static str>) -> Answer {
        let bytes = table.rows.iter().map(|row| row_bytes(row)).sum();
        Answer { request, rows: table.rows.into(), remaining: Remaining::default(), total: table.total, warning, bytes }
    }

    /// The answer of a cursor that has yet to build its rows.
    pub fn paged(request: Request, remaining: Remaining) -> Answer {
        Answer { total: remaining.total.unwrap_or(0), remaining, ..Answer::new(request, Table::default(), None) }
    }

    /// The arguments of [`Request::resume`], if rows are missing for a read of `count`.
    pub fn missing(&self, count: usize) -> Option<(Request, Remaining, usize)> {
        (self.rows.len() < count && !self.remaining.is_empty())
            .then(|| (self.request.clone(), self.remaining.clone(), count - self.rows.len()))
    }

    /// Takes the result of [`Request::resume`].
    pub fn append(&mut self, Part { table, hit_expansion_limit }: Part, remaining: Remaining) {
        self.total += if remaining.total.is_some() { 0 } else { table.total };
        self.bytes += table.rows.iter().map(|row| row_bytes(row)).sum::<usize>();
        self.rows.extend(table.rows);
        (self.warning, self.remaining) = (hit_expansion_limit.then_some(EXPANSION_WARNING), remaining);
    }

    pub fn is_exhausted(&self) -> bool {
        self.rows.is_empty() && self.remaining.is_empty()
    }

    pub fn memory(&self) -> usize {
        self.bytes + self.rows.capacity() * size_of::<Row>() + self.remaining.memory()
    }

    /// Writes the next rows as one reply, and drops them.
    pub fn write(&mut self, most_rows: usize, reply: &mut Reply) {
        let (plan, count, is_resp3) = (&*self.request.0, most_rows.min(self.rows.len()), reply.is_resp3());
        let entries = plan.shape.headers.len() + usize::from(plan.shape.has_fields);
        if is_resp3 {
            reply.map(5);
            reply.status("attributes");
            reply.empty_array();
            reply.status("total_results");
            reply.length(self.total);
            ["format", "STRING", "results"].iter().for_each(|word| reply.status(word));
            reply.array(count);
        } else {
            reply.array(1 + count * entries);
            reply.length(self.total);
        }
        for row in self.rows.drain(..count) {
            self.bytes -= row_bytes(&row);
            if reply.overflows() {
                return;
            }
            if is_resp3 {
                reply.map(entries + 1);
            }
            plan.shape.headers.iter().for_each(|&(header, column)| write_header(header, &row[column], reply));
            if plan.shape.has_fields {
                write_fields(plan.outputs(), &row, reply);
            }
            if is_resp3 {
                reply.status("values");
                reply.empty_array();
            }
        }
        if is_resp3 {
            reply.status("warning");
            reply.array(self.warning.iter().len());
            self.warning.iter().for_each(|warning| reply.status(warning));
        }
    }
}

fn write_header(header: Header, value: &Datum, reply: &mut Reply) {
    if reply.is_resp3() {
        reply.status(match header {
            Header::Id => "id",
            Header::Score => "score",
            Header::Payload => "payload",
            Header::SortKey => "sortkey",
        });
    }
    match (header, value) {
        (Header::Score, Datum::Number(score)) => reply.double(*score),
        (Header::SortKey, Datum::Number(number)) => reply.bulk_concat(b"#", resp::double::format(*number).as_bytes()),
        (Header::SortKey, Datum::Text(text)) => reply.bulk_concat(b"$", text),
        _ => write_value(value, reply),
    }
}

/// A field that the document lacks is left out, while a computed null is written.
fn write_fields(columns: &[Column], row: &[Datum], reply: &mut Reply) {
    let cells = columns.iter().zip(row);
    let named = cells.clone().filter(|(it, value)| it.is_shown && (!value.is_null() || it.origin == Origin::Computed));
    let document = cells
        .filter(|(it, _)| it.origin == Origin::WholeDocument)
        .flat_map(|(_, all)| all.items().as_chunks::<2>().0.iter());
    let others = document.filter(|pair| !named.clone().any(|(it, _)| pair[0].to_text().as_deref() == Some(&it.name)));
    if reply.is_resp3() {
        reply.status("extra_attributes");
    }
    reply.map(named.clone().count() + others.clone().count());
    for (column, value) in named.clone() {
        reply.bulk(&column.name);
        write_value(value, reply);
    }
    others.flatten().for_each(|item| write_value(item, reply));
}

fn write_value(value: &Datum, reply: &mut Reply) {
    match (value, value.array().map(Cow::from).or_else(|| value.to_text())) {
        (Datum::List(items), _) => {
            reply.array(items.len());
            items.iter().for_each(|item| write_value(item, reply));
        }
        (_, Some(text)) => reply.bulk(&text),
        (_, None) => reply.null(),
    }
}
