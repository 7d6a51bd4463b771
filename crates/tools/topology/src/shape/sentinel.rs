//! One primary, its replicas, and three Sentinels that watch them: what a production installation has on three hosts.
//!
//! The servers are those of [`primary_replica`](super::primary_replica). A Sentinel is well when it reaches the primary and
//! knows all replicas and all other Sentinels; whichever server is the primary by then.

use discovery::Fields;

use super::{Recipe, Sizes, primary_replica};
use crate::error::Usage;
use crate::node::{Node, Program};
use crate::probe::{self, Answers};

pub const RECIPE: Recipe = Recipe {
    sizes: Sizes { base_port: 7000, sites: 1, primaries: 1, replicas: 2, named_by_role: false },
    nodes,
    form: None,
    lacks,
    hints,
};

/// The fewest that can lose one and still have a majority.
const SENTINELS: u16 = 3;

/// What clients call the primary.
pub const NAME: &str = "myprimary";

fn nodes(sizes: &Sizes) -> Result<Vec<Node>, Usage> {
    let count = u32::from(sizes.replicas) + 1 + u32::from(SENTINELS);
    // All ports are looked at before the first is given out.
    let ports: Vec<u16> = sizes.ports(count)?.collect();
    let mut nodes = primary_replica::nodes(sizes)?;
    let primary = sizes.base_port;
    let quorum = SENTINELS / 2 + 1;
    for (number, port) in (1..).zip(&ports[nodes.len()..]) {
        let node = Node::sentinel(&format!("sentinel-{number}"), *port)
            .with(&format!("sentinel monitor {NAME} 127.0.0.1 {primary} {quorum}"))
            .with(&format!("sentinel down-after-milliseconds {NAME} 5000"))
            .with(&format!("sentinel failover-timeout {NAME} 60000"));
        nodes.push(node);
    }
    Ok(nodes)
}

fn servers(nodes: &[Node]) -> usize {
    nodes.iter().filter(|node| node.program == Program::Server).count()
}

fn lacks(at: usize, nodes: &[Node], answers: &Answers) -> Option<String> {
    let servers = servers(nodes);
    if at < servers {
        return primary_replica::lacks(at, &nodes[..servers], &answers[..servers]);
    }
    let info = answers[at].as_ref()?;
    if !info.is_sentinel() {
        return Some("is not a Sentinel".to_owned());
    }
    unknown(info, servers as u64 - 1, (nodes.len() - servers) as u64)
}

/// What a Sentinel does not know yet of a primary with so many replicas and Sentinels.
pub fn unknown(info: &Fields, all_replicas: u64, all_sentinels: u64) -> Option<String> {
    let group = probe::monitored(info).unwrap_or_default();
    let (replicas, sentinels) = (info.number(probe::HEALTHY_REPLICAS), group.number("sentinels"));
    if !group.is("status", "ok") {
        return Some("cannot reach the primary".to_owned());
    }
    (replicas < all_replicas || sentinels < all_sentinels)
        .then(|| format!("knows {replicas} of {all_replicas} replicas, {sentinels} of {all_sentinels} Sentinels"))
}

fn hints(nodes: &[Node], answers: &Answers) -> Vec<String> {
    let Some(first) = nodes.get(servers(nodes)) else { return Vec::new() };
    let port = first.port;
    let group = answers.iter().flatten().find_map(probe::monitored).unwrap_or_default();
    let primary = discovery::HostPort::parse(group.text("address")).map(|primary| primary.port);
    let mut hints = vec![format!("-p {port} SENTINEL GET-PRIMARY-ADDR-BY-NAME {NAME}")];
    hints.extend(primary.map(|primary| format!("-p {primary} SET greeting hello")));
    hints.push(format!("-p {port} SENTINEL REPLICAS {NAME}"));
    hints.push(format!("-p {port} SENTINEL FAILOVER {NAME}"));
    hints
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::answer;

    fn all() -> Vec<Node> {
        nodes(&Sizes { base_port: 9000, ..RECIPE.sizes }).unwrap()
    }

    fn sentinel(status: &str, replicas: usize, sentinels: usize) -> Option<Fields> {
        let group = format!("name=myprimary,status={status},address=127.0.0.1:9001,slaves=2,sentinels={sentinels}");
        answer(&format!("redis_mode:sentinel master0:{group} healthy_replicas:{replicas}"))
    }

    #[test]
    fn sentinels_come_behind_the_servers() {
        let nodes = all();
        let names: Vec<(&str, u16)> = nodes.iter().map(|node| (node.name.as_str(), node.port)).collect();
        let (servers, sentinels) = names.split_at(3);
        assert_eq!(servers, [("server-1", 9000), ("server-2", 9001), ("server-3", 9002)]);
        assert_eq!(sentinels, [("sentinel-1", 9003), ("sentinel-2", 9004), ("sentinel-3", 9005)]);
        assert_eq!(nodes[5].directives[0], "sentinel monitor myprimary 127.0.0.1 9000 2");
        assert!(super::nodes(&Sizes { base_port: 65532, ..RECIPE.sizes }).is_err());
    }

    #[test]
    fn it_is_formed_when_everyone_knows_everyone() {
        let nodes = all();
        let replica = || answer("role:slave");
        let servers = || vec![replica(), answer("role:master"), replica()];
        let lacking = |sentinels: [Option<Fields>; 3]| -> Vec<usize> {
            let answers: Vec<Option<Fields>> = servers().into_iter().chain(sentinels).collect();
            (0..6).filter(|&at| answers[at].is_none() || lacks(at, &nodes, &answers).is_some()).collect()
        };
        let full = || sentinel("ok", 2, 3);
        assert_eq!(lacking([full(), None, sentinel("ok", 2, 2)]), [4, 5]);
        assert_eq!(lacking([sentinel("ok", 1, 3), full(), full()]), [3]);
        assert!(lacking([full(), full(), full()]).is_empty());
        let down = sentinel("sdown", 2, 3);
        assert_eq!(lacking([down, full(), full()]), [3]);
        let answers: Vec<Option<Fields>> = servers().into_iter().chain([full(), full(), full()]).collect();
        assert_eq!(hints(&nodes, &answers)[1], "-p 9001 SET greeting hello");
    }
}
