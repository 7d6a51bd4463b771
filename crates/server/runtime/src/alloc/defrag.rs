//! jemalloc's part in active defragmentation.
//!
//! Small allocations lie in *slabs*: runs of pages with slots of one size class. A slab is released only when it is empty. Each
//! arena has a *bin* of slabs per class, and fills one slab at a time, the oldest with a free slot. So reallocating a block in
//! its own arena, past the thread cache, fills a hole and needs no new page.

use std::ffi::{CStr, CString, c_int, c_uint, c_void};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use structures::defrag::{Allocation, Heap};
use tikv_jemalloc_sys as je;

use super::{COUNTERS, OWN, RELOCATING, USED, read};

/// Reading the statistics of the bins takes as long as many moves, so they are reused for this long.
const BINS_LIFETIME: Duration = Duration::from_millis(10);

/// The result of `experimental.utilization.batch_query` for one address. An allocation with pages of its own has one slot.
#[repr(C)]
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Slab {
    free_slots: usize,
    slots: usize,
    size: usize,
}

impl Slab {
    /// Whether it is at least an eighth empty, or emptier than its bin, and the other slabs have room for its blocks.
    fn is_worth_emptying(&self, bin: Bin) -> bool {
        let is_sparse = self.free_slots * 8 >= self.slots || self.free_slots * bin.slots > bin.free_slots * self.slots;
        is_sparse && bin.free_slots >= self.slots
    }
}

/// All slabs of a size class.
#[derive(Clone, Copy)]
struct Bin {
    block_size: usize,
    free_slots: usize,
    slots: usize,
}

fn read_bins() -> Vec<Bin> {
    // Reading the statistics also refreshes them.
    super::stats();
    let number = |name: String| read::<usize>(&CString::new(name).unwrap_or_default());
    let read_bin = |bin: c_uint| {
        let block_size = number(format!("arenas.bin.{bin}.size"));
        let bytes =
            number(format!("stats.arenas.4096.bins.{bin}.curslabs")) * number(format!("arenas.bin.{bin}.slab_size"));
        let slots = bytes / block_size.max(1);
        let free_slots = slots.saturating_sub(number(format!("stats.arenas.4096.bins.{bin}.curregs")));
        Bin { block_size, free_slots, slots }
    };
    (0..read::<c_uint>(c"arenas.nbins")).map(read_bin).collect()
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
    /// The query takes an address and yields a `T` of plain numbers. The address lies in a live block of jemalloc: in a slab,
    /// or in the first page of a large allocation.
    unsafe fn about<T: Default>(&self, mut address: *const u8) -> Option<T> {
        let (mut result, mut len) = (T::default(), size_of::<T>());
        let (output, input) = ((&raw mut result).cast::<c_void>(), (&raw mut address).cast::<c_void>());
        // SAFETY: both buffers have the lengths given, and jemalloc can look up such an address.
        let status =
            unsafe { je::mallctlbymib(self.mib.as_ptr(), self.len, output, &raw mut len, input, size_of::<usize>()) };
        (status == 0).then_some(result)
    }
}

/// The allocator as a [`Heap`].
pub struct DefragHeap {
    utilization: Query,
    arena: Query,
    /// With the time at which they were read.
    bins: Mutex<Option<(Instant, Vec<Bin>)>>,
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
            utilization: Query::new(c"experimental.utilization.batch_query")?,
            arena: Query::new(c"arenas.lookup")?,
            bins: Mutex::new(None),
        })
    }

    fn bin_of(&self, slab: Slab) -> Option<Bin> {
        let mut known = self.bins.lock();
        known.take_if(|(read_at, _)| read_at.elapsed() >= BINS_LIFETIME);
        let (_, bins) = known.get_or_insert_with(|| (Instant::now(), read_bins()));
        bins.iter().copied().find(|bin| bin.block_size * slab.slots == slab.size)
    }

    /// Whether the bin fills the allocation's own slab next. jemalloc does not say which that is, so this allocates a block
    /// and looks. A neighbouring slab that is equally full passes too, which only skips a move.
    fn would_stay(&self, allocation: &Allocation, block_size: usize, flags: c_int) -> bool {
        // SAFETY: a size class is above zero.
        let probe = unsafe { je::mallocx(block_size, flags) };
        if probe.is_null() {
            return true;
        }
        let [own, next] = [allocation.address(), probe.cast_const().cast()];
        // SAFETY: both are live blocks in slabs, and the type is that of the query.
        let [slab, next_slab] = [own, next].map(|address| unsafe { self.utilization.about::<Slab>(address) });
        // SAFETY: it was allocated above, with this size and these flags.
        unsafe { je::sdallocx(probe, block_size, flags) };
        slab.is_none_or(|slab| Some(slab) == next_slab && own.addr().abs_diff(next.addr()) < slab.size)
    }
}

impl Heap for DefragHeap {
    /// Counts slabs only: a large allocation fills its pages.
    fn fragmented_bytes(&self) -> u64 {
        read_bins().iter().map(|bin| (bin.free_slots * bin.block_size) as u64).sum()
    }

    fn relocate(&self, allocation: &Allocation, reallocate: &mut dyn FnMut()) -> bool {
        // SAFETY: `new` has seen that jemalloc is the global allocator, the type is that of the query, and an `Allocation` lies
        // in a slab or in the first page of a large allocation.
        let slab = unsafe { self.utilization.about::<Slab>(allocation.address()) };
        let Some(slab) = slab.filter(|slab| slab.free_slots > 0) else { return false };
        let Some(bin) = self.bin_of(slab).filter(|bin| slab.is_worth_emptying(*bin)) else { return false };
        // SAFETY: as above.
        let Some(arena) = (unsafe { self.arena.about::<c_uint>(allocation.address()) }) else { return false };
        let flags = je::MALLOCX_ARENA(arena as usize) | je::MALLOCX_TCACHE_NONE;
        if self.would_stay(allocation, bin.block_size, flags) {
            return false;
        }
        RELOCATING.set(flags);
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
        let sparse = Slab { free_slots: 32, slots: 64, size: 0x1000 };
        let bin = Bin { block_size: 64, free_slots: 3200, slots: 6400 };
        assert!(sparse.is_worth_emptying(bin));
        assert!(!Slab { free_slots: 2, ..sparse }.is_worth_emptying(bin), "nearly full");
        assert!(Slab { free_slots: 2, ..sparse }.is_worth_emptying(Bin { free_slots: 64, ..bin }), "below average");
        assert!(!sparse.is_worth_emptying(Bin { free_slots: 63, ..bin }), "no room elsewhere");
    }

    #[test]
    fn there_is_no_heap_under_another_allocator() {
        assert!(DefragHeap::new().is_none());
    }
}
