//! The allocator: jemalloc, and a count of what is in use.
//!
//! ```text
//!   thread 0 ─► [+5,120]  ┐
//!   thread 1 ─► [-1,024]  ├─ sum = used_memory            each thread adds and subtracts in a cache line of its own
//!   thread 2 ─► [+  640]  ┘
//! ```
//!
//! A block counts with the size of its class, what it occupies and not what was asked for; the class follows from the size
//! by arithmetic (jemalloc's own), so that neither allocating nor freeing asks the allocator anything. Memory that one
//! thread allocates and another frees makes one counter grow and the other fall below zero; only the sum means something.
//!
//! Costs: a load, an addition and a store without any lock or atomic read-modify-write for the first 255 threads of the
//! process, an atomic addition for those after them. [`used`] adds up the counters.
//!
//! The binary makes it the allocator:
//! `#[global_allocator] static ALLOCATOR: runtime::alloc::Allocator = runtime::alloc::Allocator;`
//!
//! One background thread returns pages that have been free for a while.

mod defrag;

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use structures::packed::size_class;
use tikv_jemalloc_sys as je;

pub use self::defrag::DefragHeap;

/// Options that jemalloc reads when the process begins.
///
/// There is one arena, because memory that is freed in one arena serves no other: after a restart, or when the load moves to another
/// thread, the process would grow beside it. Each thread still has its cache, and locks a size class only to move many blocks at once.
///
/// Free pages are kept for some seconds in case they are needed again, and returned little by little in the
/// background, by one thread however many cores there are: a page that comes back from the system costs as much as several commands.
/// That holds for blocks of any size: by default those of 8 MB and more would go back at once, and each
/// big value that is made anew (BITOP, COPY, a long SORT) would pay for every page of it again.
///
/// A free extent of any size may be split. Neighbouring free blocks merge, and by default jemalloc takes new pages
/// rather than split an extent of more than 64 times the request. The process would then grow by all the reply blocks
/// that it frees within the decay time.
///
/// Large blocks keep their size classes, because the structures compute their capacity and their memory from those.
#[used]
// SAFETY: jemalloc looks for an option string under this name, with this type.
#[unsafe(export_name = "_rjem_malloc_conf")]
static OPTIONS: Option<&'static c_char> = Some({
    // On macOS jemalloc has no background thread, and asking for one aborts its initialization.
    const TEXT: &CStr = if cfg!(target_os = "linux") {
        c"narenas:1,dirty_decay_ms:5000,muzzy_decay_ms:0,oversize_threshold:0,lg_extent_max_active_fit:64,\
          disable_large_size_classes:false,background_thread:true,max_background_threads:1"
    } else {
        c"narenas:1,dirty_decay_ms:5000,muzzy_decay_ms:0,oversize_threshold:0,lg_extent_max_active_fit:64,\
          disable_large_size_classes:false"
    };
    // SAFETY: a C string has at least its zero byte.
    unsafe { &*TEXT.as_ptr() }
});

/// Starts jemalloc with its background thread, and configures the C library's allocator. Call it before there are other threads.
pub fn begin() {
    // SAFETY: the size is not zero. Like most of jemalloc's functions, this one first initializes it.
    unsafe { je::nallocx(1, 0) };
    // The C library's allocator is hardly used, but reserves 64 MB of addresses for each thread, which count against `ulimit -v`.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: it sets a number in that allocator; there is no other thread that could use it.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}

/// `disable-thp yes`: the kernel gives the process no transparent huge pages, whatever the system's setting.
///
/// jemalloc releases memory page by page, and a huge page stays allocated while any part of it is in use.
pub fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    if huge_pages(libc::PR_GET_THP_DISABLE, 0) == 0 {
        HAS_DISABLED_HUGE_PAGES.store(huge_pages(libc::PR_SET_THP_DISABLE, 1) == 0, Ordering::Relaxed);
    }
}

/// Undoes [`disable_huge_pages`], which would outlast `execve`. A setting that the process has inherited stays.
pub(crate) fn restore_huge_pages() {
    #[cfg(target_os = "linux")]
    if HAS_DISABLED_HUGE_PAGES.load(Ordering::Relaxed) {
        huge_pages(libc::PR_SET_THP_DISABLE, 0);
    }
}

#[cfg(target_os = "linux")]
static HAS_DISABLED_HUGE_PAGES: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);

#[cfg(target_os = "linux")]
fn huge_pages(option: libc::c_int, value: libc::c_ulong) -> libc::c_int {
    let unused: libc::c_ulong = 0;
    // SAFETY: takes no pointers. If a sandbox refuses the call, the system's setting applies.
    unsafe { libc::prctl(option, value, unused, unused, unused) }
}

