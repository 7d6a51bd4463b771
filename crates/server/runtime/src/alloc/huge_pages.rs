//! Transparent huge pages for large data sets, where address translation costs about a tenth of a read.
//!
//! A background thread collapses the 2 MB ranges that are already resident (`MADV_COLLAPSE`, Linux 6.1), so the process hardly
//! grows. With `MADV_HUGEPAGE` the kernel would refill released pages, and a command could wait for compaction in a page fault.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Once;
use std::thread;
use std::time::{Duration, Instant};

use super::{page, used};

/// Below this many bytes in use, the gain is at most 3%.
const LARGE: u64 = 1 << 30;
const HUGE_PAGE: usize = 2 << 20;
/// The allocator never touches the padding of large allocations, so half of all ranges lack a few pages.
const MOST_ABSENT: usize = HUGE_PAGE / 16;
/// `libc` defines it only for glibc.
const MADV_COLLAPSE: libc::c_int = 25;

/// Starts the thread once the data set is large. Call it periodically.
pub fn use_huge_pages_if_large() {
    static STARTED: Once = Once::new();
    if cfg!(target_os = "linux") && used() >= LARGE {
        // Without the thread the server is only slower.
        STARTED.call_once(|| drop(thread::Builder::new().name("huge-pages".to_owned()).spawn(run)));
    }
}

fn run() {
    loop {
        let start = Instant::now();
        if used() >= LARGE && are_allowed() && collapse_heap().is_err() {
            return;
        }
        thread::sleep((start.elapsed() * 10).clamp(Duration::from_secs(10), Duration::from_secs(300)));
    }
}

/// `MADV_COLLAPSE` ignores the system's `never`. Systems with 64 KB pages have huge pages that take too long to copy.
fn are_allowed() -> bool {
    let setting = |name| fs::read_to_string(format!("/sys/kernel/mm/transparent_hugepage/{name}")).unwrap_or_default();
    !setting("enabled").contains("[never]") && setting("hpage_pmd_size").trim().parse() == Ok(HUGE_PAGE)
}

fn collapse_heap() -> io::Result<()> {
    let (maps, pagemap) = (fs::read("/proc/self/maps")?, File::open("/proc/self/pagemap")?);
    for address in resident_ranges(&String::from_utf8_lossy(&maps), &pagemap, page()) {
        let start = Instant::now();
        // SAFETY: the advice changes no byte, and fails for a range that is no longer mapped.
        unsafe { libc::madvise(std::ptr::without_provenance_mut(address), HUGE_PAGE, MADV_COLLAPSE) };
        // Other threads cannot access the range during the copy. A range that is huge already takes a microsecond.
        if start.elapsed() > Duration::from_micros(50) {
            thread::sleep(start.elapsed() * 9);
        }
    }
    Ok(())
}

/// The addresses of the aligned 2 MB ranges of anonymous memory in which nearly every page is present.
fn resident_ranges(maps: &str, pagemap: &File, page: usize) -> impl Iterator<Item = usize> {
    let mut entries = vec![0; HUGE_PAGE / page * 8];
    let is_absent = |entry: &&[u8]| (*entry).try_into().is_ok_and(|entry| u64::from_ne_bytes(entry) >> 63 == 0);
    let aligned = |mapping: Range<usize>| mapping.start.div_ceil(HUGE_PAGE)..mapping.end / HUGE_PAGE;
    maps.lines().filter_map(anonymous_mapping).flat_map(aligned).map(|index| index * HUGE_PAGE).filter(move |address| {
        pagemap.read_exact_at(&mut entries, (address / page * 8) as u64).is_ok()
            && entries.chunks(8).filter(is_absent).count() * page <= MOST_ABSENT
    })
}

fn anonymous_mapping(line: &str) -> Option<Range<usize>> {
    let [range, "rw-p", _, _, "0"] = Vec::from_iter(line.split_whitespace())[..] else { return None };
    let (start, end) = range.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_anonymous_ranges_that_lack_few_pages_are_collapsed() {
        let maps = "\
            00001000-00801000 rw-p 00000000 00:00 0 \n\
            00a00000-00c00000 rw-p 00000000 08:01 77 /data/dump.rdb\n\
            00c00000-00e00000 ---p 00000000 00:00 0 \n";
        let pagemap = tempfile::tempfile().unwrap();
        pagemap.write_all_at(&(1u64 << 63).to_ne_bytes().repeat(0xe00), 0).unwrap();
        pagemap.write_all_at(&[0; 32 * 8], 0x200 * 8).unwrap();
        pagemap.write_all_at(&[0; 33 * 8], 0x500 * 8).unwrap();
        assert_eq!(Vec::from_iter(resident_ranges(maps, &pagemap, 4096)), [0x20_0000, 0x60_0000]);
    }
}
