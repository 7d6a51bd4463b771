//! Whether copies are whole, near and able to take over.

use discovery::Fields;

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look, failover};
use crate::access::Failure;
use crate::picture::{Picture, Server};
use crate::text::{bytes, shown, span};

/// A replica that has not acknowledged anything for so many seconds is late.
pub const LATE: i64 = 10;
/// How long the backlog should bridge.
const BRIDGE: f64 = 60.0;

pub const CHECKS: &[Check] = &[
    Check {
        name: "link-down",
        gravity: Danger,
        title: "A replica has lost its primary",
        why: "It may serve stale data until the link is restored or a failover completes.",
        look: Look::Member(|picture, server| {
            let is_down = server.is_replica() && server.info.get("master_link_status")? != "up";
            is_down.then(|| {
                let (host, port) = (shown(server.info.text("master_host")), server.info.text("master_port"));
                let since = server.info.int("master_link_down_since_seconds").filter(|since| *since >= 0);
                let since = since.map_or_default(|since| format!(" for {}", span(since)));
                let case = Case::new(format!("no link to {host}:{port}{since}"));
                if let Some(progress) = sync_progress(picture, server) {
                    return case.say(format!("It is in a full sync, and {progress}. If that repeats, see its log."));
                }
                if let Some(circle) = failover::circle(picture, server) {
                    return circle.advise(case);
                }
                let order = format!("REPLICAOF {host} {port}");
                if server.info.text("master_link_down_reason").contains(&order) {
                    return case
                        .say("The primary has started empty. To keep this replica's data, restore the primary, or promote:")
                        .tell(server, "REPLICAOF NO ONE")
                        .say("To discard the data instead:")
                        .tell(server, &order);
                }
                let outlook = failover::of_replica(picture, server);
                case.say(outlook.unwrap_or("See the replica's log. Check the address, masterauth and the network."))
            })
        }),
    },
    Check {
        name: "first-sync",
        gravity: Advice,
        title: "A replica is in its first sync",
        why: "Until that has finished, it lacks the data and cannot take over.",
        look: Look::Member(|picture, server| {
            let progress = sync_progress(picture, server).filter(|_| is_in_first_sync(picture, server))?;
            Some(Case::new(format!("it {progress}")).say("Run doctor again to follow its progress."))
        }),
    },
    Check {
        name: "replica-late",
        gravity: Warning,
        title: "A replica is lagging",
        why: "Reads from it are stale, and a failover to it would lose the writes it has not received.",
        look: Look::Data(|server| {
            let end = server.info.int("master_repl_offset")?;
            let late = server.info.numbered("slave").find_map(|(_, replica)| {
                let place = format!("{}:{}", shown(replica.text("ip")), shown(replica.text("port")));
                if !replica.is("state", "online") {
                    return Some(format!("{place} is not online yet: {}", shown(replica.text("state"))));
                }
                let lag = replica.int("lag")?;
                let missing = end.saturating_sub(replica.int("offset")?);
                (lag >= LATE).then(|| format!("{place} is {} behind, last ACK {} ago", bytes(missing), span(lag)))
            })?;
            Some(Case::new(late).say("Check that replica's load and network."))
        }),
    },
    Check {
        name: "small-backlog",
        gravity: Warning,
        title: "The replication backlog is small for the write rate",
        why: "A replica that is disconnected for longer than the backlog covers needs a full sync.",
        look: Look::Data(|server| {
            let replicas = server.info.int("connected_slaves").filter(|replicas| *replicas > 0)?;
            let (size, directive) = backlog(server)?;
            let up = server.info.int("uptime_in_seconds")?.max(60);
            let on_average = server.info.int("master_repl_offset")? as f64 / up as f64;
            let now = server.info.float("instantaneous_output_repl_kbps").unwrap_or(0.0) * 1024.0 / replicas as f64;
            let rate = on_average.max(now);
            let bridged = size as f64 / rate.max(1.0);
            (bridged < BRIDGE).then(|| {
                let better = ((rate * BRIDGE * 5.0) as i64 >> 20) + 1;
                Case::new(format!("{} covers {} of writes", bytes(size), span(bridged as i64)))
                    .tell(server, &format!("CONFIG SET {directive} {better}mb"))
            })
        }),
    },
    Check {
        name: "full-copies",
        gravity: Warning,
        title: "Partial resyncs failed repeatedly",
        why: "The backlog no longer held the replicas' offsets. Each full sync costs CPU, disk I/O and bandwidth.",
        look: Look::Data(|server| {
            let denied = server.info.int("sync_partial_err")?;
            let replicas = server.info.int("connected_slaves")?;
            let (size, directive) = backlog(server)?;
            // The first contact of each replica is counted as well.
            (denied > 2 * replicas + 2).then(|| {
                Case::new(format!("{denied} times, with a backlog of {}", bytes(size)))
                    .tell(server, &format!("CONFIG SET {directive} {}mb", (size >> 20).max(1) * 4))
            })
        }),
    },
    Check {
        name: "writes-throttled",
        gravity: Warning,
        title: "Writes are throttled for a replica",
        why: "The replica is about to lose its place in the backlog, so each write can wait for up to 500 ms.",
        look: Look::Data(|server| {
            let seconds = server.info.int("repl_throttled_ms")? / 1000;
            server.info.is("repl_throttling", "1").then(|| {
                Case::new(format!("clients have waited for {} in total since startup", span(seconds))).say(
                    "The server's log names the replica. Check its load and network. With repl-throttle no, writes do \
                     not wait, and the replica may need a full sync.",
                )
            })
        }),
    },
    Check {
        name: "throttling-off",
        gravity: Advice,
        title: "client-output-buffer-limit replica turns off throttling",
        why: "A replica that falls behind is disconnected at that limit and may need a full sync. Without the limit it is \
              served from disk, and writes are slowed down to its pace.",
        look: Look::Data(|server| {
            let has_peers = server.is_replica() || server.info.int("connected_slaves")? > 0;
            let is_wanted =
                server.config.is("repl-throttle", "yes") && server.config.int("repl-backlog-disk-size")? > 0;
            (has_peers && is_wanted && server.info.is("repl_output_limit_set", "1")).then(|| {
                Case::new("client-output-buffer-limit is set for replicas").say(
                    "Remove that line from the configuration file, and restart the server. If you prefer the limit, set \
                     repl-throttle no.",
                )
            })
        }),
    },
    Check {
        name: "backlog-disk-failed",
        gravity: Warning,
        title: "The replication backlog cannot use the disk",
        why: "A lagging replica is served from memory, so writes are throttled sooner, and it may need a full sync.",
        look: Look::Data(|server| {
            server.info.is("repl_backlog_disk_status", "err").then(|| {
                Case::new("repl_backlog_disk_status is err")
                    .say("See the server's log. Free space in its data directory, or repair the disk.")
            })
        }),
    },
    Check {
        name: "replica-takes-writes",
        gravity: Warning,
        title: "A replica accepts writes",
        why: "These writes are not replicated and are lost at the next full sync.",
        look: Look::Data(|server| {
            (server.is_replica() && server.config.is("replica-read-only", "no"))
                .then(|| Case::new("replica-read-only is no").tell(server, "CONFIG SET replica-read-only yes"))
        }),
    },
    Check {
        name: "no-way-back",
        gravity: Warning,
        title: "A password is required but masterauth is not set",
        why: "After a failover, this server could not authenticate to the new primary.",
        look: Look::Data(|server| {
            let has = |name: &str| server.config.get(name).map(|value| !value.is_empty());
            let takes_part = server.info.int("connected_slaves")? > 0 || server.is_replica();
            (takes_part && has("requirepass")? && !server.has_primary_password()).then(|| {
                Case::new("requirepass is set, masterauth is not").tell(server, "CONFIG SET masterauth <password>")
            })
        }),
    },
    Check {
        name: "out-of-reach",
        gravity: Warning,
        title: "A server is unreachable",
        why: "No checks were run on it.",
        look: Look::All(|picture| {
            let is_silent =
                |it: &&Server| it.info.is_empty() && !it.lacks_login() && reporter(picture, it) == "out-of-reach";
            let silent = || picture.servers.iter().filter(is_silent);
            let away: Vec<String> = silent().map(reason).collect();
            let remedy = if silent().all(|server| server.away == Some(Failure::NotListening)) {
                "Nothing listens on that port. Check the server's log and restart it."
            } else if silent().all(|server| server.failure().is_some_and(|it| it.is_connection_limit())) {
                "It has too many clients. Close some, or connect from its own host and raise maxclients."
            } else {
                "Check that the server is running and reachable from this host."
            };
            (!away.is_empty()).then(|| Case::new(away.join("; ")).say(remedy))
        }),
    },
    Check {
        name: "clocks-differ",
        gravity: Warning,
        title: "Server clocks differ",
        why: "Keys expire early or late after a failover, and log timestamps do not line up.",
        look: Look::All(|picture| {
            let clocks = || picture.data().filter_map(|server| Some((server.clock?, server)));
            let (first, slow) = clocks().min_by_key(|(clock, _)| *clock)?;
            let (last, fast) = clocks().max_by_key(|(clock, _)| *clock)?;
            (last - first >= 1000).then(|| {
                let apart = (last - first) as f64 / 1000.0;
                Case::new(format!("{} is {apart:.1} s ahead of {}", fast.address, slow.address))
                    .say("On both hosts: timedatectl set-ntp true")
            })
        }),
    },
    Check {
        name: "versions-differ",
        gravity: Advice,
        title: "The servers have different versions",
        why: "An older version may be unable to load data from a newer one.",
        look: Look::All(|picture| {
            let first = picture.data().next()?;
            let other = picture.data().find(|server| server.program() != first.program())?;
            let of = |server: &Server| {
                let (name, version) = server.program();
                format!("{} is {name} {}", server.address, shown(version))
            };
            Some(Case::new(format!("{}, {}", of(first), of(other))).say("Finish the upgrade."))
        }),
    },
];

