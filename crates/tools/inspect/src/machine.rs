//! This machine, and the process of a server that runs on it.
//!
//! Whether it does is seen by its process: the number that it tells must belong here to one that started when it did. An address
//! proves nothing, since behind a loopback address may be a tunnel. Systems without `/proc` tell nothing.

use std::fs;
use std::path::Path;

use discovery::Fields;

/// Ticks of a second in `/proc`, on all processors that Linux runs on.
const TICKS: i64 = 100;
/// How long after its process a server begins to count its time.
const SLACK: i64 = 10;

/// What the machine is set to.
pub fn machine() -> Fields {
    let mut machine = Fields::default();
    for (name, file) in [
        ("overcommit", "/proc/sys/vm/overcommit_memory"),
        ("somaxconn", "/proc/sys/net/core/somaxconn"),
        ("clocksource", "/sys/devices/system/clocksource/clocksource0/current_clocksource"),
    ] {
        if let Ok(text) = fs::read_to_string(file) {
            machine.set(name, text.trim());
        }
    }
    let memory = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    for (name, field) in [("total", "MemTotal"), ("available", "MemAvailable")] {
        if let Some(bytes) = kilobytes(&memory, field) {
            machine.set(name, bytes);
        }
    }
    machine
}

/// The process of a server that says `info` of itself; no fields if it is not here.
pub fn process(info: &Fields, config: &Fields) -> Fields {
    process_of(info, config).unwrap_or_default()
}

fn process_of(info: &Fields, config: &Fields) -> Option<Fields> {
    let folder = Path::new("/proc").join(info.int("process_id")?.to_string());
    let read = |path: &Path| fs::read_to_string(path).ok();
    let up: f64 = read(Path::new("/proc/uptime"))?.split(' ').next()?.parse().ok()?;
    let age = up as i64 - began(&read(&folder.join("stat"))?)? / TICKS;
    let told = info.int("uptime_in_seconds")?;
    if !(told - 1..=told + SLACK).contains(&age) {
        return None;
    }
    let mut process = Fields::default();
    process.set("here", "yes");
    if let Some(limit) = read(&folder.join("limits")).as_deref().and_then(open_files) {
        process.set("open_files", limit);
    }
    let status = read(&folder.join("status")).unwrap_or_default();
    if let Some(swapped) = kilobytes(&status, "VmSwap") {
        process.set("swapped", swapped);
    }
    // The system may give them to everybody, and the process may have declined.
    let always = read(Path::new("/sys/kernel/mm/transparent_hugepage/enabled"))?.contains("[always]");
    process.set("huge_pages", if always && !status.contains("THP_enabled:\t0") { "yes" } else { "no" });
    if let Some(disk) = config.get("dir").and_then(|folder| rustix::fs::statvfs(folder).ok()) {
        let size = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        process.set("disk_free", size(disk.f_bavail));
        process.set("disk_total", size(disk.f_blocks));
    }
    Some(process)
}

/// In ticks since the start of the machine. The name in front, in parentheses, may hold anything.
fn began(stat: &str) -> Option<i64> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()
}

fn open_files(limits: &str) -> Option<i64> {
    let words = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    words.split_whitespace().next()?.parse().ok()
}

fn kilobytes(text: &str, field: &str) -> Option<i64> {
    let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    value.split_whitespace().next()?.parse::<i64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_the_kernel_are_read() {
        let stat = format!("12 (a ) b) S {} 7700 0", Vec::from_fn(18, |n| n.to_string()).join(" "));
        assert_eq!(began(&stat), Some(7700));
        assert_eq!(open_files("Limit  Soft\nMax open files            1024      4096  files\n"), Some(1024));
        assert_eq!(open_files("Max open files            unlimited   unlimited  files"), None);
        assert_eq!(kilobytes("VmRSS:\t 5 kB\nVmSwap:\t     12 kB\n", "VmSwap"), Some(12288));
    }

    #[test]
    fn only_a_process_of_the_same_age_is_the_server() {
        let info =
            |uptime: i64| Fields::of_lines(&format!("process_id:{}\nuptime_in_seconds:{uptime}", std::process::id()));
        assert!(process(&info(90_000_000), &Fields::default()).is_empty());
        assert!(process(&Fields::default(), &Fields::default()).is_empty());
    }
}
