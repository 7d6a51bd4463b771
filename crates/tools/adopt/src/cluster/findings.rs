//! What may not fit in a cluster alone, and which of its nodes get one of ours.

use std::collections::BTreeSet;
use std::path::Path;

use client::Address;
use cluster_admin::Node;
use cluster_admin::health::{open_slots, uncovered};
use inspect::picture::Server;
use inspect::text::several;
use operate::finding::{Finding, blocking};

use super::members::own;
use crate::deployment::Deployment;
use crate::error::{Error, Result};

/// The nodes that answer. Those that do not are a finding.
pub fn members(deployment: &Deployment) -> Result<Vec<Address>> {
    Ok(nodes(deployment).map(|(server, _)| server.address.clone()).collect())
}

/// Each node with what it says of itself.
fn nodes(deployment: &Deployment) -> impl Iterator<Item = (&Server, Node)> {
    let servers = deployment.picture.data().filter(|server| server.is_in_cluster());
    servers.filter_map(|server| Some((server, own(&server.nodes)?)))
}

/// The cluster configuration file of each old node.
pub fn rewrites(deployment: &Deployment) -> Vec<String> {
    let line = |(server, _): (&Server, Node)| {
        let file = Path::new(server.config.text("dir")).join(server.config.text("cluster-config-file"));
        format!("{} of {}: the node records its new role and the Rubellite nodes", file.display(), server.address)
    };
    nodes(deployment).map(line).collect()
}

pub fn findings(deployment: &Deployment) -> Vec<Finding> {
    let members: Vec<(&Server, Node)> = nodes(deployment).collect();
    let own = || members.iter().map(|(_, node)| node);
    let mut findings = Vec::new();
    let gone = gone(&members);
    let is_told = deployment.picture.servers.iter().any(|server| server.info.is_empty());
    if !gone.is_empty() && !is_told {
        findings.push(Finding::blocker(
            format!("unreachable nodes: {}", gone.join(", ")),
            "Their data would be missing, and they would not learn of the Rubellite nodes.",
            "Start them, or remove them: rubellite cli --cluster del-node",
        ));
    }
    let open = open_slots(own());
    if !open.is_empty() {
        findings.push(Finding::blocker(
            "a reshard is under way",
            Error::SlotsMigrating(open.to_string()).to_string(),
            "",
        ));
    }
    let gaps = uncovered(own());
    if !gaps.is_empty() {
        findings.push(Finding::blocker(
            format!("no node serves the slots {gaps}"),
            "Not all slots are covered.",
            "rubellite cli --cluster fix",
        ));
    }
    members.iter().for_each(|(server, node)| findings.extend(of_node(server, node, &members)));
    if let Some((server, _)) =
        members.iter().find(|(server, _)| server.config.is("cluster-preferred-endpoint-type", "hostname"))
    {
        findings.push(Finding::warning(
            format!("clients are redirected to hostnames, such as {}", server.config.text("cluster-announce-hostname")),
            "Each Rubellite node announces the hostname of the node that it replaces, with its own port.",
            "",
        ));
    }
    if blocking(&findings) == 0 {
        let shards = own().filter(|node| !node.is_replica() && !node.slots.is_empty()).count();
        let (shards, nodes) = (several(shards as i64, "shard"), several(members.len() as i64, "node"));
        findings.push(Finding::ok(format!("{shards} on {nodes}, every slot is served")));
    }
    findings.push(Finding::warning(
        "clients are configured with the addresses of the old nodes",
        "They discover the Rubellite nodes through the cluster, but only while an old node is running.",
        "Add Rubellite nodes to the clients' seed lists before you stop the old nodes.",
    ));
    findings
}

/// Nodes that others take for dead, or that have no address.
fn gone(members: &[(&Server, Node)]) -> Vec<String> {
    let told = members.iter().flat_map(|(server, _)| &server.nodes);
    let is_gone = |node: &&Node| ["fail", "fail?", "noaddr", "handshake"].iter().any(|flag| node.has_flag(flag));
    let name = |node: &Node| if node.host.is_empty() { node.id.to_string() } else { node.address() };
    told.filter(is_gone).map(name).collect::<BTreeSet<_>>().into_iter().collect()
}

