//! Whether a group with `durability replicated` waits for `DURABILITY FORCE`, would after a power failure, or has lost writes.

use client::Address;
use roster::{CopyInfo, best_copy};

use super::Gravity::{Danger, Warning};
use super::durability::group;
use super::{Case, Check, Look};
use crate::durability;
use crate::picture::{Picture, Server};
use crate::text::{listed, shown};

pub const CHECKS: &[Check] = &[
    Check {
        name: "recovery-needed",
        gravity: Danger,
        title: "No server can take over without the risk of losing writes",
        why: "The shard serves nothing until its in-sync copies and most voting servers are back, or one copy is declared complete.",
        look: Look::Member(recovery_needed),
    },
    Check {
        name: "power-failure-needs-operator",
        gravity: Warning,
        title: "After a power failure of all its servers, a shard would wait for DURABILITY FORCE",
        why: "Without appendfsync always, no copy could prove that it is complete.",
        look: Look::Member(would_wait),
    },
    Check {
        name: "diverged-files",
        gravity: Warning,
        title: "A server has discarded writes that may have been acknowledged",
        why: "The other servers went on without them, after DURABILITY FORCE, a recovery or a restored directory.",
        look: Look::Member(diverged_files),
    },
];

/// The addresses that a Sentinel, the cluster or the members list in this server's group.
fn listed_with(picture: &Picture, server: &Server) -> Vec<Address> {
    let instances = || picture.sentinels().flat_map(|sentinel| &sentinel.instances);
    let name = instances().find(|(_, it)| server.addresses().any(|own| *own == it.address)).map(|(name, _)| name);
    let monitored = instances().filter(|(of, it)| Some(of) == name && !it.fields.text("flags").contains("sentinel"));
    let head = server.myself().map(|own| own.primary.as_ref().unwrap_or(&own.id));
    let shard = server.nodes.iter().filter(|node| head == Some(node.primary.as_ref().unwrap_or(&node.id)));
    let shard = shard.map(|node| Address::tcp(&node.host, node.port));
    monitored
        .map(|(_, it)| it.address.clone())
        .chain(shard)
        .chain(server.info.primary())
        .chain(picture.listed())
        .collect()
}

/// The servers of a group, whether they answer or not. Two primaries that have restarted may share no replication ID.
fn servers_of<'p>(picture: &'p Picture, server: &'p Server) -> Vec<&'p Server> {
    let (addresses, id) =
        (listed_with(picture, server), server.info.get("durability_group").filter(|id| *id != "none"));
    let belongs = |other: &&Server| {
        id.is_some_and(|id| other.info.is("durability_group", id))
            || other.addresses().any(|address| addresses.contains(address))
            || group(picture, server).any(|it| it.address == other.address)
    };
    picture.servers.iter().filter(|other| other.holds_data()).filter(belongs).collect()
}

fn has_roster(server: &Server) -> bool {
    durability::is_on(&server.info) && server.info.number("durability_version") > 0
}

/// Whether no server of a group leads, and none is about to.
fn has_stopped(servers: &[&Server]) -> bool {
    let any = |name: &str, values: &[&str]| servers.iter().any(|it| values.contains(&it.info.text(name)));
    let has_majority =
        |it: &Server| it.info.number("durability_witnesses_up") * 2 > it.info.number("durability_witnesses");
    // Neither a takeover nor a new copy can then be decided.
    let lacks_votes = |it: &Server| it.info.number("durability_witnesses") > 0 && !has_majority(it);
    let is_primary_stuck = servers.iter().any(|it| it.info.is("durability_state", "stalled") && lacks_votes(it));
    let will_serve = |it: &&Server| match it.info.text("durability_state") {
        "leading" => true,
        "taking-over" => !lacks_votes(it),
        "following" => it.info.is_linked() && !is_primary_stuck,
        _ => it.info.is("durability_reason", "too-few-copies") && !lacks_votes(it),
    };
    let is_served = any("loading", &["1"]) || servers.iter().any(will_serve);
    let can_take_over = |it: &&Server| it.info.is("durability_member", "1") && has_majority(it);
    !is_served && (any("durability_reason", &["awaiting-members"]) || !servers.iter().any(can_take_over))
}

