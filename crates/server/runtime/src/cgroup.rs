//! The limits that a container or a systemd unit puts on this process.

use std::fs::read_to_string;
use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A limit can change at any time, so it is read again after this long.
const MAX_AGE: Duration = Duration::from_secs(1);

/// The lowest limit of the process's cgroup and its ancestors, in bytes, if it is below the host's memory.
pub fn memory_limit() -> Option<u64> {
    static CACHED: Mutex<Option<(Instant, Option<u64>)>> = Mutex::new(None);
    let mut cached = CACHED.lock();
    cached.take_if(|(at, _)| at.elapsed() > MAX_AGE);
    let read = || {
        let limit = lowest_limit(Path::new("/sys/fs/cgroup"), &read_to_string("/proc/self/cgroup").ok()?);
        limit.filter(|limit| *limit < crate::usage::system_memory())
    };
    cached.get_or_insert_with(|| (Instant::now(), read())).1
}

/// `membership` has the lines `id:controllers:path`. In a container the path may not exist, because the mount starts at its cgroup.
fn lowest_limit(mount: &Path, membership: &str) -> Option<u64> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (root, file) = match controllers {
            "" => (mount.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => (mount.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let limit = |group: &Path| read_to_string(root.join(group).join(file)).ok()?.trim().parse::<u64>().ok();
        // Version 1 also reports the limit of ancestors that a container cannot see.
        let stat = read_to_string(root.join("memory.stat")).unwrap_or_default();
        let inherited = stat.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit ")?.parse().ok());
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
            assert_eq!(lowest_limit(mount_with(files).path(), membership), expected, "{membership} {files:?}");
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
