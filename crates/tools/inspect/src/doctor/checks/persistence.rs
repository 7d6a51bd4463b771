//! Whether what was written will still be there tomorrow.

use cluster_admin::defect::{archive_trouble, missing_archive};

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look};
use crate::picture::{Picture, Server, order};
use crate::text::{several, shown, span};

pub const CHECKS: &[Check] = &[
    Check {
        name: "dir-unwritable",
        gravity: Danger,
        title: "A server cannot create files in its directory",
        why: "Every save and AOF rewrite fails, even while the server still accepts writes.",
        look: Look::Data(unwritable_dir),
    },
    Check {
        name: "save-failed",
        gravity: Danger,
        title: "The last snapshot failed",
        why: "The RDB file is getting stale, and with stop-writes-on-bgsave-error writes are rejected.",
        look: Look::Data(|server| {
            let failed = server.info.get("rdb_last_bgsave_status")? != "ok";
            failed.then(|| with_log(server, Case::new("rdb_last_bgsave_status is not ok")).tell(server, "BGSAVE"))
        }),
    },
    Check {
        name: "aof-failed",
        gravity: Danger,
        title: "The append-only file could not be written",
        why: "Writes since the failure will be lost on restart. The usual cause is a full disk.",
        look: Look::Data(|server| {
            let is_on = !server.config.is("appendonly", "no");
            let names = ["aof_last_write_status", "aof_last_bgrewrite_status"];
            let name = names.into_iter().find(|name| server.info.get(name).is_some_and(|status| status != "ok"))?;
            is_on.then(|| with_log(server, Case::new(format!("{name} is not ok"))).tell(server, "BGREWRITEAOF"))
        }),
    },
    Check {
        name: "archive-behind",
        gravity: Danger,
        title: "Writes are not reaching the archive",
        why: "They cannot be restored from archive-url until a primary has uploaded them.",
        look: Look::Member(|picture, server| {
            if let Some(fact) = missing_archive(&server.info, &picture.peers_of(server), &server.profile) {
                return Some(Case::new(format!("it {fact}")));
            }
            let fact = shown(&archive_trouble(&server.info, &server.config)?);
            if server.info.text("archive_last_error").contains("the store is full") {
                let advice =
                    "Give the store more space or inodes, or shorten the retention, which deletes the oldest backups:";
                return Some(Case::new(fact).say(advice).tell(server, "CONFIG SET archive-retention PERIOD"));
            }
            Some(Case::new(fact).tell(server, "ARCHIVE STATUS"))
        }),
    },
    Check {
        name: "archive-retention",
        gravity: Warning,
        title: "Expired objects stay in the archive",
        why: "The archive grows without limit, unless a lifecycle rule of the bucket deletes them.",
        look: Look::Data(|server| {
            let error = Some(server.info.text("archive_retention_error")).filter(|error| !error.is_empty())?;
            Some(Case::new(shown(error)).tell(server, "ARCHIVE STATUS"))
        }),
    },
    Check {
        name: "unsaved-keys",
        gravity: Danger,
        title: "Keys are missing from the snapshot",
        why: "The last snapshot had to skip them. Restarting from it loses them.",
        look: Look::Data(|server| {
            let keys = server.info.int("unsaved_keys").filter(|keys| *keys > 0)?;
            Some(with_log(server, Case::new(several(keys, "key"))))
        }),
    },
    Check {
        name: "empty-restart",
        gravity: Danger,
        title: "A primary without persistence has replicas",
        why: "If it restarts, it comes back empty and a full sync can erase the data on its replicas too.",
        look: Look::Data(|server| {
            let replicas = server.info.int("connected_slaves").filter(|replicas| *replicas > 0)?;
            let fact = format!("RDB and AOF are disabled, {replicas} connected replicas");
            (keeps_nothing(server)? && !server.is_replica())
                .then(|| Case::new(fact).tell(server, "CONFIG SET appendonly yes"))
        }),
    },
    Check {
        name: "shared-files",
        gravity: Danger,
        title: "Several servers use the same data file",
        why: "Each overwrites the data of the others, and loads the wrong data at its next start.",
        look: Look::Member(shared_files),
    },
    Check {
        name: "nothing-kept",
        gravity: Warning,
        title: "Persistence is disabled",
        why: "A restart loses all data. That is acceptable for a cache, but this server is not configured as one.",
        look: Look::Data(|server| {
            let is_cache = server.info.text("maxmemory_policy").starts_with("allkeys");
            let lonely = server.info.int("connected_slaves") == Some(0) && !server.is_replica();
            (keeps_nothing(server)? && !is_cache && lonely && server.keys() > 0).then(|| {
                Case::new(format!("{}, RDB and AOF are disabled", several(server.keys(), "key")))
                    .tell(server, "CONFIG SET appendonly yes")
                    .tell(server, "CONFIG SET save '3600 1 300 100 60 10000'")
            })
        }),
    },
    Check {
        name: "recovery-log",
        gravity: Warning,
        title: "The recovery log lacks the latest writes",
        why: "A crash loses them, although they were acknowledged.",
        look: Look::Data(|server| match server.info.get("recovery_log_state")? {
            "behind" if !server.info.is("aof_enabled", "1") => {
                Some(Case::new("the disk is too slow").say("Move dir to a faster or dedicated disk."))
            }
            "ended" => {
                let case =
                    Case::new(format!("it has ended, because {}", shown(server.info.text("recovery_log_reason"))));
                Some(case.say("The next snapshot resumes it:").tell(server, "BGSAVE"))
            }
            _ => None,
        }),
    },
    Check {
        name: "recovery-incomplete",
        gravity: Danger,
        title: "The start has left out writes of the recovery log",
        why: "They were acknowledged before the server stopped, and are now only in files that it has set aside.",
        look: Look::Data(|server| {
            let is_incomplete = server.info.get("recovery_log_load_status")? != "ok";
            is_incomplete.then(|| with_log(server, Case::new("recovery_log_load_status is not ok")))
        }),
    },
    Check {
        name: "old-snapshot",
        gravity: Warning,
        title: "The last snapshot is old and AOF is disabled",
        why: "A crash loses every write since that snapshot.",
        look: Look::Data(|server| {
            let changes = server.info.int("rdb_changes_since_last_save").filter(|changes| *changes > 0)?;
            let now = server.info.int("server_time_usec")? / 1_000_000;
            let age = now - server.info.int("rdb_last_save_time")?;
            let counts = server.config.is("appendonly", "no") && !server.config.is("save", "");
            (counts && !server.info.is("recovery_log_state", "ok") && age > 86_400).then(|| {
                Case::new(format!("{changes} changes in {} are in memory only", span(age))).tell(server, "BGSAVE")
            })
        }),
    },
    Check {
        name: "stalled-disk",
        gravity: Danger,
        title: "The disk does not respond",
        why: "Replies that depend on it wait, and a power failure would lose the writes since it stalled.",
        look: Look::Data(|server| {
            let seconds = server.info.int("disk_stall_seconds").filter(|seconds| *seconds > 0)?;
            Some(with_log(
                server,
                Case::new(format!("a disk call has been running for {}", several(seconds, "second"))),
            ))
        }),
    },
    Check {
        name: "slow-disk",
        gravity: Warning,
        title: "The disk has been slow",
        why: "While an fsync is delayed, a power failure loses more than a second of writes.",
        look: Look::Data(|server| {
            let count = |name| server.info.int(name).filter(|times| *times > 0);
            let times = count("disk_slow_calls").or_else(|| count("aof_delayed_fsync"))?;
            Some(
                Case::new(format!("{} since startup", several(times, "time")))
                    .say("Move the server's files to a faster or dedicated disk."),
            )
        }),
    },
    Check {
        name: "never-synced",
        gravity: Advice,
        title: "AOF fsync is left to the operating system",
        why: "A power failure can lose about 30 seconds of writes.",
        look: Look::Data(|server| {
            (server.config.is("appendonly", "yes") && server.config.is("appendfsync", "no"))
                .then(|| Case::new("appendfsync is no").tell(server, "CONFIG SET appendfsync everysec"))
        }),
    },
];

