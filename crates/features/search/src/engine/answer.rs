//! The result of a query, and its replies in RESP2 and RESP3. A cursor is an answer that is written in batches.

use std::borrow::Cow;

use resp::Reply;

use crate::engine::datum::{Datum, Row, row_bytes};
use crate::engine::pipeline::Table;
use crate::engine::request::{Column, Header, Origin, Request};

pub const EXPANSION_WARNING: &str = "Max prefix expansions limit was reached";
const TIMEOUT_WARNING: &str = "Timeout limit was reached";

pub struct Answer {
    request: Request,
    rows: std::vec::IntoIter<Row>,
    total: usize,
    warning: Option<&'static str>,
    bytes: usize,
}

impl Request {
    /// No rows, and a warning in RESP3.
    pub fn timed_out(&self) -> Answer {
        Answer::new(self.clone(), Table::default(), Some(TIMEOUT_WARNING))
    }
}

impl Answer {
    pub(crate) fn new(request: Request, table: Table, warning: Option<&'static str>) -> Answer {
        let bytes =
            table.rows.capacity() * size_of::<Row>() + table.rows.iter().map(|row| row_bytes(row)).sum::<usize>();
        Answer { request, rows: table.rows.into_iter(), total: table.total, warning, bytes }
    }

    pub fn is_exhausted(&self) -> bool {
        self.rows.len() == 0
    }

    pub fn memory(&self) -> usize {
        self.bytes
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
        for row in self.rows.by_ref().take(count) {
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
    let document =
        cells.filter(|(it, _)| it.origin == Origin::WholeDocument).flat_map(|(_, all)| all.items().chunks_exact(2));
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
