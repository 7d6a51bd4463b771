//! Allocates small numbers, lowest first, so that the arrays that they index stay dense.

use crate::index::Sorted;

#[derive(Clone, Default)]
pub struct Ids {
    end: u32,
    /// The unused numbers below `end`, as maximal runs `(end, start)`.
    gaps: Sorted<(u32, u32)>,
    count: usize,
}

impl Ids {
    pub fn allocate(&mut self) -> u32 {
        self.count += 1;
        let Some(&(end, start)) = self.gaps.iter().next() else {
            self.end += 1;
            return self.end - 1;
        };
        if start + 1 < end {
            self.gaps.insert((end, start + 1));
        }
        self.gaps.remove(&(end, start));
        start
    }

    pub fn release(&mut self, id: u32) {
        self.count -= 1;
        let (mut start, mut end) = (id, id + 1);
        while let Some(&gap) = self.gaps.leaf_from(|gap| gap.0 < start).first().filter(|gap| gap.1 <= end) {
            (start, end) = (start.min(gap.1), end.max(gap.0));
            self.gaps.remove(&gap);
        }
        if end == self.end {
            self.end = start;
        } else {
            self.gaps.insert((end, start));
        }
    }

    /// One more than the highest number in use.
    pub fn end(&self) -> u32 {
        self.end
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn memory(&self) -> usize {
        self.gaps.memory()
    }
}
