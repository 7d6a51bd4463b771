//! `--print`: the layout of a running cluster, including the nodes that are down.

use std::collections::BTreeMap;
use std::io::{self, Write};

use client::Address;
use cluster_admin::apply::{endpoint, read};
use cluster_admin::execute::block_on;
use cluster_admin::layout::{Layout, Line};
use cluster_admin::{Node, NodeId, Slot};
use inspect::access::Access;
use inspect::text::shown;

use super::network::Connections;
use crate::error::Error::Usage;
use crate::error::Result;
use crate::screen;

pub fn run(access: &Access) -> Result<()> {
    let address = access.server.address();
    let seed = Layout { lines: vec![Line { number: 1, addresses: vec![address.clone()] }], ..Layout::default() };
    let survey = block_on(read(&mut Connections::new(access), &seed));
    let report = &survey.listed().next().expect("the seed is listed").report;
    if report.nodes.len() < 2 {
        let reason = if report.nodes.is_empty() { report.error.as_str() } else { "it has not joined a cluster" };
        return Err(Usage(shown(&format!("{address}: {reason}"))));
    }
    let mut shards: BTreeMap<&NodeId, Vec<&Node>> = BTreeMap::new();
    for node in report.nodes.iter().filter(|node| !node.has_flag("handshake")) {
        if node.has_flag("noaddr") {
            let id = shown(node.id.as_str());
            let _ =
                writeln!(io::stderr(), "Warning: node {id} is left out, because another server has its address now.");
        } else {
            shards.entry(survey.shard_of(&node.id)).or_default().push(node);
        }
    }
    // The order depends on neither roles nor IDs, so a failover does not change the output.
    let mut lines = Vec::from_iter(shards.values().map(|nodes| {
        let mut addresses = Vec::from_iter(nodes.iter().map(|node| endpoint(node)));
        addresses.sort();
        addresses
    }));
    lines.sort();
    for line in lines {
        screen::print(&format!("{}\n", shown(&Vec::from_iter(line.iter().map(Address::to_string)).join(" "))))?;
    }
    let even = Slot::COUNT / shards.len().max(1);
    let slots = |nodes: &Vec<&Node>| nodes.iter().map(|node| node.slots.len()).sum::<usize>();
    if shards.values().any(|nodes| slots(nodes).abs_diff(even) > even / 50 + 1) {
        screen::print("# The shards have unequal numbers of slots. To keep that, add the line: balance manual\n")?;
    }
    Ok(())
}
