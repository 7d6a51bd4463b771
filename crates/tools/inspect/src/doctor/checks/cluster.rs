//! Whether the cluster serves every key.

use client::Address;
use cluster_admin::{Node, Slot};

use super::Gravity::{Danger, Warning};
use super::group::{covers, weaker_settings};
use super::{Case, Check, Look, with_failure};
use crate::doctor::survival::cluster::VotingNodes;
use crate::picture::{Picture, Server};
use crate::slot_waits::{self, SlotWait};
use crate::text::{several, shell_word, shown};

pub const CHECKS: &[Check] = &[
    Check {
        name: "slots-uncovered",
        gravity: Danger,
        title: "Slots are not covered",
        why: "Their keys are unavailable. With cluster-require-full-coverage, the whole cluster is down.",
        look: Look::All(|picture| {
            let covered = picture.cluster()?.covered().len();
            let missing = Slot::all().count() - covered;
            (missing > 0).then(|| with_manager(picture, Case::new(format!("{missing} of 16384 slots")), "fix"))
        }),
    },
    Check {
        name: "cluster-down",
        gravity: Danger,
        title: "A node reports that the cluster is down",
        why: "It cannot reach a majority of the voters, or some slots have no working primary. Clients get CLUSTERDOWN.",
        look: Look::Data(|server| {
            let is_down = server.info.is("cluster_state", "fail") || server.info.is("serving_reason", "cluster-down");
            let remedy = "Add it to a cluster, or restore the nodes that are missing.";
            is_down.then(|| Case::new("cluster_state is fail").say(remedy))
        }),
    },
    Check {
        name: "cluster-damaged",
        gravity: Danger,
        title: "A node could not load its files",
        why: "It has no data and answers LOADING, so its shard has one copy fewer.",
        look: Look::Data(|server| {
            let files = server.info.get("cluster_damaged_files").filter(|files| !files.is_empty())?;
            Some(Case::new(shown(files)).say(
                "It refills once another node leads its shard, so start those that are down. If none can \
                 lead, its log says how to repair the file.",
            ))
        }),
    },
    Check {
        name: "nodes-failed",
        gravity: Danger,
        title: "Cluster nodes are marked FAIL or PFAIL",
        why: "A failed primary's slots are unavailable until a replica is promoted, and another failure may lose data.",
        look: Look::All(|picture| {
            let failed = Vec::from_iter(failed_nodes(picture).map(|address| with_failure(picture, &address)));
            (!failed.is_empty()).then(|| {
                Case::new(failed.join(", "))
                    .say("Restart them, or remove decommissioned nodes with `--cluster del-node`.")
            })
        }),
    },
    Check {
        name: "majority-lost",
        gravity: Danger,
        title: "Too few voters are left to elect new primaries",
        why: "A failover needs most of the votes, so the cluster stays down until they return or you replace them.",
        look: Look::All(lost_majority),
    },
    Check {
        name: "cluster-certificate-names",
        gravity: Warning,
        title: "Clients are redirected to an address that the node's certificate lacks",
        why: "Cluster clients that verify host names cannot connect to it.",
        look: Look::Data(uncertified_endpoint),
    },
    Check {
        name: "cluster-weakened",
        gravity: Warning,
        title: "A node's settings are weaker than the defaults of a named cluster",
        why: "A failure can lose acknowledged writes, or interrupt the service for longer.",
        look: Look::Data(|server| weaker_settings(server, "cluster_weakened")),
    },
    Check {
        name: "moves-interrupted",
        gravity: Warning,
        title: "Slots are migrating or importing",
        why: "A reshard is running or was interrupted. Until it finishes, multi-key commands may get TRYAGAIN.",
        look: Look::Cases(|picture| waits(picture, slot_waits::open)),
    },
    Check {
        name: "slots-waiting",
        gravity: Danger,
        title: "Slots wait for the outcome of their migration",
        why: "The other shard may own them, so this node does not serve their keys until that shard answers.",
        look: Look::Cases(|picture| waits(picture, slot_waits::in_doubt)),
    },
    Check {
        name: "slots-unrecorded",
        gravity: Warning,
        title: "A durable shard has not recorded its slots",
        why: "They are served, but do not move until every shard has confirmed them.",
        look: Look::Cases(|picture| waits(picture, slot_waits::unrecorded)),
    },
    Check {
        name: "keys-aside",
        gravity: Warning,
        title: "Keys of lost slots were set aside",
        why: "Another node now owns their slots but does not have these keys.",
        look: Look::Data(|server| {
            let keys = server.info.int("cluster_keys_set_aside").filter(|keys| *keys > 0)?;
            Some(Case::new(several(keys, "key")).tell(server, "CLUSTER ASIDE HELP"))
        }),
    },
];

/// The nodes that are marked FAIL or PFAIL.
pub fn failed_nodes(picture: &Picture) -> impl Iterator<Item = Address> {
    picture.suspected_nodes().into_iter().map(|node| Address::tcp(&node.host, node.port))
}

