//! Whether a group with `durability replicated` commits writes, and would keep them through the next failure.

use super::Gravity::{Danger, Warning};
use super::{Case, Check, Look};
use crate::compare::has_new_default;
use crate::durability::{self, Problem};
use crate::picture::{Picture, Server};
use crate::text::{shell_word, shown};

pub const CHECKS: &[Check] = &[
    Check {
        name: "writes-stalled",
        gravity: Danger,
        title: "A primary cannot commit writes",
        why: "Its clients wait, and then get NOREPLICAS or MASTERDOWN.",
        look: Look::Member(stalled),
    },
    Check {
        name: "unsafe-failover-candidate",
        gravity: Danger,
        title: "A replica that does not support durability replicated could be promoted",
        why: "It may lack acknowledged writes, and the in-sync copies would refuse to follow it.",
        look: Look::Member(unsafe_candidate),
    },
    Check {
        name: "server-impaired",
        gravity: Warning,
        title: "A server cannot do its part",
        why: "The other copies go on without it if they can, so the next failure may stop writes.",
        look: Look::Data(impaired),
    },
    Check {
        name: "single-copy",
        gravity: Warning,
        title: "Writes are committed on the primary alone",
        why: "If it fails, no replica can take over, and the data are only as safe as its disk.",
        look: Look::Data(|server| durability::single_copy(&server.info).map(case)),
    },
    Check {
        name: "replica-not-in-sync",
        gravity: Warning,
        title: "A replica is outside the in-sync set",
        why: "Writes do not wait for it, and it cannot be promoted.",
        look: Look::Member(not_in_sync),
    },
    Check {
        name: "too-few-witnesses",
        gravity: Warning,
        title: "Too few witnesses are up",
        why: "Without a majority of them there is no automatic failover, and a failed replica stalls writes.",
        look: Look::Data(|server| durability::witness_shortage(&server.info).map(case)),
    },
    Check {
        name: "durability-differs",
        gravity: Warning,
        title: "The servers have different durability settings",
        why: "The guarantee can change at a failover. An async replica is never in sync, and an async shard cannot \
              receive slots from a durable one.",
        look: Look::Member(differing_settings),
    },
];

fn case(problem: Problem) -> Case {
    Case::new(problem.cause).say(problem.remedy)
}

fn stalled(picture: &Picture, server: &Server) -> Option<Case> {
    // A new cluster node has no witnesses until it joins, and nothing to commit.
    let is_new = matches!(&server.nodes[..], [alone] if alone.slots.is_empty());
    let mut stall = durability::stall(&server.info).filter(|_| !is_new)?;
    let running = picture.monitors(server).count() as u64;
    if server.info.is("durability_reason", "no-witness-majority")
        && running > server.info.number("durability_witnesses") / 2
    {
        stall.cause += &format!(", although {running} Sentinels are running");
        stall.remedy = "A Sentinel that has lost its files is a new one, and cannot act for the former witness. If that \
                        happened, run DURABILITY FORCE on the server that recovery-needed names. Otherwise check \
                        that the Sentinels reach this server, and that their ACL user has +durability|witness.";
    }
    Some(case(stall).tell(server, "DURABILITY STATUS"))
}

/// A server's own impairment, and on a primary those of its replicas.
fn impaired(server: &Server) -> Option<Case> {
    let own = server.info.get("durability_impairment").filter(|reason| *reason != "none");
    let own = own.or(server.info.is("durability_expiry_held", "1").then_some("disputed-clock"));
    let replicas = server.info.numbered("durability_impaired").map(|(_, line)| {
        (format!("replica {}:{}", line.text("ip"), line.text("port")), line.text("reason").to_owned())
    });
    let all = Vec::from_iter(own.map(|it| ("this server".to_owned(), it.to_owned())).into_iter().chain(replicas));
    let remedy = match all.first()?.1.as_str() {
        "disk-failing" => {
            "Free space on its disk, or replace the disk. Its log has the error. It rejoins automatically."
        }
        "disk-slow" | "disk-stalled" => {
            "Compare durability_fsync_ms of the servers, and look for other users of its disk or an exhausted I/O \
             quota. It rejoins automatically."
        }
        "stalling" => "Check its host for swapping, a CPU quota or a stalling disk. It rejoins automatically.",
        "late" => {
            "Check its host for swapping or a stalling disk, and its network for lost packets. It rejoins automatically."
        }
        "replicas-late" => "Check its network for lost packets, and the replicas for overload.",
        "wrong-clock" => "Correct the time on its host, and check NTP.",
        "disputed-clock" => "It expires no keys until most witnesses agree with its clock. Check NTP on all hosts.",
        _ => "Check its process, its disk and its network.",
    };
    let causes = Vec::from_iter(all.iter().map(|(subject, reason)| shown(&format!("{subject}: {reason}"))));
    Some(Case::new(causes.join(", ")).say(remedy))
}