/// How far a replica's full sync has come; `None` if it is in none.
fn sync_progress(picture: &Picture, replica: &Server) -> Option<String> {
    let info = Some(&replica.info).filter(|info| replica.is_replica() && !info.is_linked())?;
    // A replica notices only after `repl-timeout` that its primary hangs.
    let primary = picture.primary_of(replica);
    if primary.is_some_and(Server::is_silent) && !info.is("loading", "1") {
        return None;
    }
    let mut links = primary.into_iter().flat_map(|primary| primary.info.replicas());
    let is_listed = links.any(|link| !link.is_online && replica.addresses().any(|own| *own == link.address));
    if !is_listed && !info.is("master_sync_in_progress", "1") {
        return None;
    }
    Some(match (info.int("master_sync_read_bytes").unwrap_or(0), info.int("master_sync_total_bytes").unwrap_or(0)) {
        (..=0, _) if info.is("loading", "1") => "loads the snapshot".to_owned(),
        (..=0, _) => "waits for its primary to send a snapshot".to_owned(),
        (read, ..=0) => format!("has received {}", bytes(read)),
        (read, total) => format!("has received {} of {}", bytes(read), bytes(total)),
    })
}

/// Whether a replica is in a full sync with a primary that it has not been linked to, and has not had to start over.
pub fn is_in_first_sync(picture: &Picture, replica: &Server) -> bool {
    let info = &replica.info;
    // Rubellite counts the seconds from a REPLICAOF too, but reports why a link has ended.
    let has_failed = info.get("master_link_down_reason").is_some();
    let is_new = info.is("master_link_down_since_seconds", "-1") || replica.program().0 == "Rubellite" && !has_failed;
    let reasons = Fields::of_words(info.text("full_sync_reasons"), ',');
    let is_repeated =
        has_failed && reasons.iter().map(|(name, _)| reasons.number(name)).fold(0, u64::saturating_add) > 1;
    is_new && !is_repeated && sync_progress(picture, replica).is_some()
}

