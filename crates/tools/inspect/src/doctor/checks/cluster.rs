//! Whether the cluster serves every key, and would do so without any one of its machines.

use cluster_admin::{Node, Picture as Cluster, Slot};

use super::Gravity::{Danger, Warning};
use super::{Case, Check, Look};
use crate::picture::{Picture, Server};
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
        why: "It cannot reach a majority of primaries, or some slots have no working primary. Clients get CLUSTERDOWN.",
        look: Look::Data(|server| {
            let state = server.info.get("cluster_state")?;
            (state != "ok")
                .then(|| Case::new(format!("cluster_state is {}", shown(state))).tell(server, "CLUSTER INFO"))
        }),
    },
    Check {
        name: "nodes-failed",
        gravity: Danger,
        title: "Cluster nodes are marked FAIL or PFAIL",
        why: "A failed primary's slots are unavailable until a replica is promoted, and another failure may lose data.",
        look: Look::All(|picture| {
            let nodes = &picture.data().find(|server| !server.nodes.is_empty())?.nodes;
            let failed: Vec<String> =
                nodes.iter().filter(|node| node.has_flag("fail") || node.has_flag("fail?")).map(address).collect();
            (!failed.is_empty()).then(|| {
                Case::new(failed.join(", "))
                    .say("Restart them, or remove decommissioned nodes with `--cluster del-node`.")
            })
        }),
    },
    Check {
        name: "moves-interrupted",
        gravity: Warning,
        title: "Slots are migrating or importing",
        why: "A reshard is running or was interrupted. Until it finishes, multi-key commands may get TRYAGAIN.",
        look: Look::Data(|server| {
            let own = server.nodes.iter().find(|node| node.has_flag("myself"))?;
            let open = own.migrating.len() + own.importing.len();
            (open > 0).then(|| {
                Case::new(format!("{open} open slots")).say("If no reshard is running:").run(manager(server, "fix"))
            })
        }),
    },
    Check {
        name: "primary-alone",
        gravity: Warning,
        title: "A primary with slots has no replica",
        why: "If it fails, its slots are unavailable until it recovers.",
        look: Look::All(|picture| {
            let cluster = picture.cluster()?;
            let has_replica = |id| {
                let replicas = || cluster.nodes.iter().filter(|node| node.is_replica() && !node.has_flag("fail"));
                replicas().any(|replica| replica.primary.as_ref() == Some(id))
            };
            let alone = cluster.primaries().filter(|node| !node.slots.is_empty() && !has_replica(&node.id));
            let alone: Vec<String> = alone.map(address).collect();
            let case = Case::new(alone.join(", "));
            let words = "add-node <new-host:port>";
            (!alone.is_empty())
                .then(|| with_manager(picture, case, words))
                .map(|case| case.say("Add --cluster-replica to that command, or restart a failed node of this shard."))
        }),
    },
    Check {
        name: "few-primaries",
        gravity: Warning,
        title: "The cluster has fewer than three primaries",
        why: "If one fails, no majority remains to authorize a failover.",
        look: Look::All(|picture| {
            let primaries = picture.cluster()?.primaries().filter(|node| !node.slots.is_empty()).count();
            let case = Case::new(format!("{primaries} primaries with slots"));
            (1..3).contains(&primaries).then(|| with_manager(picture, case, "add-node <new-host:port>"))
        }),
    },
    Check {
        name: "one-host",
        gravity: Warning,
        title: "A primary and all of its replicas are on one host",
        why: "If that host fails, the whole shard is unavailable.",
        look: Look::All(|picture| {
            let shared =
                picture.cluster().map_or_else(|| groups_on_one_host(picture), |cluster| shards_on_one_host(&cluster));
            (!shared.is_empty()).then(|| Case::new(shared.join(", ")).say("Move the replicas to other hosts."))
        }),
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

fn shards_on_one_host(cluster: &Cluster) -> Vec<String> {
    let shares = |primary: &&Node| {
        let mut replicas = cluster.nodes.iter().filter(|node| node.primary.as_ref() == Some(&primary.id)).peekable();
        replicas.peek().is_some() && replicas.all(|replica| replica.host == primary.host)
    };
    cluster.primaries().filter(shares).map(address).collect()
}

/// The same for the primaries that Sentinels monitor.
fn groups_on_one_host(picture: &Picture) -> Vec<String> {
    let shares = |primary: &&Server| {
        let mut watched = picture.sentinels().flat_map(|sentinel| &sentinel.watched);
        let Some(entry) = watched.find(|entry| entry.is("runid", primary.info.text("run_id"))) else { return false };
        let mut replicas = primary.info.numbered("slave").peekable();
        replicas.peek().is_some() && replicas.all(|(_, replica)| replica.is("ip", entry.text("ip")))
    };
    picture.data().filter(shares).map(|primary| shown(&primary.address.to_string())).collect()
}

fn address(node: &Node) -> String {
    shown(&node.address())
}

/// A command of the cluster manager. It is given a node that answers behind its verb.
fn manager(server: &Server, words: &str) -> String {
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
    (
        "nodes-failed",
        "node a h:1@2 myself,master - 0 0 1 connected 0-16383; node b h:2@3 master,fail - 0 0 1 connected",
    ),
    ("moves-interrupted", "node a h:1@2 myself,master - 0 0 1 connected 0-16383 [5->-b]"),
    ("primary-alone", "node a h:1@2 myself,master - 0 0 1 connected 0-16383"),
    ("few-primaries", "node a h:1@2 myself,master - 0 0 1 connected 0-16383"),
    ("one-host", "node a h:1@2 myself,master - 0 0 1 connected 0-16383; node b h:2@3 slave a 0 0 1 connected"),
    ("one-host", "slave0:ip=h,port=2,state=online; another; sentinel; watched runid=a ip=h port=1"),
    ("keys-aside", "cluster_keys_set_aside:4"),
];