/// The servers that share a replication history or a primary with this one, including itself. A standby is alone.
pub fn group<'p>(picture: &'p Picture, server: &'p Server) -> impl Iterator<Item = &'p Server> {
    let histories = |server: &'p Server| {
        let ids = ["master_replid", "master_replid2"].map(|field| server.info.text(field));
        ids.into_iter().filter(|id| id.bytes().any(|digit| digit != b'0'))
    };
    let head = |server: &Server| server.info.address("master_host", "master_port").unwrap_or(server.address.clone());
    let is_apart = move |other: &Server| picture.is_standby(other) || picture.is_standby(server);
    picture.data().filter(move |other| other.address == server.address || !is_apart(other)).filter(move |other| {
        head(other) == head(server) || histories(other).any(|id| histories(server).any(|own| own == id))
    })
}

/// False for Redis and Valkey.
fn supports_mode(server: &Server) -> bool {
    server.info.get("durability_mode").is_some()
}

fn unsafe_candidate(picture: &Picture, server: &Server) -> Option<Case> {
    let is_durable = group(picture, server).any(|other| durability::is_on(&other.info));
    if !server.is_replica() || supports_mode(server) || !is_durable {
        return None;
    }
    let (is_eligible, setting) = if server.is_in_cluster() {
        let myself = server.myself()?;
        (!myself.has_flag("nofailover"), "cluster-replica-no-failover yes")
    } else {
        (server.info.int("slave_priority")? != 0, "replica-priority 0")
    };
    let (program, version) = server.program();
    is_eligible.then(|| {
        Case::new(format!("{program} {} without {setting}", shown(version)))
            .tell(server, &format!("CONFIG SET {setting}"))
            .tell(server, "CONFIG REWRITE")
    })
}

fn not_in_sync(picture: &Picture, primary: &Server) -> Option<Case> {
    if !durability::is_primary(&primary.info) || primary.info.is("durability_state", "taking-over") {
        return None;
    }
    // Other checks cover replicas that are not in the mode.
    let is_async = |address: &str| {
        picture.data().any(|other| other.address.to_string() == address && !durability::is_on(&other.info))
    };
    let replicas = durability::replicas(&primary.info).into_iter();
    let outside: Vec<String> =
        replicas.filter(|replica| !replica.is_member && !is_async(&replica.address)).map(|it| it.address).collect();
    (!outside.is_empty()).then(|| {
        Case::new(format!("not in sync: {}", outside.join(", "))).say(
            "A replica is added when it has caught up. If it stays outside, see its log: it must be read-only, must \
             not evict keys, and must acknowledge within durability-timeout.",
        )
    })
}