/// jemalloc with a count.
#[derive(Clone, Copy, Debug, Default)]
pub struct Allocator;

/// Alignment that every block has.
const ALIGNMENT: usize = 8;
/// Below this, aligned blocks come from a small class of a rounded size, whatever the page size.
const LARGE: usize = 16 * 1024;

#[repr(align(128))]
struct Counter(AtomicI64);

const COUNTERS: usize = 256;
static USED: [Counter; COUNTERS] = [const { Counter(AtomicI64::new(0)) }; COUNTERS];
static THREADS: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The thread's counter; `COUNTERS` before its first allocation.
    static OWN: Cell<usize> = const { Cell::new(COUNTERS) };
    /// Flags that select an arena and bypass the thread cache while this thread moves an allocation; otherwise 0.
    static RELOCATING: Cell<c_int> = const { Cell::new(0) };
}

#[inline]
fn count(change: i64) {
    let own = OWN.try_with(Cell::get).unwrap_or(COUNTERS - 1);
    if own < COUNTERS - 1 {
        let counter = &USED[own].0;
        // Nobody else writes this counter.
        counter.store(counter.load(Ordering::Relaxed) + change, Ordering::Relaxed);
    } else {
        count_slowly(own, change);
    }
}

#[cold]
fn count_slowly(own: usize, change: i64) {
    let own = if own == COUNTERS {
        let new = THREADS.fetch_add(1, Ordering::Relaxed).min(COUNTERS - 1);
        let _ = OWN.try_with(|cell| cell.set(new));
        new
    } else {
        own
    };
    USED[own].0.fetch_add(change, Ordering::Relaxed);
}

/// What a block of this layout occupies.
#[inline]
pub fn usable_size(layout: Layout) -> usize {
    if layout.align() <= ALIGNMENT { size_class(layout.size()) } else { aligned_size(layout) }
}

fn aligned_size(layout: Layout) -> usize {
    let rounded = size_class((layout.size() + layout.align() - 1) & !(layout.align() - 1));
    if rounded < LARGE && layout.align() <= 4096 {
        return rounded;
    }
    // SAFETY: the size is not zero and the flags are an alignment.
    unsafe { je::nallocx(layout.size().max(1), flags(layout)) }
}

#[inline]
fn flags(layout: Layout) -> c_int {
    if layout.align() <= ALIGNMENT { 0 } else { je::MALLOCX_ALIGN(layout.align()) }
}

// SAFETY: memory comes from jemalloc with at least the size and the alignment of the layout, and goes back to it with the
// same; jemalloc does not unwind.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let flags = flags(layout) | RELOCATING.get();
        // SAFETY: the caller promises a size above zero.
        let block = unsafe { if flags == 0 { je::malloc(layout.size()) } else { je::mallocx(layout.size(), flags) } };
        if !block.is_null() {
            count(usable_size(layout) as i64);
        }
        block.cast()
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let flags = flags(layout);
        // SAFETY: the caller promises a size above zero.
        let block = unsafe {
            if flags == 0 { je::calloc(1, layout.size()) } else { je::mallocx(layout.size(), flags | je::MALLOCX_ZERO) }
        };
        if !block.is_null() {
            count(usable_size(layout) as i64);
        }
        block.cast()
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller promises that the block came from here with this layout.
        unsafe { je::sdallocx(block.cast(), layout.size(), flags(layout) | RELOCATING.get()) };
        count(-(usable_size(layout) as i64));
    }

    #[inline(never)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: the caller promises that the new size, rounded up to the alignment, does not overflow.
        let new_layout = unsafe { Layout::from_size_align_unchecked(new_size, layout.align()) };
        let (before, after) = (usable_size(layout), usable_size(new_layout));
        // A block always moves into or out of a small class. jemalloc's `realloc` has no fast path for that, and takes three
        // times as many instructions.
        if before != after && before.min(after) < LARGE {
            // SAFETY: the caller promises a new size above zero.
            let new = unsafe { self.alloc(new_layout) };
            if !new.is_null() {
                // SAFETY: these are two blocks, and each has at least this size.
                unsafe { new.copy_from_nonoverlapping(block, layout.size().min(new_size)) };
                // SAFETY: the caller promises that the block came from here with this layout.
                unsafe { self.dealloc(block, layout) };
            }
            return new;
        }
        let flags = flags(layout);
        // SAFETY: the caller promises that the block came from here with this layout, and a new size above zero.
        let new = unsafe {
            if flags == 0 { je::realloc(block.cast(), new_size) } else { je::rallocx(block.cast(), new_size, flags) }
        };
        if !new.is_null() {
            count(after as i64 - before as i64);
        }
        new.cast()
    }
}

