//! At most one value for each document, in memory that is proportional to the number of values.
//!
//! ```text
//!   documents   0 ............ 509 | 510 ......... 1019 | 1020 ........ 1529 |
//!   dense       [ a b c . e f g h ]                       [ p . r s t . v w ]    pages, read in O(1)
//!   sparse                           (600, x) (911, y)                           one tree, read in O(log n)
//! ```
//!
//! Invariants:
//! 1. A value is in the tree only if its document has no page.
//! 2. A page is at least a sixth full, or has a neighbour that is a third full.
//!
//! A page is created when it would be a third full, so a document that comes and goes does not move values back and forth. After
//! a page that is half full, the next one is created for its first value, so a field of every document bypasses the tree.

use crate::index::{DocId, Keyed, Pages, Sorted};

/// The default of `T` stands for no value.
#[derive(Clone)]
pub struct Column<T> {
    dense: Pages<T>,
    sparse: Sorted<Entry<T>>,
    vacant: T,
}

type Entry<T> = Keyed<DocId, T>;

impl<T: Clone + Default> Default for Column<T> {
    fn default() -> Self {
        Column { dense: Pages::default(), sparse: Sorted::default(), vacant: T::default() }
    }
}

impl<T: Clone + Default + PartialEq> Column<T> {
    const ROWS: usize = Pages::<T>::SINGLES_PER_PAGE;

    #[inline]
    pub fn get(&self, doc: DocId) -> &T {
        match self.dense.get(doc) {
            Some(value) => value,
            None if self.sparse.is_empty() => &self.vacant,
            None => self.get_sparse(doc),
        }
    }

    pub fn set(&mut self, doc: DocId, value: T) {
        let old = self.get(doc);
        if *old == value {
            return;
        }
        let (is_new, page) = (*old == self.vacant, doc as usize / Self::ROWS);
        if value == self.vacant {
            self.take(doc);
        } else if self.dense.used(page) > 0 {
            *if is_new { self.dense.insert(doc) } else { self.dense.get_mut(doc) } = value;
        } else {
            let entry = Keyed(doc, value);
            if !is_new {
                self.sparse.remove(&entry);
            }
            self.sparse.insert(entry);
            if self.dense.used(page.wrapping_sub(1)) >= Self::ROWS / 2 || self.count_sparse(page) >= Self::ROWS / 3 {
                self.make_dense(page);
            }
        }
    }

    /// Removes the value of a document.
    pub fn take(&mut self, doc: DocId) -> T {
        let (old, page) = (self.get(doc), doc as usize / Self::ROWS);
        if *old == self.vacant {
            return T::default();
        }
        let used = self.dense.used(page);
        if used == 0 {
            let entry = Keyed(doc, old.clone());
            self.sparse.remove(&entry);
            return entry.1;
        }
        let old = self.dense.remove(doc);
        if used <= Self::ROWS / 3 {
            for page in page.saturating_sub(1)..=page + 1 {
                if self.is_wasteful(page) {
                    self.make_sparse(page);
                }
            }
        }
        old
    }

    /// Prefetches what [`Column::take`] needs of a page.
    #[inline]
    pub fn prefetch(&self, doc: DocId) {
        self.dense.prefetch(doc);
    }

    /// Excludes what the values point to.
    pub fn memory(&self) -> usize {
        self.dense.memory() + self.sparse.memory()
    }

    fn get_sparse(&self, doc: DocId) -> &T {
        let next = self.sparse.leaf_from(|entry| entry.0 < doc).first();
        next.filter(|entry| entry.0 == doc).map_or(&self.vacant, |entry| &entry.1)
    }

    /// The entries of the tree that would be in this page, leaf by leaf.
    fn sparse_entries(&self, page: usize) -> impl Iterator<Item = &[Entry<T>]> {
        let is_before = |entry: &Entry<T>, page: usize| (entry.0 as usize) < page * Self::ROWS;
        let leaves = self.sparse.leaves_from(move |entry| is_before(entry, page));
        let parts = leaves.map(move |leaf| &leaf[..leaf.partition_point(|entry| is_before(entry, page + 1))]);
        parts.take_while(|part| !part.is_empty())
    }

    fn count_sparse(&self, page: usize) -> usize {
        self.sparse_entries(page).map(<[_]>::len).sum()
    }

    /// Whether a page exists that violates invariant 2.
    fn is_wasteful(&self, page: usize) -> bool {
        let beside = || self.dense.used(page.wrapping_sub(1)).max(self.dense.used(page + 1));
        (1..Self::ROWS / 6).contains(&self.dense.used(page)) && beside() < Self::ROWS / 3
    }

    fn make_dense(&mut self, page: usize) {
        for entry in Vec::from_iter(self.sparse_entries(page).flatten().cloned()) {
            self.sparse.remove(&entry);
            *self.dense.insert(entry.0) = entry.1;
        }
    }

    fn make_sparse(&mut self, page: usize) {
        for doc in (page * Self::ROWS..(page + 1) * Self::ROWS).map_while(|doc| DocId::try_from(doc).ok()) {
            if self.dense.get(doc).is_some_and(|value| *value != self.vacant) {
                self.sparse.insert(Keyed(doc, self.dense.remove(doc)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// Large enough for 17 rows per page, so that few documents span several tables.
    type Wide = [u64; 30];

    const ROWS: usize = Column::<Wide>::ROWS;
    const DOCS: DocId = 1500;

    fn check(column: &Column<Wide>, model: &BTreeMap<DocId, u64>) {
        for doc in 0..DOCS {
            assert_eq!(*column.get(doc), [model.get(&doc).copied().unwrap_or(0); 30], "{doc}");
        }
        for page in 0..(DOCS as usize).div_ceil(ROWS) {
            let values = model.range((page * ROWS) as DocId..((page + 1) * ROWS) as DocId).count();
            let (dense, sparse) = (column.dense.used(page), column.count_sparse(page));
            assert!([(values, 0), (0, values)].contains(&(dense, sparse)), "{page}");
            assert!(sparse < ROWS / 3 && !column.is_wasteful(page), "{page}");
        }
        assert!(column.memory() <= model.len() * 12 * size_of::<Wide>());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// Half of the runs remove values.
        #[test]
        fn every_version_equals_its_model(runs in prop::collection::vec((any::<bool>(), 0..DOCS, 1..700u32, 1..12usize), 1..24)) {
            let (mut column, mut model, mut versions) = (Column::<Wide>::default(), BTreeMap::new(), Vec::new());
            for ((adds, start, len, step), value) in runs.into_iter().zip(1..) {
                for doc in (start..start + len).step_by(step).map(|doc| doc % DOCS) {
                    column.set(doc, [if adds { value } else { 0 }; 30]);
                    if adds { model.insert(doc, value) } else { model.remove(&doc) };
                }
                versions.push((column.clone(), model.clone()));
            }
            for (doc, value) in model {
                prop_assert_eq!(column.take(doc), [value; 30]);
            }
            prop_assert_eq!(column.memory(), 0);
            versions.iter().for_each(|(column, model)| check(column, model));
        }
    }

    #[test]
    fn a_field_of_every_document_needs_no_tree() {
        let mut column = Column::<Wide>::default();
        for doc in 0..DOCS {
            column.set(doc, [1; 30]);
            assert!(column.sparse.is_empty() || (doc as usize) < ROWS / 3);
        }
        for doc in 0..DOCS - 2 * ROWS as DocId {
            column.take(doc);
            assert!(column.sparse.is_empty());
        }
    }
}
