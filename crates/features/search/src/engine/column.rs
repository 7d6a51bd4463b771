//! One value per document. Numbers take eight bytes; the pages for other values exist only where there are any.

use std::borrow::Cow;
use std::num::NonZeroU64;

use crate::index::{DocId, Pages};

use crate::engine::datum::Datum;

#[derive(Clone, Default)]
pub struct Column {
    /// The inverted bits, which are zero only for a NaN.
    numbers: Pages<Option<NonZeroU64>>,
    others: Pages<Datum>,
}

impl Column {
    #[inline]
    pub fn get(&self, doc: DocId) -> Cow<'_, Datum> {
        match self.numbers.get(doc) {
            Some(Some(bits)) => Cow::Owned(Datum::Number(f64::from_bits(!bits.get()))),
            _ => Cow::Borrowed(self.others.get(doc).unwrap_or(&Datum::Null)),
        }
    }

    pub fn set(&mut self, doc: DocId, value: Datum) {
        let (number, other) = match value {
            Datum::Number(number) => (NonZeroU64::new(!number.to_bits()), Datum::Null),
            other => (None, other),
        };
        if self.numbers.get(doc).copied().flatten() != number {
            *self.numbers.get_mut(doc) = number;
        }
        if *self.others.get(doc).unwrap_or(&Datum::Null) != other {
            *self.others.get_mut(doc) = other;
        }
    }

    /// Leaves null.
    pub fn take(&mut self, doc: DocId) -> Datum {
        match self.get(doc) {
            Cow::Borrowed(Datum::Null) => Datum::Null,
            Cow::Borrowed(_) => std::mem::take(self.others.get_mut(doc)),
            Cow::Owned(number) => {
                *self.numbers.get_mut(doc) = None;
                number
            }
        }
    }

    pub fn prefetch(&self, doc: DocId) {
        self.numbers.prefetch(doc);
        self.others.prefetch(doc);
    }

    pub fn truncate(&mut self, end: DocId) {
        self.numbers.truncate(end);
        self.others.truncate(end);
    }

    /// Excludes what the values point to.
    pub fn memory(&self) -> usize {
        self.numbers.memory() + self.others.memory()
    }
}