fn waits(picture: &Picture, of: fn(&Server) -> Vec<SlotWait>) -> Vec<Case> {
    let all = picture.data().flat_map(|server| of(server).into_iter().map(move |wait| (server, wait)));
    Vec::from_iter(all.map(|(server, wait)| Case {
        place: server.address.to_string(),
        ..Case::new(wait.fact).say(wait.condition).run(wait.command)
    }))
}

fn lost_majority(picture: &Picture) -> Option<Case> {
    if let Some(voters) = VotingNodes::of(picture.data()) {
        let case = Case::new(format!("{} of {} voting nodes are unreachable", voters.all - voters.up, voters.all)).say(
            "Restart them if you can. If they are gone for good, recover each shard that recovery-needed names, replace them in \
             the layout, and run rubellite cluster --apply, which forgets them.",
        );
        return voters.lacks_majority().then_some(case);
    }
    let cluster = picture.cluster()?;
    // A primary that answers here is only cut off from the node that reports it.
    let answers = |node: &Node| picture.data().any(|server| server.myself().is_some_and(|own| own.id == node.id));
    let is_lost = |node: &&Node| (node.has_flag("fail") || node.has_flag("fail?")) && !answers(node);
    let (lost, all) = (Vec::from_iter(cluster.owners().filter(is_lost)), cluster.owners().count());
    if lost.is_empty() || lost.len() * 2 < all {
        return None;
    }
    let case = Case::new(format!("{} of {all} primaries are unreachable", lost.len()))
        .say("Restart them if you can. Otherwise make sure that they are down, and promote a replica of each:");
    Some(lost.into_iter().fold(case, |case, primary| {
        let follows = |server: &&Server| server.myself().is_some_and(|own| own.primary.as_ref() == Some(&primary.id));
        let candidates = picture.data().filter(follows).filter(|server| !server.info.is("durability_member", "0"));
        match candidates.max_by_key(|server| server.info.offset()) {
            Some(replica) => case.tell(replica, "CLUSTER FAILOVER TAKEOVER"),
            None => case.say(format!("No replica of {} can take over.", address(primary))),
        }
    }))
}

fn uncertified_endpoint(server: &Server) -> Option<Case> {
    let (own, names) = (server.myself()?, server.certified.as_ref().filter(|names| !names.is_empty())?);
    let endpoint = match server.config.get("cluster-preferred-endpoint-type")? {
        "unknown-endpoint" => return None,
        "hostname" if !own.hostname.is_empty() => &own.hostname,
        _ => &own.host,
    };
    (!endpoint.is_empty() && !covers(names, endpoint)).then(|| {
        Case::new(format!("it is not valid for {}", shown(endpoint))).say(
            "Add that to the certificate. Or set cluster-announce-hostname to a name that it has, and \
             cluster-preferred-endpoint-type to hostname, on every node.",
        )
    })
}

fn address(node: &Node) -> String {
    shown(&node.address())
}

/// A command of the cluster manager. It is given a node that answers behind its verb.
pub fn manager(server: &Server, words: &str) -> String {
    format!("{} --cluster {words} {}", server.tool, shell_word(&server.address.to_string()))
}

fn with_manager(picture: &Picture, case: Case, words: &str) -> Case {
    match picture.data().next() {
        Some(server) => case.run(manager(server, words)),
        None => case,
    }
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("slots-uncovered", "node a h:1@2 myself,master - 0 0 1 connected 0-99"),
    ("cluster-down", "cluster_state:fail"),
    ("cluster-down", "serving_state:refuse; serving_reason:cluster-down"),
    ("cluster-damaged", "cluster_damaged_files:dump.rdb; serving_state:refuse; serving_reason:loading"),
    (
        "nodes-failed",
        "node a h:1@2 myself,master - 0 0 1 connected 0-16383; node b h:2@3 master,fail - 0 0 1 connected",
    ),
    (
        "majority-lost",
        "node a h:1@2 myself,slave b 0 0 1 connected; node b h:2@3 master,fail? - 0 0 1 connected 0-16383",
    ),
    (
        "cluster-certificate-names",
        "node a h:1@2,db1 myself,master - 0 0 1 connected 0-16383; certified db1; cluster-preferred-endpoint-type=ip",
    ),
    ("moves-interrupted", "node a h:1@2 myself,master - 0 0 1 connected 0-16383 [5->-b]"),
    (
        "slots-waiting",
        "node a h:1@2 myself,master - 0 0 1 connected 0-16383; cluster_slot_wait0:operation=export,slots=5-5,node=b",
    ),
    ("slots-unrecorded", "cluster_slots_unrecorded:count=5,node=b"),
    ("cluster-weakened", "cluster_weakened:appendfsync"),
    ("keys-aside", "cluster_keys_set_aside:4"),
];
