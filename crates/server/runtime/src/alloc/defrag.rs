//! jemalloc's part in active defragmentation.
//!
//! Small allocations lie in *slabs*: runs of pages with slots of one size class. A slab is released only when it is empty. Each
//! arena has a *bin* of slabs per class, and fills one slab at a time, the oldest with a free slot. So reallocating a block in
//! its own arena, past the thread cache, fills a hole and needs no new page.

use std::ffi::{CStr, CString, c_uint, c_void};
use std::sync::atomic::Ordering;

use structures::defrag::{Allocation, Heap};
use tikv_jemalloc_sys as je;

use super::{COUNTERS, OWN, RELOCATING, USED, read};

/// The result of `experimental.utilization.query`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Utilization {
    /// The address of the slab that the bin fills next.
    current_slab: usize,
    free_slots: usize,
    slots: usize,
    slab_size: usize,
    bin_free_slots: usize,
    bin_slots: usize,
}

impl Utilization {
    /// Whether the slab is at least an eighth empty, or emptier than its bin, and the other slabs have room for its blocks.
    /// An allocation with pages of its own has no free slots.
    fn is_worth_moving(&self, address: usize) -> bool {
        let is_sparse =
            self.free_slots * 8 >= self.slots || self.free_slots * self.bin_slots > self.bin_free_slots * self.slots;
        let is_filled_next = (self.current_slab..self.current_slab + self.slab_size).contains(&address);
        is_sparse && self.bin_free_slots >= self.slots && !is_filled_next
    }
}

/// A `mallctl` name, resolved once.
struct Query {
    mib: [usize; 4],
    len: usize,
}

impl Query {
    fn new(name: &CStr) -> Option<Query> {
        let mut query = Query { mib: [0; 4], len: 4 };
        // SAFETY: the array has the length given.
        let status = unsafe { je::mallctlnametomib(name.as_ptr(), query.mib.as_mut_ptr(), &raw mut query.len) };
        (status == 0).then_some(query)
    }

    /// # Safety
    /// jemalloc is the global allocator, and the query takes an address and yields a `T` of plain numbers.
    unsafe fn about<T: Default>(&self, allocation: &Allocation) -> Option<T> {
        let (mut result, mut len, mut address) = (T::default(), size_of::<T>(), allocation.address());
        let (output, input) = ((&raw mut result).cast::<c_void>(), (&raw mut address).cast::<c_void>());
        // SAFETY: both buffers have the lengths given. jemalloc can look up any page of a slab and the first page of a large
        // allocation, which starts on a page; an `Allocation` lies in one of these.
        let status =
            unsafe { je::mallctlbymib(self.mib.as_ptr(), self.len, output, &raw mut len, input, size_of::<usize>()) };
        (status == 0).then_some(result)
    }
}

/// The allocator as a [`Heap`].
pub struct DefragHeap {
    utilization: Query,
    arena: Query,
}

impl DefragHeap {
    /// `None` unless [`Allocator`](super::Allocator) is the global allocator and jemalloc has the needed queries.
    pub fn new() -> Option<DefragHeap> {
        let counted = || USED[OWN.get().min(COUNTERS - 1)].0.load(Ordering::Relaxed);
        let before = counted();
        let _probe = std::hint::black_box(Box::new(0u8));
        if counted() == before {
            return None;
        }
        Some(DefragHeap {
            utilization: Query::new(c"experimental.utilization.query")?,
            arena: Query::new(c"arenas.lookup")?,
        })
    }
}

impl Heap for DefragHeap {
    /// Counts slabs only: a large allocation fills its pages.
    fn fragmented_bytes(&self) -> u64 {
        // Reading the statistics also refreshes them.
        super::stats();
        let name = |text: String| CString::new(text).unwrap_or_default();
        let of_bin = |bin: c_uint| {
            let slabs = read::<usize>(&name(format!("stats.arenas.4096.bins.{bin}.curslabs")));
            let blocks = read::<usize>(&name(format!("stats.arenas.4096.bins.{bin}.curregs")));
            let slab_size = read::<usize>(&name(format!("arenas.bin.{bin}.slab_size")));
            let block_size = read::<usize>(&name(format!("arenas.bin.{bin}.size")));
            (slabs * slab_size).saturating_sub(blocks * block_size) as u64
        };
        (0..read::<c_uint>(c"arenas.nbins")).map(of_bin).sum()
    }

    fn relocate(&self, allocation: &Allocation, reallocate: &mut dyn FnMut()) -> bool {
        // SAFETY: `new` has seen that jemalloc is the global allocator, and the type is that of the query.
        let utilization = unsafe { self.utilization.about::<Utilization>(allocation) };
        if !utilization.is_some_and(|utilization| utilization.is_worth_moving(allocation.address().addr())) {
            return false;
        }
        // SAFETY: as above.
        let Some(arena) = (unsafe { self.arena.about::<c_uint>(allocation) }) else { return false };
        RELOCATING.set(je::MALLOCX_ARENA(arena as usize) | je::MALLOCX_TCACHE_NONE);
        reallocate();
        RELOCATING.set(0);
        true
    }

    fn purge(&self) {
        super::purge();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_moves_only_if_its_slab_can_be_emptied() {
        let sparse = Utilization {
            current_slab: 0x1000,
            free_slots: 32,
            slots: 64,
            slab_size: 0x1000,
            bin_free_slots: 3200,
            bin_slots: 6400,
        };
        assert!(sparse.is_worth_moving(0x2000));
        assert!(!sparse.is_worth_moving(0x1ff0), "it would stay in its slab");
        assert!(!Utilization { free_slots: 2, ..sparse }.is_worth_moving(0x2000), "nearly full");
        assert!(Utilization { free_slots: 2, bin_free_slots: 64, ..sparse }.is_worth_moving(0x2000), "below average");
        assert!(!Utilization { bin_free_slots: 63, ..sparse }.is_worth_moving(0x2000), "no room elsewhere");
        assert!(!Utilization { slots: 1, slab_size: 1 << 20, ..Utilization::default() }.is_worth_moving(1 << 30));
    }

    #[test]
    fn there_is_no_heap_under_another_allocator() {
        assert!(DefragHeap::new().is_none());
    }
}
