//! The limits that a container or a systemd unit puts on this process.

use std::fs::read_to_string;
use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A limit can change at any time, so it is read again after this long.
const MAX_AGE: Duration = Duration::from_secs(1);

/// The lowest limits of a cgroup and its ancestors, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimits {
    /// Of resident memory.
    pub memory: u64,
    /// Of the swap beyond that; no more than the host has.
    pub swap: u64,
}

/// The limits of the process's cgroup, if it has less memory than the host.
pub fn memory_limits() -> Option<MemoryLimits> {
    static CACHED: Mutex<Option<(Instant, Option<MemoryLimits>)>> = Mutex::new(None);
    let mut cached = CACHED.lock();
    cached.take_if(|(at, _)| at.elapsed() > MAX_AGE);
    let read = || {
        let meminfo = read_to_string("/proc/meminfo").unwrap_or_default();
        let limits = limits_in(Path::new("/sys/fs/cgroup"), &read_to_string("/proc/self/cgroup").ok()?, &meminfo);
        limits.filter(|limits| limits.memory < crate::usage::system_memory())
    };
    cached.get_or_insert_with(|| (Instant::now(), read())).1
}

fn limits_in(mount: &Path, membership: &str, meminfo: &str) -> Option<MemoryLimits> {
    let lowest = |file, inherited| lowest_limit(mount, membership, file, inherited);
    let memory = lowest("memory.max", None).into_iter();
    let memory = memory.chain(lowest("memory.limit_in_bytes", Some("hierarchical_memory_limit "))).min()?;
    // Version 1 limits the sum of memory and swap.
    let sum = lowest("memory.memsw.limit_in_bytes", Some("hierarchical_memsw_limit "));
    let allowed = lowest("memory.swap.max", None).or(sum.map(|sum| sum.saturating_sub(memory)));
    let total = meminfo.lines().find_map(|line| line.strip_circumfix("SwapTotal:", "kB")?.trim().parse().ok());
    Some(MemoryLimits { memory, swap: total.unwrap_or(0u64).saturating_mul(1024).min(allowed.unwrap_or(u64::MAX)) })
}

/// `membership` has the lines `id:controllers:path`. In a container the path may not exist, because the mount starts at its cgroup.
/// Version 1 also reports the limit of ancestors that a container cannot see, in the line `inherited` of `memory.stat`.
fn lowest_limit(mount: &Path, membership: &str, file: &str, inherited: Option<&str>) -> Option<u64> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let root = match controllers {
            "" => mount.to_owned(),
            _ if controllers.split(',').any(|name| name == "memory") => mount.join("memory"),
            _ => return None,
        };
        let limit = |group: &Path| read_to_string(root.join(group).join(file)).ok()?.trim().parse::<u64>().ok();
        let inherited = inherited.and_then(|name| {
            read_to_string(root.join("memory.stat"))
                .ok()?
                .lines()
                .find_map(|line| line.strip_prefix(name)?.parse().ok())
        });
        Path::new(path.trim_start_matches('/')).ancestors().filter_map(limit).chain(inherited).min()
    };
    membership.lines().filter_map(of_line).min()
}

/// In how many periods the process's cgroup and its ancestors have reached a CPU quota.
pub(crate) fn throttled_periods() -> u64 {
    count_throttled(Path::new("/sys/fs/cgroup"), &read_to_string("/proc/self/cgroup").unwrap_or_default())
}

fn count_throttled(mount: &Path, membership: &str) -> u64 {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let root = match controllers {
            "" => mount.to_owned(),
            _ if controllers.split(',').any(|name| name == "cpu") => mount.join("cpu"),
            _ => return None,
        };
        let count = |group: &Path| {
            let stat = read_to_string(root.join(group).join("cpu.stat")).ok()?;
            stat.lines().find_map(|line| line.strip_prefix("nr_throttled ")?.parse::<u64>().ok())
        };
        Some(Path::new(path.trim_start_matches('/')).ancestors().filter_map(count).sum::<u64>())
    };
    membership.lines().filter_map(of_line).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_on_the_path_applies() {
        for (membership, files, expected) in [
            ("0::/", &[("memory.max", "100")][..], Some(100)),
            ("0::/", &[("memory.max", "max")], None),
            ("0::/a/b", &[("a/b/memory.max", "300"), ("a/memory.max", "200"), ("c/memory.max", "1")], Some(200)),
            ("5:cpu:/\n4:memory:/docker/id\n0::/", &[("memory/memory.limit_in_bytes", "100")], Some(100)),
            (
                "4:memory:/ecs/task/id",
                &[
                    ("memory/memory.limit_in_bytes", "9223372036854771712"),
                    ("memory/memory.stat", "rss 7\nhierarchical_memory_limit 200\nhierarchical_memsw_limit 100"),
                ],
                Some(200),
            ),
            ("nonsense", &[("memory.max", "100")], None),
        ] {
            let limits = limits_in(mount_with(files).path(), membership, "");
            assert_eq!(limits.map(|limits| limits.memory), expected, "{membership} {files:?}");
        }
    }

    #[test]
    fn swap_counts_as_far_as_the_host_has_it_and_the_cgroup_allows_it() {
        let (one, two) = (("memory/memory.limit_in_bytes", "100"), ("memory.max", "100"));
        for (membership, files, host_kb, swap) in [
            ("0::/", [two, ("memory.swap.max", "50")], 1, 50),
            ("0::/", [two, ("memory.swap.max", "50")], 0, 0),
            ("0::/", [two, ("memory.swap.max", "0")], 1, 0),
            ("0::/", [two, ("memory.swap.max", "max")], 1, 1024),
            ("4:memory:/", [one, ("memory/memory.memsw.limit_in_bytes", "130")], 1, 30),
        ] {
            let meminfo = format!("SwapCached:  7 kB\nSwapTotal:   {host_kb} kB\n");
            let limits = limits_in(mount_with(&files).path(), membership, &meminfo);
            assert_eq!(limits, Some(MemoryLimits { memory: 100, swap }), "{files:?}");
        }
    }

    #[test]
    fn a_quota_of_any_cgroup_on_the_path_counts() {
        let (two, three) = ("nr_periods 9\nnr_throttled 2", "nr_throttled 3\nthrottled_usec 700");
        for (membership, files, expected) in [
            ("0::/a/b", &[("a/b/cpu.stat", two), ("a/cpu.stat", three), ("c/cpu.stat", two)][..], 5),
            ("3:cpuset:/\n2:cpu,cpuacct:/docker/id\n0::/", &[("cpu/cpu.stat", two)], 2),
            ("0::/", &[("cpu.stat", "usage_usec 5")], 0),
        ] {
            assert_eq!(count_throttled(mount_with(files).path(), membership), expected, "{membership}");
        }
    }

    fn mount_with(files: &[(&str, &str)]) -> tempfile::TempDir {
        let mount = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = mount.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        }
        mount
    }
}