/// Compares a replica with its primary, and a cluster primary with one that is in the mode.
fn differing_settings(picture: &Picture, server: &Server) -> Option<Case> {
    let is_replicated = |server: &Server| server.info.is("durability_mode", "replicated");
    let other = if server.is_replica() {
        group(picture, server).find(|other| !other.is_replica())?
    } else {
        picture.data().find(|other| server.is_in_cluster() && !other.is_replica() && is_replicated(other))?
    };
    if !supports_mode(server) || !supports_mode(other) {
        return None;
    }
    if is_replicated(server) != is_replicated(other) {
        let (on, off) = if is_replicated(server) { (server, other) } else { (other, server) };
        let case = Case::new(format!("durability is replicated on {} and async on {}", on.address, off.address));
        return Some(case.tell(off, "CONFIG SET durability replicated").tell(off, "CONFIG REWRITE"));
    }
    if !is_replicated(server) || !server.is_replica() {
        return None;
    }
    ["durability-min-copies", "durability-timeout"].into_iter().find_map(|name| {
        let (own, expected) = (server.config.get(name)?, other.config.get(name)?);
        (own != expected && !has_new_default(name, server, other)).then(|| {
            Case::new(format!("{name} is {}, and {} on the primary", shown(own), shown(expected)))
                .tell(server, &format!("CONFIG SET {name} {}", shell_word(expected)))
                .tell(server, "CONFIG REWRITE")
        })
    })
}

/// A healthy primary in the mode, followed by the given facts.
#[cfg(test)]
macro_rules! durable {
    ($($facts:literal),*) => {
        concat!(
            "master_replid:5a; durability_mode:replicated; durability_state:leading; durability_reason:none; ",
            "durability_copies:2; durability_witnesses:3; durability_witnesses_up:3; durability-timeout=1000",
            $("; ", $facts),*
        )
    };
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("writes-stalled", durable!("durability_state:stalled; durability_reason:too-few-copies")),
    ("writes-stalled", durable!("durability_state:outside; durability_reason:not-a-member")),
    ("unsafe-failover-candidate", durable!("another; role:slave; master_replid:5a; slave_priority:100")),
    (
        "unsafe-failover-candidate",
        durable!(
            "another; role:slave; master_replid:5a; slave_priority:0; cluster_enabled:1",
            "node b 10.0.0.2:7001@2 myself,slave a 0 0 1 connected"
        ),
    ),
    ("server-impaired", durable!("durability_impairment:disk-failing")),
    ("server-impaired", durable!("durability_impaired0:ip=h,port=1,reason=disk-slow")),
    ("server-impaired", durable!("durability_impairment:none; durability_expiry_held:1")),
    ("single-copy", durable!("durability_copies:1")),
    ("replica-not-in-sync", durable!("slave0:ip=h,port=1,state=online; durability_replica0:ip=h,port=1,member=0")),
    ("too-few-witnesses", durable!("durability_witnesses_up:2")),
    ("durability-differs", durable!("another; role:slave; master_replid:5a; durability_mode:async")),
    ("durability-differs", durable!("cluster_enabled:1; another; cluster_enabled:1; durability_mode:async")),
    (
        "durability-differs",
        durable!("another; role:slave; master_replid:5a; durability_mode:replicated; durability-timeout=5"),
    ),
];

/// Pictures in which none of these checks finds anything.
#[cfg(test)]
pub const HEALTHY: &[&str] = &[
    durable!("slave0:ip=h,port=1,state=online; durability_replica0:ip=h,port=1,member=1"),
    durable!("another; role:slave; master_replid:5a; durability_mode:replicated; durability-timeout=1000"),
    durable!(
        "durability_state:stalled; durability_reason:too-few-witnesses; cluster_enabled:1",
        "node a 10.0.0.1:7000@2 myself,master - 0 0 0 connected"
    ),
    // An upgraded replica, and a primary with the former default.
    durable!(
        "rubellite_version:0.9.0; durability-min-copies=1",
        "another; role:slave; master_replid:5a; durability_mode:replicated; durability-min-copies=0"
    ),
    // A Valkey replica that cannot be promoted, and one of another primary.
    durable!("slave0:ip=10.0.0.2,port=7001,state=online; another; role:slave; master_replid:5a; slave_priority:0"),
    durable!("master_replid2:00; another; role:slave; master_replid:6b; master_replid2:00; slave_priority:100"),
    durable!(
        "another; role:slave; master_replid:5a; slave_priority:100; cluster_enabled:1",
        "node b 10.0.0.2:7001@2 myself,slave,nofailover a 0 0 1 connected"
    ),
];
