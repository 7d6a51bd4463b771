//! How many threads can run in parallel in this process.

/// The number of CPUs that the affinity mask and the cgroup quota (rounded down) allow; at least 1.
pub fn available() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