/// Bytes in use.
pub fn used() -> u64 {
    let threads = (THREADS.load(Ordering::Relaxed) + 1).min(COUNTERS);
    let sum: i64 = USED[..threads].iter().chain(USED.last()).map(|c| c.0.load(Ordering::Relaxed)).sum();
    // The last counter is counted twice when the slice reaches it.
    let twice = if threads == COUNTERS { USED[COUNTERS - 1].0.load(Ordering::Relaxed) } else { 0 };
    (sum - twice).max(0) as u64
}

/// The most bytes in use at any time that this was called, now included. Whoever watches memory calls it every so often.
pub fn peak() -> u64 {
    let now = used();
    PEAK.fetch_max(now, Ordering::Relaxed).max(now)
}

/// jemalloc's own figures, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// In blocks that are in use.
    pub allocated: u64,
    /// In pages that hold such blocks.
    pub active: u64,
    /// In pages that the system has given and not got back, the allocator's own included.
    pub resident: u64,
    /// In mapped extents.
    pub mapped: u64,
    /// In address space kept without memory behind it.
    pub retained: u64,
    /// For the allocator's own tables.
    pub metadata: u64,
    /// In pages that are free but not returned yet.
    pub dirty: u64,
}

/// Asks jemalloc. It goes over all arenas for it: for INFO and MEMORY STATS, not for every command.
pub fn stats() -> Stats {
    let mut epoch: u64 = 1;
    // SAFETY: the name is known and its value is of this type, in both directions.
    unsafe {
        je::mallctl(
            c"epoch".as_ptr(),
            (&raw mut epoch).cast(),
            &mut size_of::<u64>(),
            (&raw mut epoch).cast(),
            size_of::<u64>(),
        )
    };
    let page = read::<usize>(c"arenas.page") as u64;
    Stats {
        allocated: read::<usize>(c"stats.allocated") as u64,
        active: read::<usize>(c"stats.active") as u64,
        resident: read::<usize>(c"stats.resident") as u64,
        mapped: read::<usize>(c"stats.mapped") as u64,
        retained: read::<usize>(c"stats.retained") as u64,
        metadata: read::<usize>(c"stats.metadata") as u64,
        dirty: read::<usize>(c"stats.arenas.4096.pdirty") as u64 * page,
    }
}

/// What was seen last, and when.
static SEEN: Mutex<Option<(Instant, Stats, u64)>> = Mutex::new(None);

/// How old a sample may be. The peers take theirs as often.
const SAMPLE_AGE: Duration = Duration::from_millis(100);

/// [`stats`] and [`resident_of_process`] of this moment or of one shortly before: for figures that somebody may ask for all the
/// time.
pub fn sample() -> (Stats, u64) {
    let mut seen = SEEN.lock();
    if let Some((at, stats, resident)) = &*seen
        && at.elapsed() < SAMPLE_AGE
    {
        return (*stats, *resident);
    }
    let (stats, resident) = (stats(), resident_of_process());
    *seen = Some((Instant::now(), stats, resident));
    (stats, resident)
}

/// The version of jemalloc, as INFO's `mem_allocator` names it after `jemalloc-`.
pub fn version() -> String {
    let text = read::<usize>(c"version") as *const c_char;
    if text.is_null() {
        return String::new();
    }
    // SAFETY: the value is a pointer to a C string that lives for ever.
    let text = unsafe { CStr::from_ptr(text) }.to_string_lossy();
    text.split('-').next().unwrap_or_default().to_owned()
}

/// The whole pages of some memory.
pub(crate) fn whole_pages<T>(memory: &[T]) -> Range<usize> {
    const { assert!(size_of::<T>() == 1) };
    let start = memory.as_ptr().align_offset(page()).min(memory.len());
    start..start + (memory.len() - start) / page() * page()
}

/// The size of a page.
pub(crate) fn page() -> usize {
    // SAFETY: takes no pointers.
    static PAGE: LazyLock<usize> = LazyLock::new(|| unsafe { libc::sysconf(libc::_SC_PAGESIZE) }.max(1) as usize);
    *PAGE
}

