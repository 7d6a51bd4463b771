//! The signs of health that the guides tell an operator to wait for. The next step relies on them, and so tests whether they are true.

use std::collections::BTreeSet;

use crate::operations::deployment::{Deployment, Info, Kind, Node};
use crate::operations::features::Feature;
use crate::operations::finding::{Checked, ensure};

pub fn is_healthy(deployment: &Deployment) -> Checked {
    let primaries = deployment.primaries();
    if deployment.is_cluster() {
        cluster_agrees(deployment)?;
    } else {
        ensure!(Health, primaries.len() == 1, "there are {} primaries", primaries.len());
    }
    if deployment.is_group() {
        let state = format!("group_state:member group_reason:none group_members:{}", members(deployment));
        deployment.all(Kind::Server).try_for_each(|member| member.shows("group", &state))?;
    }
    let mut attached = 0;
    for id in primaries {
        let (primary, replicas) = (&deployment[id], deployment.replicas_of(id));
        attached += 1 + replicas.len();
        replicas.iter().try_for_each(|id| deployment[*id].shows("replication", "master_link_status:up"))?;
        primary
            .shows("replication", &format!("connected_slaves:{} master_failover_state:no-failover", replicas.len()))?;
        if deployment.setup.has(Feature::Durability) {
            primary
                .shows("durability", &format!("durability_state:leading durability_copies:{}", 1 + replicas.len()))?;
            replicas.iter().try_for_each(|id| deployment[*id].shows("durability", "durability_member:1"))?;
            if deployment.is_group() {
                // A member that is stopped while it leaves has a vote for three more seconds, and counts as a failure.
                let count = 1 + replicas.len();
                primary
                    .shows("durability", &format!("durability_witnesses:{count} durability_witnesses_up:{count}"))?;
            }
        }
        if deployment.setup.has(Feature::Archive) {
            primary.shows("archive", "archive_state:archiving archive_last_status:ok")?;
        }
        if deployment.setup.has(Feature::Sites) {
            peer_has_everything(primary)?;
        }
        sentinels_agree(deployment, primary, replicas.len())?;
    }
    ensure!(
        Health,
        attached == deployment.all(Kind::Server).count(),
        "only {attached} servers are primaries or follow one"
    );
    deployment.all(Kind::Remote).try_for_each(peer_has_everything)?;
    deployment.members().try_for_each(Node::readyz)
}

fn members(deployment: &Deployment) -> String {
    Vec::from_iter(deployment.all(Kind::Server).map(Node::address)).join(",")
}

pub fn peer_has_everything(primary: &Node) -> Checked {
    let peers = primary.query("SITE WAIT 3000")?.integer();
    ensure!(Health, peers == 1, "the peer of {primary} is behind: {}", primary.info("sites")?.0.replace("\r\n", " "));
    Ok(())
}

fn sentinels_agree(deployment: &Deployment, primary: &Node, replicas: usize) -> Checked {
    let sentinels = deployment.all(Kind::Sentinel).count();
    let summary = format!(
        "master0:name=myprimary,status=ok,address={},slaves={replicas},sentinels={sentinels}",
        primary.address()
    );
    for sentinel in deployment.all(Kind::Sentinel) {
        sentinel.shows("sentinel", &format!("{summary} sentinel_tilt:0"))?;
        sentinel.query("SENTINEL CKQUORUM myprimary")?;
        let flags = sentinel.query("SENTINEL MASTER myprimary")?.field("flags");
        ensure!(Health, flags == "master", "{sentinel} lists the primary as {flags}");
        for replica in sentinel.query("SENTINEL REPLICAS myprimary")?.items() {
            let state = ["flags", "master-link-status"].map(|name| replica.field(name));
            ensure!(Health, state == ["slave", "ok"], "{sentinel} lists {} as {state:?}", replica.field("name"));
        }
    }
    Ok(())
}

pub fn cluster_agrees(deployment: &Deployment) -> Checked {
    let size = deployment.all(Kind::Server).count();
    let mut views = BTreeSet::new();
    for node in deployment.all(Kind::Server) {
        let nodes = node.query("CLUSTER NODES")?.text();
        ensure!(Health, nodes.lines().count() == size, "{node} knows {} of {size} nodes", nodes.lines().count());
        let mut view = BTreeSet::new();
        for line in nodes.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            let is_up =
                ["master", "slave"].contains(&words[2].trim_start_matches("myself,")) && words[7] == "connected";
            ensure!(Health, is_up, "{node} lists {line}");
            view.insert(format!("{} {} {}", words[0], words[3], words[8..].join(" ")));
        }
        views.insert(view);
        let info = Info(node.query("CLUSTER INFO")?.text());
        ensure!(Health, info.get("cluster_state") == "ok", "{node} reports that the cluster is down");
    }
    ensure!(Health, views.len() == 1, "the nodes disagree on roles or slots: {views:?}");
    Ok(())
}

/// The role, durability state and warnings of each running server, to explain a finding.
pub fn summary(deployment: &Deployment) -> String {
    let describe = |node: &Node| {
        let info = node.info("replication durability group").map_or_else(
            |finding| finding.detail,
            |info| {
                ["role", "durability_state", "durability_reason", "group_reason"].map(|field| info.get(field)).join(" ")
            },
        );
        format!("\n        {node}: {}; {}", info.trim_end(), node.warnings())
    };
    deployment.all(Kind::Server).filter(|node| node.is_running()).map(describe).collect()
}
