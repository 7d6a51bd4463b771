//! The rows and columns of a count-min or top-k sketch.

use structures::murmur::hash32;

/// `depth` rows of `width` cells, stored row by row. Neither is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grid {
    pub width: u32,
    pub depth: u32,
}

impl Grid {
    /// `None` unless both are positive and fit the 32-bit hash.
    pub fn new(width: u64, depth: u64) -> Option<Self> {
        let grid = Grid { width: width.try_into().ok()?, depth: depth.try_into().ok()? };
        (grid.cells() > 0).then_some(grid)
    }

    pub fn cells(self) -> usize {
        (self.width as usize).saturating_mul(self.depth as usize)
    }

    /// The index of an item's cell in each row.
    pub fn cells_of(self, item: &[u8]) -> impl Iterator<Item = usize> {
        (0..self.depth).map(move |row| row as usize * self.width as usize + (hash32(item, row) % self.width) as usize)
    }
}
