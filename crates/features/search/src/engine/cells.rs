//! The values of one field, by document. Numbers have their own column, in which they take eight bytes.

use std::borrow::Cow;
use std::num::NonZeroU64;

use crate::index::{Column, DocId};

use crate::engine::datum::Datum;

#[derive(Clone, Default)]
pub struct Cells {
    /// The inverted bits, which are zero only for a NaN.
    numbers: Column<Option<NonZeroU64>>,
    others: Column<Datum>,
}

impl Cells {
    #[inline]
    pub fn get(&self, doc: DocId) -> Cow<'_, Datum> {
        self.numbers.get(doc).map_or_else(|| Cow::Borrowed(self.others.get(doc)), |bits| Cow::Owned(number(bits)))
    }

    pub fn set(&mut self, doc: DocId, value: Datum) {
        let (number, other) = match value {
            Datum::Number(number) => (NonZeroU64::new(!number.to_bits()), Datum::Null),
            other => (None, other),
        };
        self.numbers.set(doc, number);
        self.others.set(doc, other);
    }

    /// Leaves null.
    pub fn take(&mut self, doc: DocId) -> Datum {
        self.numbers.take(doc).map_or_else(|| self.others.take(doc), number)
    }

    pub fn prefetch(&self, doc: DocId) {
        self.numbers.prefetch(doc);
        self.others.prefetch(doc);
    }

    /// Excludes what the values point to.
    pub fn memory(&self) -> usize {
        self.numbers.memory() + self.others.memory()
    }
}

#[inline]
fn number(inverted_bits: NonZeroU64) -> Datum {
    Datum::Number(f64::from_bits(!inverted_bits.get()))
}