fn unwritable_dir(server: &Server) -> Option<Case> {
    let syncs_through_disk = match server.is_replica() {
        true => server.config.is("repl-diskless-load", "disabled"),
        false => server.config.is("repl-diskless-sync", "no") && server.info.number("connected_slaves") > 0,
    };
    let needs_files = keeps_nothing(server) != Some(true) || server.is_in_cluster() || syncs_through_disk;
    let status = server.info.get("dir_status").filter(|status| *status != "ok" && needs_files)?;
    let mut dir = shown(server.config.get("dir").filter(|dir| !dir.is_empty()).unwrap_or("dir"));
    if status == "deleted" {
        let case = Case::new(format!("{dir} has been deleted, so a restart would find no data"));
        return Some(case.say("Copy its data before it stops:").tell(server, "--rdb dump.rdb").say(
            "Then create the directory again, and restart it. A replica or a member of a group refills from its primary. \
             If no server has its files any more, restore that snapshot.",
        ));
    }
    if status == "aof-unwritable" {
        dir = format!("{dir}/{}", shown(server.config.get("appenddirname").unwrap_or("appenddirname")));
    }
    let case = Case::new(format!("{dir}: {}", shown(server.info.text("dir_error"))));
    Some(case.say("Make it writable for the server's user, or remount its file system. No restart is needed."))
}

