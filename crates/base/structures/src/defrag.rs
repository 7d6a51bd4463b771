//! Active defragmentation: moves allocations out of sparsely used pages, in steps of bounded size.
//!
//! A structure presents its allocations to a [`Defrag`], which asks the [`Heap`] about each one. A large structure presents them
//! as a sequence of *parts*, such as the buckets of a table or the nodes of a list. A step stops when its budget is spent, and
//! the next one skips to the [`Cursor`]: the number of a part and a position in it.
//!
//! Invariants:
//! 1. A move changes addresses only. Contents, order, capacities, snapshot bits and undo logs stay as they are.
//! 2. An allocation that is shared with a clone (a snapshot, an undo log, a reply) is not moved.
//! 3. Any cursor is valid for any structure. If the structure changes between steps, allocations may be skipped or visited twice.
//! 4. Each step advances, whatever its budget.

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::collections::{BTreeMap, VecDeque};
use std::ptr::NonNull;
use std::sync::Arc;

/// A B-tree map is rebuilt as a whole, so only up to this length.
const SMALL_MAP: usize = 64;

/// An address inside a live allocation of the global allocator: in its first 64 bytes, unless the allocation is below 8 KB.
pub struct Allocation(*const u8);

impl Allocation {
    /// The address.
    pub fn address(&self) -> *const u8 {
        self.0
    }
}

/// The global allocator, as far as defragmentation needs it.
pub trait Heap {
    /// Bytes that are free inside partly used pages: the most that defragmentation can release.
    fn fragmented_bytes(&self) -> u64;

    /// Calls `reallocate` if moving the allocation helps to empty a page, and returns whether it did. During the call, new
    /// allocations of this thread go to well used pages.
    fn relocate(&self, allocation: &Allocation, reallocate: &mut dyn FnMut()) -> bool;

    /// Returns the free pages to the system now.
    fn purge(&self) {}
}

/// Where a step continues. The default is the beginning.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Cursor {
    part: usize,
    position: u64,
}

/// One step through a structure.
pub struct Defrag<'a> {
    heap: &'a dyn Heap,
    from: Cursor,
    next: Option<Cursor>,
    /// Parts presented so far.
    parts: usize,
    budget: u64,
    /// Allocations that were moved.
    pub hits: u64,
    /// Allocations that were examined and left in place.
    pub misses: u64,
}

impl<'a> Defrag<'a> {
    /// A step that examines about `budget` allocations.
    pub fn new(heap: &'a dyn Heap, from: Cursor, budget: u64) -> Self {
        Defrag { heap, from, next: None, parts: 0, budget, hits: 0, misses: 0 }
    }

    /// Where the next step continues; `None` if this one reached the end.
    pub fn cursor(&self) -> Option<Cursor> {
        self.next
    }

    /// Counts the work of a step through a nested structure, which has its own cursor.
    pub fn absorb(&mut self, nested: &Defrag<'_>) {
        self.hits += nested.hits;
        self.misses += nested.misses;
        self.budget = self.budget.saturating_sub(nested.hits + nested.misses);
    }

    /// Presents a part. `visit` handles one unit at a position (0 at first) and returns the next position, or `None` at the end.
    /// Parts do not nest.
    pub(crate) fn part(&mut self, mut visit: impl FnMut(&mut Self, u64) -> Option<u64>) {
        let part = self.parts;
        self.parts += 1;
        if self.next.is_some() || part < self.from.part {
            return;
        }
        let mut position = Some(if part == self.from.part { self.from.position } else { 0 });
        while let Some(at) = position {
            position = visit(self, at);
            self.budget = self.budget.saturating_sub(1);
            if self.budget == 0 {
                let end = Cursor { part: part + 1, position: 0 };
                self.next = Some(position.map_or(end, |position| Cursor { part, position }));
                return;
            }
        }
    }

    /// Presents a part of `len` units, by index.
    pub fn each(&mut self, len: usize, mut visit: impl FnMut(&mut Self, usize)) {
        self.part(|defrag, at| {
            let index = usize::try_from(at).ok().filter(|index| *index < len)?;
            visit(defrag, index);
            (index + 1 < len).then_some(at + 1)
        });
    }

