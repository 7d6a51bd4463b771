//! The time.
//!
//! Two clocks for two uses. [`monotonic_ns`] measures durations and never steps. [`unix_us`] is the wall clock as it is; the
//! engine makes of it a `now` that never goes back between units (`engine::Engine::now`).
//!
//! The CPU's time stamp counter is not read directly: some machines reset it on suspend, and a restored checkpoint meets another one.

use std::sync::LazyLock;

/// The monotonic clock that goes on while the machine is suspended. Leases depend on that, because other machines keep running.
#[cfg(all(target_os = "linux", not(miri)))]
const MONOTONIC: libc::clockid_t = libc::CLOCK_BOOTTIME;
#[cfg(not(all(target_os = "linux", not(miri))))]
const MONOTONIC: libc::clockid_t = libc::CLOCK_MONOTONIC;

/// Microseconds since the Unix epoch.
pub fn unix_us() -> i64 {
    (read_ns(libc::CLOCK_REALTIME) / 1000) as i64
}

/// Milliseconds since the Unix epoch.
pub fn unix_ms() -> i64 {
    unix_us() / 1000
}

/// Nanoseconds since some moment at the start of the process; never steps. Every command is measured by it.
pub fn monotonic_ns() -> u64 {
    static START: LazyLock<u64> = LazyLock::new(|| read_ns(MONOTONIC));
    let start = *START;
    read_ns(MONOTONIC).saturating_sub(start)
}

/// A wall clock before 1970 reads as the epoch itself.
#[inline]
fn read_ns(clock: libc::clockid_t) -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the write. The call fails only for an unknown clock.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    u64::try_from(time.tv_sec).map_or(0, |seconds| seconds * 1_000_000_000 + time.tv_nsec as u64)
}

/// The same in microseconds.
pub fn monotonic_us() -> u64 {
    monotonic_ns() / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_monotonic_clock_moves_on() {
        let a = monotonic_us();
        let b = monotonic_us();
        assert!(b >= a);
        assert!(unix_us() > 1_600_000_000_000_000);
    }
}
