//! A cluster: primaries that share the slots, and replicas of each.
//!
//! The nodes start empty, and the cluster planner forms them once, with the roles that `redis-cli --cluster create` would choose. If
//! that is interrupted, the next `up` resumes it. Later changes, such as resharding and failovers, are left alone: a node is healthy
//! if it reports that every slot is served and, as a replica, has its link up.

use std::path::Path;

use client::Address;
use cluster_admin::Slot;
use cluster_admin::create::Layout;
use cluster_admin::planner::{assign, meet, replicate};
use operate::cluster::admin::Admin;

use super::{Recipe, Sizes};
use crate::error::{Error, Usage};
use crate::node::{Files, Node};
use crate::probe::{self, Answers};

pub const RECIPE: Recipe = Recipe {
    sizes: Sizes { base_port: 7000, sites: 1, primaries: 3, replicas: 1, named_by_role: false },
    nodes,
    form: Some(form),
    lacks,
    hints,
};

/// With these, a shard of a named cluster takes writes while one of its nodes is down.
pub const NAMED_REPLICAS: u16 = 2;

/// Fewer could not elect anybody when one of them fails.
const LEAST_PRIMARIES: u16 = 3;

pub fn nodes(sizes: &Sizes) -> Result<Vec<Node>, Usage> {
    if sizes.primaries < LEAST_PRIMARIES {
        return Err(Usage::TooFewPrimaries(LEAST_PRIMARIES));
    }
    let ports = sizes.ports(u32::from(sizes.primaries) * (u32::from(sizes.replicas) + 1))?;
    let nodes: Vec<Node> = (1..)
        .zip(ports)
        .map(|(number, port)| {
            Node::new(&format!("node-{number}"), port)
                .with("cluster-enabled yes")
                .with("cluster-config-file nodes.conf")
                .with("cluster-node-timeout 5000")
        })
        .collect();
    match nodes.last().and_then(|node| node.port.checked_add(discovery::BUS_PORT_OFFSET)) {
        Some(_) => Ok(nodes),
        None => Err(Usage::BusPort(discovery::BUS_PORT_OFFSET)),
    }
}

/// Makes it a named cluster if that is requested, or if the first node is configured so. The files are the only record of it.
pub fn assign_name(nodes: &mut [Node], topology: &Path, requested: Option<&str>) -> Result<(), Error> {
    let name_of = |node: &Node| String::from_utf8(node.files(topology).directive("cluster")?).ok();
    let Some(name) = requested.map(str::to_owned).or_else(|| name_of(nodes.first()?)) else { return Ok(()) };
    for node in nodes {
        let (config, directive) = (node.files(topology).config, format!("cluster {name}"));
        if requested.is_some() && config.exists() && name_of(node).as_ref() != Some(&name) {
            return Err(Error::MissingDirective { config, directive });
        }
        node.directives = vec![directive];
    }
    Ok(())
}

pub fn connect(nodes: &[Node], files: &[Files]) -> Result<Admin, Error> {
    let addresses = Vec::from_iter(nodes.iter().map(|node| Address::tcp("127.0.0.1", node.port)));
    Ok(Admin::connect(&probe::access(&nodes[0], &files[0])?, &addresses)?)
}

/// Makes a cluster of empty nodes, or finishes an interrupted attempt.
pub fn form(sizes: &Sizes, nodes: &[Node], files: &[Files]) -> Result<(), Error> {
    let mut admin = connect(nodes, files)?;
    let Layout { primaries, replicas, .. } = Layout::of(&admin.picture, usize::from(sizes.replicas));
    let shard = |primary: usize| {
        let replicas = replicas.iter().filter(|(_, of)| **of == primary).map(|(replica, _)| *replica);
        Vec::from_iter([primary].into_iter().chain(replicas))
    };
    let shards = Vec::from_iter(primaries.iter().map(|(primary, ..)| shard(*primary)));
    admin.set_epochs();
    admin.converge(&shards, |it| meet(it).or_else(|| assign(it)).or_else(|| replicate(it)))?;
    Ok(())
}

