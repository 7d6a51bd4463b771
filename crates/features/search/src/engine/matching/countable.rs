//! Queries whose matches are counted without being listed: `*`, and ranges of one numeric field.

use super::View;
use crate::engine::datum::Datum;
use crate::engine::definition::FieldId;
use crate::engine::query::Node;
use crate::engine::ranges::Bounds;
use crate::index::{Budget, DocId, Stopped};

#[derive(Clone, Copy)]
pub struct Countable<'a> {
    view: View<'a>,
    /// `None` for all documents.
    range: Option<(FieldId, Bounds)>,
}

impl<'a> Countable<'a> {
    /// `None` for any other query, or if the entries of the index do not give the count.
    pub fn of(view: View<'a>, root: &Node) -> Option<Countable<'a>> {
        let mut field = None;
        let is_simple = root.all_required(&mut |node| match *node {
            Node::All => true,
            Node::Range(of, ..) => *field.get_or_insert(of) == of,
            _ => false,
        });
        let range = match field {
            _ if !is_simple || !view.has_all_slots() => return None,
            Some(field) if !view.contents.ranges(field)?.is_single_valued() => return None,
            _ => field.map(|field| (field, root.bounds(field))),
        };
        Some(Countable { view, range })
    }

    pub fn is_all(&self) -> bool {
        self.range.is_none()
    }

    /// Takes time in proportion to the documents with a deadline that has passed.
    pub fn count(&self, budget: &Budget<'_>) -> Result<usize, Stopped> {
        let contents = self.view.contents;
        let mut count = match self.range {
            Some((field, bounds)) => contents.ranges(field).map_or(0, |ranges| ranges.count(bounds)),
            None => contents.ids.count(),
        };
        for doc in self.view.overdue() {
            budget.spend(4)?;
            count -= usize::from(self.is_in_range(doc) && !self.matches(doc));
        }
        Ok(count)
    }

    pub fn matches(&self, doc: DocId) -> bool {
        self.view.shows(doc) && self.range.is_none_or(|it| self.view.is_alive(doc, it.0)) && self.is_in_range(doc)
    }

    /// Whatever has expired.
    fn is_in_range(&self, doc: DocId) -> bool {
        self.range.is_none_or(|(field, (low, high))| {
            matches!(self.view.contents.cell(doc, field).item(0), Datum::Number(it) if (low..=high).contains(it))
        })
    }
}
