//! The proxy of `up --proxy`. Its configuration file is the only record of it.
//!
//! It uses the port below the first node, so that a cluster can grow upwards.

use std::path::Path;

use crate::facts::{Facts, Role};
use crate::node::{Node, Program};

const NAME: &str = "proxy";

fn at(port: u16) -> Node {
    Node { program: Program::Proxy, ..Node::new(NAME, port) }
}

/// The proxy that was configured in this directory, if any.
pub fn existing(topology: &Path) -> Option<Node> {
    at(0).files(topology).port().map(at)
}

/// A proxy in front of these nodes: of their Sentinels, if there are any.
pub fn new(nodes: &[Node]) -> Result<Node, String> {
    let port = nodes.first().map(|first| first.port - 1).filter(|&port| port > 0);
    let has_sentinels = nodes.iter().any(|node| node.program == Program::Sentinel);
    let seeds = nodes.iter().filter(|node| !has_sentinels || node.program == Program::Sentinel).take(16);
    let seeds: String = seeds.map(|node| format!(" 127.0.0.1:{}", node.port)).collect();
    let mut proxy = at(port.ok_or("the proxy uses the port below --base-port")?).with(&format!("upstream{seeds}"));
    proxy.is_secure = nodes.iter().any(|node| node.is_secure);
    Ok(if proxy.is_secure { proxy.with("upstream-tls yes") } else { proxy })
}

/// What keeps a proxy that answers from serving all requests.
pub fn lacks(facts: &Facts) -> Option<String> {
    match &facts.role {
        Role::Proxy { status } => (status != "ok").then(|| format!("is not ready: {status}")),
        _ => Some("is not a proxy".to_owned()),
    }
}
