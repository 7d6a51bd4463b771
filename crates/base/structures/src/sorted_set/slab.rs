//! Vectors whose memory follows from their length, and a vector in chunks, which grows without a long pause.

use std::ops::{Index, IndexMut};

use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::packed::size_class;

const CHUNK: usize = 1024;

/// The allocation of a [fitted](fit) vector.
#[inline]
pub(super) fn bytes_of<T>(len: usize) -> usize {
    if len == 0 { 0 } else { size_class(len * size_of::<T>()) }
}

/// Gives a vector the size class of `len` elements, which is at least its length.
pub(super) fn fit<T>(items: &mut Vec<T>, len: usize) {
    let capacity = bytes_of::<T>(len) / size_of::<T>();
    items.reserve_exact(capacity - items.len());
    items.shrink_to(capacity);
}

/// Elements numbered from 0 without gaps.
#[derive(Clone)]
pub(super) struct Slab<T>(Vec<Vec<T>>);

impl<T> Slab<T> {
    pub(super) fn of(first: T) -> Self {
        Slab(vec![vec![first]])
    }

    #[inline]
    pub(super) fn len(&self) -> u32 {
        self.0.last().map_or(0, |last| (self.0.len() - 1) * CHUNK + last.len()) as u32
    }

    /// Returns the element's number.
    pub(super) fn push(&mut self, item: T) -> u32 {
        let id = self.len();
        let (chunk, at) = (id as usize / CHUNK, id as usize % CHUNK);
        if at == 0 {
            fit(&mut self.0, chunk + 1);
            self.0.push(Vec::new());
        }
        fit(&mut self.0[chunk], at + 1);
        self.0[chunk].push(item);
        id
    }

    /// Removes an element. The last one takes its number.
    pub(super) fn swap_remove(&mut self, id: u32) -> T {
        let last = self.len() - 1;
        let (chunk, at) = (last as usize / CHUNK, last as usize % CHUNK);
        let item = self.0[chunk].remove(at);
        fit(&mut self.0[chunk], at);
        if at == 0 {
            self.0.pop();
            fit(&mut self.0, chunk);
        }
        if id == last { item } else { std::mem::replace(&mut self[id], item) }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flatten()
    }

    /// Presents the chunks as one part, and the elements as another.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>, mut f: impl FnMut(&mut T, &mut Defrag<'_>)) {
        defrag.each(self.0.len() + 1, |defrag, chunk| match self.0.get_mut(chunk) {
            Some(chunk) => defrag.vec(chunk),
            None => defrag.vec(&mut self.0),
        });
        defrag.each(self.len() as usize, |defrag, id| f(&mut self[id as u32], defrag));
    }
}

/// Without what the elements own.
impl<T> Footprint for Slab<T> {
    #[inline]
    fn footprint(&self) -> usize {
        let (full, last) = (self.0.len().saturating_sub(1), self.0.last().map_or(0, Vec::len));
        bytes_of::<Vec<T>>(self.0.len()) + full * bytes_of::<T>(CHUNK) + bytes_of::<T>(last)
    }
}

impl<T> Drop for Slab<T> {
    fn drop(&mut self) {
        for chunk in &mut self.0 {
            while chunk.len() > 4 {
                chunk.truncate(chunk.len() - 4);
                crate::pace::pause();
            }
        }
    }
}

impl<T> Index<u32> for Slab<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, id: u32) -> &T {
        &self.0[id as usize / CHUNK][id as usize % CHUNK]
    }
}

impl<T> IndexMut<u32> for Slab<T> {
    #[inline(always)]
    fn index_mut(&mut self, id: u32) -> &mut T {
        &mut self.0[id as usize / CHUNK][id as usize % CHUNK]
    }
}
