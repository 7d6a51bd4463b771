//! Set operations on lists of scored documents, which are sorted by document number.

use crate::index::DocId;

#[derive(Clone, Copy)]
pub struct Hit {
    pub doc: DocId,
    pub score: f32,
}

/// Visits each of `hits` with its score in `others`, and keeps it if `keep` says so.
#[inline]
pub fn join(hits: &mut Vec<Hit>, others: &[Hit], mut keep: impl FnMut(&mut Hit, Option<f32>) -> bool) {
    let mut others = others;
    hits.retain_mut(|hit| {
        others = &others[others.iter().take_while(|other| other.doc < hit.doc).count()..];
        keep(hit, others.first().filter(|other| other.doc == hit.doc).map(|other| other.score))
    });
}

/// Merges any number of lists in O(n log n), with memory in proportion to the result.
pub struct Union {
    hits: Vec<Hit>,
    merged: usize,
    combine: fn(f32, f32) -> f32,
}

impl Union {
    pub fn new(combine: fn(f32, f32) -> f32) -> Union {
        Union { hits: Vec::new(), merged: 0, combine }
    }

    pub fn add(&mut self, hits: Vec<Hit>) {
        if self.hits.is_empty() {
            (self.merged, self.hits) = (hits.len(), hits);
            return;
        }
        self.hits.extend(hits);
        if self.hits.len() > 2 * self.merged {
            self.merge();
        }
    }

    pub fn finish(mut self) -> Vec<Hit> {
        if self.hits.len() > self.merged {
            self.merge();
        }
        self.hits
    }

    fn merge(&mut self) {
        // The stable sort finds the sorted runs, and only merges them.
        self.hits.sort_by_key(|hit| hit.doc);
        self.hits.dedup_by(|next, kept| {
            if next.doc == kept.doc {
                kept.score = (self.combine)(kept.score, next.score);
            }
            next.doc == kept.doc
        });
        self.merged = self.hits.len();
    }
}
