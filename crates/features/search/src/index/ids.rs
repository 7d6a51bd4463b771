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
        let mut near = self.gaps.iter_from(|gap| gap.0 < id).copied().peekable();
        let (before, after) = (near.next_if(|gap| gap.0 == id), near.next_if(|gap| gap.1 == id + 1));
        let (start, end) = (before.map_or(id, |gap| gap.1), after.map_or(id + 1, |gap| gap.0));
        if end == self.end {
            self.end = start;
        } else {
            self.gaps.insert((end, start));
        }
        // Last, so that a single gap that grows keeps its allocation.
        for gap in [before, after].iter().flatten() {
            self.gaps.remove(gap);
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