/// Reported once for each group, at its first server with a roster.
fn recovery_needed(picture: &Picture, server: &Server) -> Option<Case> {
    let servers = has_roster(server).then(|| servers_of(picture, server))?;
    if servers.iter().find(|it| has_roster(it))?.address != server.address || !has_stopped(&servers) {
        return None;
    }
    let (down, mut up): (Vec<&Server>, Vec<&Server>) = servers.iter().partition(|it| it.info.is_empty());
    // A damaged member has loaded nothing, and refuses the command.
    up.retain(|it| {
        it.info.text("group_damaged_files").is_empty() || it.info.keys() > 0 || !it.info.is("group_reason", "damaged")
    });
    // Such a replica has nothing that its primary lacks, but seems ahead if it was asked later.
    let lacks_copies = |primary: &Server| primary.info.is("durability_reason", "too-few-copies");
    up.retain(|it| !it.info.is_linked() || !picture.primary_of(it).is_some_and(lacks_copies));
    if up.is_empty() {
        return None;
    }
    // Of equal copies, a primary spares the clients a failover.
    up.sort_by_key(|it| !it.is_replica());
    let copies = || up.iter().map(|it| (*it, CopyInfo::from_info(|name| it.info.get(name), it.info.keys())));
    let best = best_copy(copies());
    let names =
        |servers: &[&Server]| listed(&servers.iter().map(|it| shown(&it.address.to_string())).collect::<Vec<_>>());
    let mut case = Case::new(match best {
        Some(best) => format!("Of the servers that answer, {} has the best copy.", names(&[best])),
        None => {
            format!("The copies of {} cannot be ranked, because their histories are unrelated or unknown.", names(&up))
        }
    });
    if best.is_none()
        && let Some(known) = best_copy(copies().filter(|(_, copy)| copy.epoch.is_some()))
    {
        case = case.say(format!("Of those whose history is known, {} has the best copy.", names(&[known])));
    }
    let is_named = server.is_member() || !server.info.text("cluster_name").is_empty();
    let is_awaiting = up.iter().any(|it| it.info.is("durability_reason", "awaiting-members"));
    let all = servers.len().max(3);
    if is_named && is_awaiting && 2 * up.iter().filter(|it| has_roster(it)).count() > all {
        case =
            case.say("A majority runs, and resumes by itself ten seconds after its last start. Run doctor again then.");
    }
    if !down.is_empty() {
        case = case.say(format!("First start {}, which may have more, and run doctor again.", names(&down)));
    }
    let when = "If the missing servers are gone for good, or no copy is complete,";
    Some(match best {
        Some(best) => {
            case.say(format!("{when} run this. Writes that it lacks are lost.")).tell(best, "DURABILITY FORCE")
        }
        None => case.say(format!("{when} run DURABILITY FORCE on the server whose data you want to keep.")),
    })
}

fn diverged_files(_: &Picture, server: &Server) -> Option<Case> {
    server.info.is("durability_diverged_files", "1").then(|| {
        Case::new("Its former data are in diverged-files in its dir.".to_owned())
            .say("Read lost-writes.txt there, recover what you need, and delete that directory.")
    })
}

fn would_wait(picture: &Picture, primary: &Server) -> Option<Case> {
    // `group-weakened` covers a member.
    if !durability::is_primary(&primary.info) || primary.config.is_empty() || primary.is_member() {
        return None;
    }
    let servers = || group(picture, primary).filter(|it| durability::is_on(&it.info) && !it.config.is_empty());
    let is_synced = |it: &Server| it.config.is("appendonly", "yes") && it.config.is("appendfsync", "always");
    let manual: Vec<&Server> = servers().filter(|it| !it.config.is("durability-recovery", "automatic")).collect();
    let is_opted_out =
        |it: &Server| it.has_priority_zero() || it.myself().is_some_and(|node| node.has_flag("nofailover"));
    let fact = match servers().find(|it| is_opted_out(it)) {
        _ if servers().all(is_synced) => return None,
        _ if !manual.is_empty() => "durability-recovery is not automatic on every server.".to_owned(),
        Some(replica) => {
            format!("{} could have the best copy, and may not be promoted.", shown(&replica.address.to_string()))
        }
        None => return None,
    };
    let mut case = Case::new(fact).say("To lose nothing, set appendonly yes and appendfsync always on every server.");
    if !manual.is_empty() && manual.iter().all(|it| it.config.get("durability-recovery").is_some()) {
        case = case.say("Or let the best copy resume, without the writes that were on no disk:");
        case = manual.into_iter().fold(case, |case, it| {
            case.tell(it, "CONFIG SET durability-recovery automatic").tell(it, "CONFIG REWRITE")
        });
    }
    Some(case)
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("recovery-needed", "durability_state:outside; durability_reason:not-a-member; durability_version:3"),
    ("recovery-needed", "role:slave; durability_reason:none; durability_version:3; durability_member:1"),
    ("diverged-files", "durability_diverged_files:1"),
    ("power-failure-needs-operator", "durability_reason:none; durability-recovery=manual"),
    (
        "power-failure-needs-operator",
        "master_replid:5a; durability_reason:none; durability_witnesses:3; durability-recovery=automatic; \
         another; role:slave; master_replid:5a; durability_reason:none; durability-recovery=automatic; slave_priority:0",
    ),
];

/// Pictures in which no check finds anything.
#[cfg(test)]
pub const HEALTHY: &[&str] = &[
    "durability_state:leading; durability_reason:none; durability_version:3; appendfsync=always",
    "durability_state:leading; durability_reason:none; durability_version:3; durability-recovery=automatic",
    "master_replid:5a; durability_state:leading; durability_reason:none; durability_witnesses:3; durability-recovery=automatic; \
     another; role:slave; master_replid:5a; durability_reason:none; durability-recovery=automatic; slave_priority:0; \
     durability_member:0",
    "role:slave; durability_reason:none; durability_version:3; durability_member:1; durability_witnesses:3; \
     durability_witnesses_up:2",
];