fn shared_files(picture: &Picture, server: &Server) -> Option<Case> {
    // Containers on one host have the same paths, but usually also the same process ID or inner port.
    let neighbours = picture.data().filter(|other| {
        order(&other.address).0 == order(&server.address).0
            && other.info.get("process_id") != server.info.get("process_id")
            && server.info.get("tcp_port").is_none_or(|port| port == "0" || !other.info.is("tcp_port", port))
    });
    let own = data_files(server);
    let file = neighbours.flat_map(data_files).find(|file| own.contains(file))?;
    Some(Case::new(shown(&file)).say("Give each server its own dir."))
}

fn data_files(server: &Server) -> Vec<String> {
    let config = &server.config;
    let snapshot = config.get("dbfilename").filter(|_| !config.is("save", "")).map(str::to_owned);
    let aof = config.get("appendfilename").filter(|_| config.is("appendonly", "yes"));
    let aof = aof.map(|name| format!("{}/{name}", config.get("appenddirname").unwrap_or(".")));
    snapshot.into_iter().chain(aof).filter_map(|name| Some(format!("{}/{name}", config.get("dir")?))).collect()
}

/// Neither snapshots nor a file of changes. `None` when the settings cannot be read.
fn keeps_nothing(server: &Server) -> Option<bool> {
    Some(server.config.get("save")?.is_empty() && server.config.get("appendonly")? == "no")
}

/// Where the server says why.
fn with_log(server: &Server, case: Case) -> Case {
    match server.config.text("logfile") {
        "" => case.say("See the server log for the cause."),
        file => case.say(format!("See the server log for the cause: {}", shown(file))),
    }
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("dir-unwritable", "dir_status:deleted"),
    ("dir-unwritable", "dir_status:unwritable; appendonly=no"),
    ("save-failed", "rdb_last_bgsave_status:err"),
    ("aof-failed", "aof_last_write_status:err"),
    ("archive-behind", "archive_lag_seconds:300"),
    ("archive-behind", "archive_lag_seconds:0; archive_restorable_age_seconds:300"),
    ("archive-behind", "archive_state:failing; archive_last_error:cannot write a: the store is full: quota"),
    ("archive-retention", "archive_retention_error:denied"),
    ("shared-files", "process_id:7; dir=/d; dbfilename=a; another 10.0.0.1; dir=/d; dbfilename=a"),
    ("shared-files", "process_id:7; dir=/d; appendfilename=a; another 10.0.0.1; dir=/d; appendfilename=a"),
    ("unsaved-keys", "unsaved_keys:3"),
    ("empty-restart", "save=; appendonly=no; connected_slaves:2"),
    ("nothing-kept", "save=; appendonly=no; connected_slaves:0; maxmemory_policy:noeviction; maxmemory:0"),
    (
        "old-snapshot",
        "appendonly=no; rdb_changes_since_last_save:5; server_time_usec:900000000000; rdb_last_save_time:100",
    ),
    ("recovery-incomplete", "recovery_log_load_status:err"),
    ("recovery-log", "recovery_log_state:behind"),
    ("recovery-log", "recovery_log_state:ended; recovery_log_reason:the last snapshot lacks keys"),
    ("stalled-disk", "disk_stall_seconds:9"),
    ("slow-disk", "aof_delayed_fsync:3"),
    ("never-synced", "appendfsync=no"),
];