fn of_node(server: &Server, node: &Node, members: &[(&Server, Node)]) -> Vec<Finding> {
    let (place, config) = (&server.address, &server.config);
    let is_set = |name: &str| config.get(name).is_some_and(|value| !value.is_empty() && value != "0");
    let mut findings = Vec::new();
    if !server.is_here() {
        findings.push(Finding::blocker(
            format!("{place} runs on another host, or in a container"),
            "The Rubellite nodes are started on this host.",
            "Replace its nodes one by one, as docs/guide/moving.md describes.",
        ));
    }
    if node.is_replica() && !server.info.is_linked() {
        findings.push(Finding::blocker(
            format!("the replication link of {place} is down"),
            "It is missing writes, and could not be promoted.",
            "It may be in a full sync: check again. If the link stays down, run rubellite doctor.",
        ));
    }
    let has_replica = members.iter().any(|(_, other)| other.primary.as_ref() == Some(&node.id));
    if !node.is_replica() && !node.slots.is_empty() && !has_replica {
        findings.push(Finding::warning(
            format!("{place} has no replica"),
            "There is no automatic failover for it until the Rubellite node is in sync.",
            "",
        ));
    }
    if is_set("requirepass") && !is_set("masterauth") && !is_set("primaryauth") {
        findings.push(Finding::blocker(
            format!("{place} has requirepass but no masterauth"),
            "It could not replicate from Rubellite, so a rollback would be impossible.",
            "CONFIG SET masterauth to the password of the cluster.",
        ));
    }
    if is_set("port") && is_set("tls-port") {
        findings.push(Finding::blocker(
            format!("{place} listens on both a TLS port and a plain port"),
            "A Rubellite node started by adopt gets only one of them, so the other clients could not be redirected.",
            "Move all clients to one port first, and disable the other: CONFIG SET port 0, or tls-port 0.",
        ));
    }
    for name in [
        "cluster-announce-port",
        "cluster-announce-tls-port",
        "cluster-announce-bus-port",
        "cluster-announce-client-port",
        "cluster-announce-client-tls-port",
    ] {
        if is_set(name) {
            findings.push(Finding::warning(
                format!("{place} announces another port than its own ({name})"),
                "The Rubellite node announces the port on which it listens.",
                "Make sure that clients and nodes can reach that port.",
            ));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deployment::Kind;
    use discovery::Fields;
    use inspect::picture::Picture;
    use operate::finding::Weight;

    const LINES: &str = "aa h:1@2 master - 0 0 1 connected 0-16383\nbb h:2@3 slave aa 0 0 1 connected\n";

    fn deployment(lines: &str) -> Deployment {
        let server = |port: u16, role: &str| {
            let mut server = Server::new(Address::tcp("h", port), String::new());
            server.info = Fields::of_lines(&format!("role:{role}\ncluster_enabled:1\nmaster_link_status:up"));
            server.process.set("here", "yes");
            let own = lines.replace(&format!("h:{port}@{} ", port + 1), &format!("h:{port}@{} myself,", port + 1));
            server.nodes = own.lines().filter_map(Node::parse).collect();
            server
        };
        let servers = vec![server(1, "master"), server(2, "slave")];
        Deployment { picture: Picture { servers, ..Picture::default() }, kind: Kind::Cluster }
    }

    #[test]
    fn a_whole_cluster_fits_with_all_its_nodes() {
        let whole = deployment(LINES);
        assert_eq!(members(&whole).unwrap().len(), 2);
        let found = findings(&whole);
        assert!(found[0].weight == Weight::Ok && found[0].what.starts_with("1 shard on 2 nodes"), "{found:?}");
    }

    #[test]
    fn what_is_under_way_or_broken_is_in_the_way() {
        for (from, to, expect) in [
            ("0-16383", "0-16383 [7->-bb]", "a reshard"),
            ("0-16383", "0-16382", "no node serves the slots [16383]"),
            ("slave aa 0", "slave,fail aa 0", "unreachable nodes: h:2"),
        ] {
            let found = findings(&deployment(&LINES.replace(from, to)));
            assert!(blocking(&found) > 0 && found.iter().any(|finding| finding.what.starts_with(expect)), "{found:?}");
        }
        let mut locked = deployment(LINES);
        locked.picture.servers[0].config = Fields::of_lines("requirepass:(set)\nmasterauth:");
        assert_eq!(blocking(&findings(&locked)), 1);
    }
}
