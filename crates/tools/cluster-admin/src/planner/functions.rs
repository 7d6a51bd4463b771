//! Copies function libraries to shards before these get slots. A slot migration moves only keys.

use std::collections::BTreeMap;

use super::cluster::{Cluster, is_leaving};
use super::step::{Kind, Next, step};

pub fn copy_functions(cluster: &Cluster) -> Option<Next> {
    let mut libraries = BTreeMap::new();
    for (name, code) in cluster.owners().filter_map(|owner| owner.report.functions.as_ref()).flatten() {
        libraries.entry(name).or_insert(code);
    }
    let staying = cluster.leaders().into_iter().filter(|(line, _)| !is_leaving(line));
    let mut commands = Vec::new();
    for leader in staying.filter_map(|(_, leader)| leader).filter(|leader| leader.slots() == 0) {
        let Some(own) = &leader.report.functions else { continue };
        let missing = libraries.iter().filter(|(name, code)| own.get(**name) != Some(**code));
        commands.extend(missing.map(|(_, code)| leader.send(&[&b"FUNCTION"[..], b"LOAD", b"REPLACE", &code[..]])));
    }
    step(Kind::CopyingFunctions, "copying functions to new shards", commands)
}