/// Faults in the pages of memory that is about to be filled with one call, which costs less than a fault for each.
#[cfg(target_os = "linux")]
pub fn populate(room: &mut [std::mem::MaybeUninit<u8>]) {
    let whole = whole_pages(room);
    let pages = &mut room[whole];
    if pages.len() >= 128 * 1024 && !is_resident(&pages[pages.len() - page()..]) {
        // SAFETY: the advice changes no byte. A system that does not know it has its faults as usual.
        unsafe { libc::madvise(pages.as_mut_ptr().cast(), pages.len(), libc::MADV_POPULATE_WRITE) };
    }
}

/// Other systems have no such call.
#[cfg(not(target_os = "linux"))]
pub fn populate(_: &mut [std::mem::MaybeUninit<u8>]) {}

/// Whether a page is known to be in memory. Populating pages that are would cost a tenth of filling them.
#[cfg(target_os = "linux")]
fn is_resident(one_page: &[std::mem::MaybeUninit<u8>]) -> bool {
    let mut state = 0;
    if !crate::seccomp::is_filtered() {
        // SAFETY: the memory is not accessed, and one byte is written for one page.
        unsafe { libc::mincore(one_page.as_ptr().cast_mut().cast(), page(), &raw mut state) };
    }
    state & 1 == 1
}

/// Returns all free pages to the system now (MEMORY PURGE, the end of FLUSHALL).
pub fn purge() {
    // SAFETY: the name stands for an action on all arenas, without a value.
    unsafe {
        je::mallctl(c"arena.4096.purge".as_ptr(), std::ptr::null_mut(), std::ptr::null_mut(), std::ptr::null_mut(), 0)
    };
}

/// Gives back what the calling thread holds back for its next allocations; for a thread that is about to be idle.
pub fn flush_thread_cache() {
    // SAFETY: the name stands for an action on the calling thread, without a value.
    unsafe {
        je::mallctl(
            c"thread.tcache.flush".as_ptr(),
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            0,
        )
    };
}

/// Makes the C library return large blocks to the system. zstd allocates from it, and glibc would otherwise keep 7 MB for each
/// thread that has trained a dictionary.
pub fn release_large_c_blocks() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: it only sets a parameter of glibc's allocator, under that allocator's lock.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 128 << 10);
    }
}

/// `jemalloc-bg-thread`.
pub fn set_background_thread(on: bool) {
    let mut value = on;
    // SAFETY: the name is known and its value is of this type.
    unsafe {
        je::mallctl(
            c"background_thread".as_ptr(),
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            (&raw mut value).cast(),
            size_of::<bool>(),
        )
    };
}

/// MEMORY MALLOC-STATS.
pub fn report() -> Vec<u8> {
    unsafe extern "C" fn append(to: *mut c_void, text: *const c_char) {
        // SAFETY: the pointer is the one given below, and nobody else uses it meanwhile.
        let to = unsafe { &mut *to.cast::<Vec<u8>>() };
        // SAFETY: the text is a C string.
        to.extend_from_slice(unsafe { CStr::from_ptr(text) }.to_bytes());
    }
    let mut out = Vec::with_capacity(64 * 1024);
    // SAFETY: the callback fits its argument.
    unsafe { je::malloc_stats_print(Some(append), (&raw mut out).cast(), std::ptr::null()) };
    out
}

/// Resident memory of the process, in bytes, as the system sees it.
#[cfg(not(target_os = "macos"))]
pub fn resident_of_process() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/statm")
        .ok()
        .and_then(|text| text.split_ascii_whitespace().nth(1)?.parse::<u64>().ok());
    pages.unwrap_or(0) * page() as u64
}

/// Resident memory of the process, in bytes, as the system sees it.
#[cfg(target_os = "macos")]
pub fn resident_of_process() -> u64 {
    // SAFETY: all bytes zero is a valid value of this plain structure.
    let mut info: libc::proc_taskinfo = unsafe { std::mem::zeroed() };
    let (process, len) = (std::process::id() as c_int, size_of::<libc::proc_taskinfo>() as c_int);
    // SAFETY: the structure is writable for the length given. After a failure it is still zero.
    unsafe { libc::proc_pidinfo(process, libc::PROC_PIDTASKINFO, 0, (&raw mut info).cast(), len) };
    info.pti_resident_size
}

fn read<T: Default>(name: &CStr) -> T {
    let mut value = T::default();
    let mut len = size_of::<T>();
    // SAFETY: the value is writable for the length given; a name that is unknown, or of another size, leaves it alone.
    unsafe { je::mallctl(name.as_ptr(), (&raw mut value).cast(), &raw mut len, std::ptr::null_mut(), 0) };
    value
}
