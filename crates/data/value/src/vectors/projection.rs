//! Fewer components: `REDUCE`.
//!
//! A vector is multiplied with a matrix that was made for the set. Each component of the result is the sum of all components of
//! the vector, half of them with the other sign, and which half differs from row to row: the rows of a Hadamard matrix. It is
//! Redis' matrix, and there is no chance in it, so everybody makes the same; files have it all the same, and another one is
//! taken as it is.

use std::sync::Arc;

use structures::defrag::Defrag;
use structures::vector;

/// No matrix has more cells.
const MOST_CELLS: usize = 1 << 26;

/// See the head of this file.
#[derive(Clone, Debug)]
pub struct Projection {
    input: usize,
    /// Row by row, one for each component of a result.
    cells: Arc<[f32]>,
}

impl Projection {
    /// The matrix from `input` to `output` components; `None` if it would be too large.
    pub fn new(input: usize, output: usize) -> Option<Self> {
        if input == 0 || output == 0 || input.checked_mul(output)? > MOST_CELLS {
            return None;
        }
        let part = 1.0 / (input as f32).sqrt();
        let row =
            |row: usize| (0..input).map(move |at| if (row & at).count_ones().is_multiple_of(2) { part } else { -part });
        Some(Self { input, cells: (0..output).flat_map(row).collect() })
    }

    /// A matrix as files have it; `None` if it has not the cells that it should have.
    pub fn from_bytes(input: usize, output: usize, raw: &[u8]) -> Option<Self> {
        let (cells, rest) = raw.as_chunks();
        let fits = input > 0 && input.checked_mul(output) == Some(cells.len()) && rest.is_empty();
        let cells: Arc<[f32]> = cells.iter().map(|cell| f32::from_le_bytes(*cell)).collect();
        (fits && cells.iter().all(|cell| cell.is_finite())).then_some(Self { input, cells })
    }

    /// How many components a vector has before.
    pub fn input(&self) -> usize {
        self.input
    }

    /// The matrix as files have it.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.cells.iter().flat_map(|cell| cell.to_le_bytes()).collect()
    }

    /// The vector with fewer components.
    pub fn reduce(&self, components: &[f32]) -> Vec<f32> {
        self.cells.chunks(self.input).map(|row| vector::dot(row, components)).collect()
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(&*self.cells)
    }
}

impl Projection {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.arc_slice(&mut self.cells);
    }
}
