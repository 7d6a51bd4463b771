//! A version of an index as one query sees it: without what has expired, and without the keys that another node answers for.

use std::borrow::Cow;

use crate::index::{Budget, DocId};

use crate::engine::context::{Context, Failure};
use crate::engine::datum::Datum;
use crate::engine::definition::{FieldId, Kind};
use crate::engine::document::WHOLE_KEY;
use crate::engine::error;
use crate::engine::index::{Contents, Index, Lookup};

#[derive(Clone, Copy)]
pub struct View<'a> {
    pub contents: &'a Contents,
    context: &'a Context<'a>,
    /// Whether any deadline has passed. Usually none has, and no document needs a check.
    has_overdue: bool,
}

impl<'a> View<'a> {
    pub fn new(index: &'a Index, context: &'a Context<'a>) -> View<'a> {
        let has_overdue = index.0.deadlines.iter().next().is_some_and(|earliest| earliest.0 < context.now_ms);
        View { contents: &index.0, context, has_overdue }
    }

    pub fn shows_all(&self) -> bool {
        !self.has_overdue && self.has_all_slots()
    }

    /// Whether it hides only what has expired.
    pub fn has_all_slots(&self) -> bool {
        self.context.visible.is_none()
    }

    /// The documents that have expired, or have a field that has.
    pub fn overdue(&self) -> impl Iterator<Item = DocId> {
        self.contents.deadlines.iter().take_while(|earliest| earliest.0 < self.context.now_ms).map(|it| it.1)
    }

    #[inline]
    pub fn shows(&self, doc: DocId) -> bool {
        self.is_alive(doc, WHOLE_KEY)
            && self
                .context
                .visible
                .is_none_or(|visible| visible(self.contents.rank(doc).slot, &self.contents.entry(doc).key))
    }

    #[inline]
    pub fn is_alive(&self, doc: DocId, field: FieldId) -> bool {
        !self.has_overdue
            || !self.contents.deadlines_of(doc).iter().any(|&(of, at)| of == field && at < self.context.now_ms)
    }

    #[inline]
    pub fn cell(&self, doc: DocId, field: FieldId) -> Cow<'a, Datum> {
        if self.is_alive(doc, field) { self.contents.cell(doc, field) } else { Cow::Borrowed(&Datum::Null) }
    }

    pub fn has_field(&self, doc: DocId, field: FieldId) -> bool {
        match self.contents.lookup(field) {
            Lookup::Vectors(vectors) => vectors.contains(doc) && self.is_alive(doc, field),
            _ => !self.cell(doc, field).is_null(),
        }
    }
}

impl Index {
    /// `FT.TAGVALS`, in byte order.
    pub fn tag_values(&self, field: &[u8], context: &Context<'_>) -> Result<Vec<Vec<u8>>, Failure> {
        let (id, field) = self.definition().find(field).ok_or(error::NO_SUCH_FIELD)?;
        if !matches!(field.kind, Kind::Tag { .. }) {
            return Err(error::NOT_A_TAG_FIELD.into());
        }
        let Lookup::Tags(terms) = self.0.lookup(id) else { return Ok(Vec::new()) };
        let (view, budget, mut tags) = (View::new(self, context), Budget::new(context.should_stop), Vec::new());
        for (tag, term) in terms.starting_at(b"") {
            for posting in terms.term(term).postings.iter() {
                budget.spend(8)?;
                if view.shows(posting.doc) && view.is_alive(posting.doc, id) {
                    tags.push(tag.to_vec());
                    break;
                }
            }
        }
        Ok(tags)
    }
}