pub fn lacks(at: usize, _: &[Node], answers: &Answers) -> Option<String> {
    let info = answers[at].as_ref()?;
    // Without `cluster-require-full-coverage`, a node's state is `ok` before it has heard of all slots.
    let unknown = Slot::COUNT as i64 - info.int("cluster_slots_assigned").unwrap_or(0);
    match info.get("cluster_state") {
        None => Some("is not in cluster mode".to_owned()),
        Some("ok") => (unknown > 0).then(|| format!("knows no owner for {unknown} slots")),
        Some(_) => Some("is waiting for the cluster".to_owned()),
    }
}

fn hints(nodes: &[Node], _: &Answers) -> Vec<String> {
    let Some(port) = nodes.first().map(|node| node.port) else { return Vec::new() };
    vec![
        format!("-c -p {port} SET greeting hello"),
        format!("-c -p {port} GET greeting"),
        format!("--cluster check 127.0.0.1:{port}"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::lack;
    use e2e::{Server, ports, wait};

    #[test]
    fn every_node_is_told_that_it_is_one() {
        let six = nodes(&RECIPE.sizes).unwrap();
        assert_eq!((six.len(), six[5].port, six[5].name.as_str()), (6, 7005, "node-6"));
        assert_eq!(six[0].directives[0], "cluster-enabled yes");
        assert!(nodes(&Sizes { primaries: 2, ..RECIPE.sizes }).is_err());
        assert!(nodes(&Sizes { base_port: 55_530, ..RECIPE.sizes }).is_ok());
        assert!(nodes(&Sizes { base_port: 55_531, ..RECIPE.sizes }).is_err());
    }

    /// Six servers that do not know each other.
    fn start() -> (Vec<Server>, Vec<Node>, Vec<Files>) {
        let start = |_| {
            let bus = ports::claim().to_string();
            Server::start(&["--cluster-enabled", "yes", "--cluster-port", &bus])
        };
        let servers = Vec::from_fn(6, start);
        let nodes: Vec<Node> = servers.iter().map(|server| Node::new("node", server.port())).collect();
        let files = nodes.iter().map(|node| node.files(Path::new("/nonexistent"))).collect();
        (servers, nodes, files)
    }

    fn wait_for_three_replicas(nodes: &[Node], files: &[Files]) {
        wait::until("six nodes that are well", || {
            let answers: Vec<_> = nodes.iter().zip(files).map(|(node, files)| probe::info(node, files)).collect();
            let replicas = answers.iter().flatten().filter(|info| info.primary().is_some()).count();
            replicas == 3 && (0..6).all(|at| lack(&RECIPE, at, nodes, &answers).is_none())
        });
    }

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn nodes_become_a_cluster_once() {
        let (servers, nodes, files) = start();
        form(&RECIPE.sizes, &nodes, &files).unwrap();
        wait_for_three_replicas(&nodes, &files);
        // What has been formed is left alone.
        servers[0].run("CLUSTER DELSLOTS 0");
        form(&RECIPE.sizes, &nodes, &files).unwrap();
        assert!(!servers[0].run("CLUSTER NODES").text().contains(" 0-5460"));
    }

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn a_cluster_that_was_begun_is_finished() {
        let (servers, nodes, files) = start();
        // All slots have an owner and all nodes have met, which looks like a cluster that is well.
        for (server, slots) in servers.iter().zip(["0 5460", "5461 10922", "10923 16383"]) {
            server.connect().expect(&format!("CLUSTER ADDSLOTSRANGE {slots}"), "OK");
        }
        for (n, server) in servers.iter().enumerate() {
            server.connect().expect(&format!("CLUSTER SET-CONFIG-EPOCH {}", n + 1), "OK");
        }
        let first = connect(&nodes, &files).unwrap().picture.nodes;
        let meet = format!("CLUSTER MEET 127.0.0.1 {} {}", nodes[0].port, first[0].bus_port);
        servers[1..].iter().for_each(|server| server.connect().expect(&meet, "OK"));
        let knows_all = |server: &Server| server.run("CLUSTER INFO").text().contains("cluster_known_nodes:6\r");
        wait::until("all to know each other", || servers.iter().all(knows_all));
        form(&RECIPE.sizes, &nodes, &files).unwrap();
        wait_for_three_replicas(&nodes, &files);
    }
}
