//! The proxy of `up --proxy`. Its configuration file is the only record of it.
//!
//! It uses the ports below those of the first node, for clients and for metrics, so that a cluster can grow upwards.

use std::path::Path;

use crate::error::Usage;
use crate::node::{Node, Program};

const NAME: &str = "proxy";

fn at(port: u16) -> Node {
    Node { program: Program::Proxy, ..Node::new(NAME, port) }
}

/// The proxy that was configured in this directory, if any.
pub fn existing(topology: &Path) -> Option<Node> {
    let files = at(0).files(topology);
    Some(Node { metrics_port: files.metrics_port(), ..at(files.port()?) })
}

/// A proxy in front of these nodes: of their Sentinels, if there are any.
pub fn new(nodes: &[Node]) -> Result<Node, Usage> {
    let port = nodes.first().map(|first| first.port - 1).filter(|&port| port > 0);
    let has_sentinels = nodes.iter().any(|node| node.program == Program::Sentinel);
    let seeds = nodes.iter().filter(|node| !has_sentinels || node.program == Program::Sentinel).take(16);
    let seeds: String = seeds
        .map(|node| format!(" 127.0.0.1:{}", node.member_ports.map_or(node.port, |[_, sentinel]| sentinel)))
        .collect();
    let mut proxy = at(port.ok_or(Usage::ProxyPort)?).with(&format!("upstream{seeds}"));
    proxy.metrics_port = nodes.first().and_then(|first| first.metrics_port?.checked_sub(1));
    let is_taken =
        |port: &u16| *port == 0 || nodes.iter().chain([&proxy]).flat_map(Node::ports).any(|taken| taken == *port);
    if let Some(port) = proxy.metrics_port.filter(is_taken) {
        return Err(Usage::MetricsPort { node: proxy.name, port: port.into() });
    }
    proxy.is_secure = nodes.iter().any(|node| node.is_secure);
    Ok(if proxy.is_secure { proxy.with("upstream-tls yes") } else { proxy })
}
