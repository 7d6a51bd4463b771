//! The machine under the server, where it is this one.

use cluster_admin::capacity::Memory;

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look, percent};
use crate::text::{bytes, shown};

pub const CHECKS: &[Check] = &[
    Check {
        name: "disk-full",
        gravity: Danger,
        title: "Not enough disk space for the next snapshot",
        why: "Saves and AOF rewrites write a new file before deleting the old one. On a full disk both fail, and \
              writes are then rejected.",
        look: Look::Data(|server| {
            // Redis and Valkey do not report it, so they are measured only on this machine.
            let space = |name: &str| server.info.int(&format!("{name}_bytes")).or_else(|| server.process.int(name));
            let (free, whole) = (space("disk_free")?, space("disk_total")?);
            // Files hold plain values.
            let needed = server.info.int("used_memory")?.saturating_add_unsigned(Memory::of(&server.info).saved);
            let writes = !(server.config.is("save", "") && server.config.is("appendonly", "no"));
            (writes && (free < needed || percent(free, whole) < 3)).then(|| {
                let folder = server.config.text("dir");
                Case::new(format!("{} free in {}, {} of data", bytes(free), shown(folder), bytes(needed)))
                    .run(format!("du -xh --max-depth=1 {} | sort -h", crate::text::shell_word(folder)))
                    .say("Free disk space, or move `dir` to a larger disk.")
            })
        }),
    },
    Check {
        name: "swapped",
        gravity: Danger,
        title: "The server's memory is swapped out",
        why: "Commands that touch swapped pages wait for the disk, which is thousands of times slower.",
        look: Look::Machine(|server, machine| {
            let swapped = server.process.int("swapped").filter(|swapped| *swapped >= 16 << 20)?;
            Some(
                Case::new(format!("{} in swap", bytes(swapped)))
                    .say(format!(
                        "The host has {} of memory: lower maxmemory or add memory.",
                        bytes(machine.int("total")?)
                    ))
                    .run("sudo sysctl vm.swappiness=1"),
            )
        }),
    },
    Check {
        name: "machine-short",
        gravity: Warning,
        title: "The host is low on memory",
        why: "It will start swapping, or the OOM killer will terminate the largest process, probably this server.",
        look: Look::Machine(|_, machine| {
            let (left, whole) = (machine.int("available")?, machine.int("total")?);
            (percent(left, whole) < 5)
                .then(|| Case::new(format!("{} of {}", bytes(left), bytes(whole))).run("ps aux --sort=-rss | head"))
        }),
    },
    Check {
        name: "overcommit",
        gravity: Warning,
        title: "Memory overcommit is disabled, so a background save may fail",
        why: "Redis and Valkey fork to save. Without overcommit, the fork can fail once the data uses half of the memory.",
        look: Look::Machine(|server, machine| {
            let setting = machine.get("overcommit")?;
            (setting != "1" && server.forks()).then(|| {
                Case::new(format!("vm.overcommit_memory is {setting}")).run(
                    "echo vm.overcommit_memory=1 | sudo tee /etc/sysctl.d/60-overcommit.conf && sudo sysctl --system",
                )
            })
        }),
    },
    Check {
        name: "huge-pages",
        gravity: Warning,
        title: "Transparent huge pages are enabled for the server",
        why: "They increase memory usage and cause latency spikes during a forked save.",
        look: Look::Machine(|server, _| {
            server.process.is("huge_pages", "yes").then(|| {
                Case::new("transparent_hugepage is always")
                    .run("echo madvise | sudo tee /sys/kernel/mm/transparent_hugepage/enabled")
                    .say("Then restart the server.")
            })
        }),
    },
    Check {
        name: "open-files",
        gravity: Warning,
        title: "The open file limit is lower than maxclients",
        why: "Connections are refused before maxclients is reached.",
        look: Look::Machine(|server, _| {
            let files = server.process.int("open_files")?;
            let clients = server.config.int("maxclients")?;
            (files < clients).then(|| {
                Case::new(format!("{files} open files, {clients} clients")).say(
                    "Set LimitNOFILE=65535 in the systemd unit, or run ulimit -n 65535 before starting the server.",
                )
            })
        }),
    },
    Check {
        name: "short-queue",
        gravity: Advice,
        title: "net.core.somaxconn is lower than tcp-backlog",
        why: "During a burst of connections, some are dropped and must be retried.",
        look: Look::Machine(|server, machine| {
            let (system, wanted) = (machine.int("somaxconn")?, server.config.int("tcp-backlog")?);
            (system < wanted).then(|| {
                Case::new(format!("net.core.somaxconn is {system}, tcp-backlog {wanted}"))
                    .run(format!("sudo sysctl net.core.somaxconn={wanted}"))
            })
        }),
    },
    Check {
        name: "slow-clock",
        gravity: Advice,
        title: "The host uses a slow clock source",
        why: "The server reads the clock for every command.",
        look: Look::Machine(|_, machine| {
            let source = machine.get("clocksource")?;
            matches!(source, "hpet" | "acpi_pm" | "xen" | "jiffies" | "refined-jiffies").then(|| {
                Case::new(format!("the clock source is {source}"))
                    .run("cat /sys/devices/system/clocksource/clocksource0/available_clocksource")
                    .say("If tsc is listed, write it to current_clocksource in the same directory.")
            })
        }),
    },
];

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("disk-full", "process disk_free=5000"),
    ("disk-full", "value_compression:yes; compression_saved_bytes:4000000000; process disk_free=4000000000"),
    ("disk-full", "disk_free_bytes:5000; disk_total_bytes:9000000000"),
    ("swapped", "process swapped=99000000"),
    ("machine-short", "machine available=9000"),
    ("overcommit", "machine overcommit=0"),
    ("huge-pages", "process huge_pages=yes"),
    ("open-files", "process open_files=1024"),
    ("short-queue", "machine somaxconn=128"),
    ("slow-clock", "machine clocksource=xen"),
];