    /// Presents `len` structures of at most `PARTS` parts each. Only those that this step reaches are visited.
    pub fn many<const PARTS: usize>(&mut self, len: usize, mut visit: impl FnMut(&mut Self, usize)) {
        let first = self.parts;
        for index in self.from.part.saturating_sub(first) / PARTS..len {
            if self.next.is_some() {
                break;
            }
            self.parts = first + index * PARTS;
            visit(self, index);
            debug_assert!(self.parts <= first + (index + 1) * PARTS);
        }
        self.parts = first + len * PARTS;
    }

    /// Presents a part of one unit.
    pub fn once(&mut self, mut visit: impl FnMut(&mut Self)) {
        self.part(|defrag, _| {
            visit(defrag);
            None
        });
    }

    /// Calls `reallocate` if the allocation is worth moving.
    ///
    /// # Safety
    /// `address` is as [`Allocation`] describes.
    pub(crate) unsafe fn relocate<T: ?Sized>(&mut self, address: *const T, mut reallocate: impl FnMut()) {
        let moved = self.heap.relocate(&Allocation(address.cast()), &mut reallocate);
        self.hits += u64::from(moved);
        self.misses += u64::from(!moved);
        self.budget = self.budget.saturating_sub(1);
    }

    /// Moves an allocation bit by bit.
    ///
    /// # Safety
    /// `raw` was allocated with `layout`, and no other pointer to it is used afterwards.
    pub(crate) unsafe fn raw<T>(&mut self, raw: &mut NonNull<T>, layout: Layout) {
        let address = raw.as_ptr();
        let reallocate = || {
            // SAFETY: the layout is that of an existing allocation, so its size is not zero.
            let Some(new) = NonNull::new(unsafe { alloc(layout) }) else { handle_alloc_error(layout) };
            let old = std::mem::replace(raw, new.cast()).cast::<u8>();
            // SAFETY: two different allocations of this size.
            unsafe { new.copy_from_nonoverlapping(old, layout.size()) };
            // SAFETY: the caller's promise.
            unsafe { dealloc(old.as_ptr(), layout) };
        };
        // SAFETY: the start of an allocation.
        unsafe { self.relocate(address, reallocate) }
    }

    /// Moves a box.
    pub fn boxed<T>(&mut self, boxed: &mut Box<T>) {
        const { assert!(size_of::<T>() > 0) };
        let address = &raw const **boxed;
        // SAFETY: `Box::new` does not unwind.
        let reallocate = || unsafe { replace_with(boxed, |old| Box::new(*old)) };
        // SAFETY: the start of an allocation.
        unsafe { self.relocate(address, reallocate) }
    }

    /// Moves a vector's buffer.
    pub fn vec<T>(&mut self, items: &mut Vec<T>) {
        if items.capacity() * size_of::<T>() > 0 {
            let address = items.as_ptr();
            let reallocate = || {
                let mut old = std::mem::replace(items, Vec::with_capacity(items.capacity()));
                items.append(&mut old);
            };
            // SAFETY: the start of an allocation.
            unsafe { self.relocate(address, reallocate) }
        }
    }

    /// Moves a boxed slice.
    pub(crate) fn slice<T>(&mut self, items: &mut Box<[T]>) {
        let mut vector = std::mem::take(items).into_vec();
        self.vec(&mut vector);
        *items = vector.into();
    }

    /// Moves a deque's buffer, unless it is so large that making it contiguous would take long.
    pub(crate) fn deque<T>(&mut self, items: &mut VecDeque<T>) {
        if items.capacity() * size_of::<T>() <= 16 * 1024 {
            let mut vector = Vec::from(std::mem::take(items));
            self.vec(&mut vector);
            *items = vector.into();
        }
    }

