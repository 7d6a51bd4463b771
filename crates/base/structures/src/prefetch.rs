//! Hints that bring memory into the processor's cache before it is used. Any address will do: a hint never faults.

use std::ops::Range;

/// The size of a cache line.
const LINE: usize = 64;

/// Requests the line of an address.
#[inline]
pub(crate) fn prefetch(address: *const u8) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    // SAFETY: a prefetch never faults.
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(address.cast());
    }
    #[cfg(all(target_arch = "aarch64", not(miri)))]
    // SAFETY: a prefetch never faults and touches no register.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, preserves_flags, readonly));
    }
    #[cfg(any(miri, not(any(target_arch = "x86_64", target_arch = "aarch64"))))]
    let _ = address;
}

/// Requests `lines` lines, from that of `start` on.
#[inline]
pub(crate) fn lines(start: *const u8, lines: usize) {
    (0..lines).for_each(|line| prefetch(start.wrapping_add(line * LINE)));
}

/// Requests all lines of `bytes`.
#[inline]
pub fn bytes(bytes: &[u8]) {
    let Range { start, end } = bytes.as_ptr_range();
    let mut line = start.map_addr(|address| address / LINE * LINE);
    while line < end {
        prefetch(line);
        line = line.wrapping_add(LINE);
    }
}

/// Requests the line in which `place` begins.
#[inline]
pub fn for_read<T>(place: &T) {
    span(place, 1);
}

/// Requests that line and the following ones, `count` in all.
#[inline]
pub fn span<T>(place: &T, count: usize) {
    lines(std::ptr::from_ref(place).cast(), count);
}

/// Requests the line of `place` for this core alone, so that writing to it waits for no other core.
#[inline]
pub fn for_write<T>(place: &T) {
    let address: *const T = place;
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    // SAFETY: a prefetch never faults and touches no register. 64-bit processors that lack this one ignore it.
    unsafe {
        std::arch::asm!("prefetchw [{}]", in(reg) address, options(nostack, preserves_flags, readonly));
    }
    #[cfg(not(all(target_arch = "x86_64", not(miri))))]
    prefetch(address.cast());
}
