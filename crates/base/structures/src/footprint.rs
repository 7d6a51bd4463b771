//! How much memory a structure owns, known at any time in O(1).
//!
//! A container keeps the sum of its items' footprints: it subtracts an item's before the item changes or leaves, and adds it
//! afterwards. An item that is lent as `&mut` stays out of the sum, as the *open* item, until the container is next changed.
//!
//! A footprint depends only on the structure's own state, so the sums cannot drift. Memory that is shared with a clone counts in
//! full. Undo logs and copies kept for snapshots do not count.

/// A structure that knows its memory.
pub trait Footprint {
    /// The bytes that it owns on the heap, with the allocator's rounding. O(1).
    fn footprint(&self) -> usize;
}

impl Footprint for () {
    #[inline]
    fn footprint(&self) -> usize {
        0
    }
}

/// The allocation of an `Arc` whose content has this size.
#[inline]
pub const fn arc_size(content: usize) -> usize {
    crate::packed::size_class(2 * size_of::<usize>() + content)
}