    /// Moves a value that is not shared, and returns it, so that the caller can move what it owns.
    pub fn arc<'v, T>(&mut self, arc: &'v mut Arc<T>) -> Option<&'v mut T> {
        const { assert!(size_of::<T>() > 0 && align_of::<T>() <= 16) };
        let address = &raw const *Arc::get_mut(arc)?;
        // SAFETY: neither `try_unwrap` nor `Arc::new` unwinds.
        let reallocate = || unsafe { replace_with(arc, |old| Arc::try_unwrap(old).map_or_else(|old| old, Arc::new)) };
        // SAFETY: the value follows the two reference counts.
        unsafe { self.relocate(address, reallocate) };
        Arc::get_mut(arc)
    }

    /// The same for a slice.
    pub fn arc_slice<'v, T: Clone>(&mut self, arc: &'v mut Arc<[T]>) -> Option<&'v mut [T]> {
        const { assert!(size_of::<T>() > 0 && align_of::<T>() <= 16) };
        // An empty slice may be static.
        let address = &raw const *Arc::get_mut(arc)?.first()?;
        // SAFETY: the first element follows the two reference counts.
        unsafe { self.relocate(address, || *arc = Arc::from(&arc[..])) };
        Arc::get_mut(arc)
    }

    /// Rebuilds a small map, with clones of its keys, if its first node is worth moving.
    pub fn small_map<K: Ord + Clone, V>(&mut self, map: &mut BTreeMap<K, V>) {
        const { assert!(size_of::<K>() > 0 && size_of::<(K, V)>() <= 512) };
        if let Some(address) = map.keys().next().filter(|_| map.len() <= SMALL_MAP).map(std::ptr::from_ref) {
            let rebuild = || *map = std::mem::take(map).into_iter().map(|(key, value)| (key.clone(), value)).collect();
            // SAFETY: a key lies in a node, which holds at most eleven pairs.
            unsafe { self.relocate(address, rebuild) }
        }
    }
}

/// # Safety
/// `change` does not unwind.
unsafe fn replace_with<T>(place: &mut T, change: impl FnOnce(T) -> T) {
    // SAFETY: the place is overwritten below without a drop, and nothing reads it in between.
    let old = unsafe { std::ptr::read(place) };
    // SAFETY: a mutable reference is valid for writes.
    unsafe { std::ptr::write(place, change(old)) }
}

/// A heap for tests, on which every allocation is worth moving.
pub struct MoveAll;

impl Heap for MoveAll {
    fn fragmented_bytes(&self) -> u64 {
        0
    }

    fn relocate(&self, _: &Allocation, reallocate: &mut dyn FnMut()) -> bool {
        reallocate();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_of_any_budget_visit_each_unit_once() {
        for budget in 0..12 {
            let (mut visited, mut cursor, mut steps) = (Vec::new(), Some(Cursor::default()), 0);
            while let Some(from) = cursor {
                let (mut defrag, before) = (Defrag::new(&MoveAll, from, budget), visited.len());
                defrag.each(5, |_, index| visited.push(index));
                defrag.each(0, |_, _| unreachable!());
                defrag.once(|_| visited.push(10));
                defrag.each(2, |_, index| visited.push(20 + index));
                assert!(visited.len() - before <= budget.max(1) as usize);
                (cursor, steps) = (defrag.cursor(), steps + 1);
                assert!(steps <= 10);
            }
            assert_eq!(visited, [0, 1, 2, 3, 4, 10, 20, 21]);
        }
    }

    #[test]
    fn a_pass_through_many_structures_takes_linear_time() {
        let (mut units, mut visits, mut cursor) = (Vec::new(), 0, Some(Cursor::default()));
        while let Some(from) = cursor {
            let mut defrag = Defrag::new(&MoveAll, from, 5);
            defrag.many::<2>(1000, |defrag, index| {
                visits += 1;
                defrag.each(index % 3, |_, _| units.push(index));
            });
            defrag.once(|_| units.push(1000));
            cursor = defrag.cursor();
        }
        let expected = (0..1000).flat_map(|index| vec![index; index % 3]).chain([1000]);
        assert_eq!(units, expected.collect::<Vec<_>>());
        assert!(visits < 1500, "{visits}");
    }

    #[test]
    fn shared_and_empty_allocations_stay() {
        let mut defrag = Defrag::new(&MoveAll, Cursor::default(), 100);
        let (mut value, mut slice) = (Arc::new(7), Arc::<[u8]>::from([1, 2]));
        let clones = (value.clone(), slice.clone());
        assert!(defrag.arc(&mut value).is_none() && defrag.arc_slice(&mut slice).is_none());
        defrag.arc_slice(&mut Arc::<[u8]>::default());
        defrag.vec(&mut Vec::<u8>::new());
        assert_eq!(defrag.hits, 0);
        drop(clones);
        assert_eq!(defrag.arc(&mut value), Some(&mut 7));
        assert_eq!(defrag.arc_slice(&mut slice), Some(&mut [1, 2][..]));
        assert_eq!(defrag.hits, 2);
    }
}