/// How much of the stream is kept for a disconnected replica, and the directive that raises it.
fn backlog(server: &Server) -> Option<(i64, &'static str)> {
    let memory = server.info.int("repl_backlog_size")?;
    // A backlog below 1 MB is not extended on disk.
    let spills = memory >= 1 << 20 && server.info.is("repl_backlog_disk_status", "ok");
    Some(match server.config.int("repl-backlog-disk-size").filter(|disk| spills && *disk > 0) {
        Some(disk) => (memory.saturating_add(disk), "repl-backlog-disk-size"),
        None => (memory, "repl-backlog-size"),
    })
}

fn reason(server: &Server) -> String {
    format!("{}: {}", shown(&server.address.to_string()), server.silence())
}

/// The one check that reports a server which cannot be read.
pub fn reporter(picture: &Picture, server: &Server) -> &'static str {
    if super::group::is_down(picture, server) {
        "group-member-down"
    } else if !server.is_silent() {
        "out-of-reach"
    } else if super::cluster::failed_nodes(picture).any(|node| server.addresses().any(|own| *own == node)) {
        "nodes-failed"
    } else if picture.monitors(server).any(|(_, entry)| super::sentinel::is_down(entry)) {
        "watched-down"
    } else {
        "out-of-reach"
    }
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("link-down", "role:slave; master_link_status:down; master_host:h; master_port:1"),
    ("first-sync", "role:slave; master_sync_in_progress:1; master_link_status:down; master_link_down_since_seconds:-1"),
    ("replica-late", "connected_slaves:1; slave0:ip=h,port=1,state=online,offset=5,lag=60"),
    ("replica-late", "connected_slaves:1; slave0:ip=h,port=1,state=wait_bgsave,offset=0,lag=0"),
    ("small-backlog", "connected_slaves:1; master_repl_offset:900000000000"),
    ("small-backlog", "connected_slaves:2; instantaneous_output_repl_kbps:900000"),
    ("full-copies", "connected_slaves:1; sync_partial_err:50"),
    ("writes-throttled", "repl_throttling:1; repl_throttled_ms:90000"),
    ("throttling-off", "connected_slaves:1; repl_output_limit_set:1; repl-throttle=yes; repl-backlog-disk-size=9"),
    ("backlog-disk-failed", "repl_backlog_disk_status:err"),
    ("replica-takes-writes", "role:slave; master_link_status:up; replica-read-only=no"),
    ("no-way-back", "connected_slaves:1; masterauth="),
    ("out-of-reach", "another; away Connection refused"),
    ("clocks-differ", "another; role:slave; master_link_status:up; clock 5000"),
    ("versions-differ", "another; role:slave; master_link_status:up; valkey_version:8.0.0"),
];
