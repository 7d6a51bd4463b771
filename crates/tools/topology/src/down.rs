//! `down`: stops what runs, and leaves the files.

use std::path::Path;

use crate::folder::Folder;
use crate::node::{Files, Node, Program};
use crate::{Error, probe, process, proxy, screen};

/// A node that cannot be stopped does not keep the others running.
pub fn run(path: &Path) -> Result<(), Error> {
    let folder = Folder::existing(path)?;
    let mut failed = Vec::new();
    // In the order of their start, since a primary that stops first has given its replicas everything; but before it
    // whoever would find another one.
    let mut nodes = (folder.shape.recipe().nodes)(&folder.sizes)?;
    // The primary of a group or a named cluster stops last, since it would hand over to each of the others in turn.
    let hands_over = |node: &Node| {
        let info = probe::info(node, &node.files(&folder.path)).unwrap_or_default();
        info.is("role", "master") && (node.member_ports.is_some() || !info.text("cluster_name").is_empty())
    };
    nodes.sort_by_cached_key(|node| (node.program != Program::Sentinel, hands_over(node)));
    for node in proxy::existing(&folder.path).iter().chain(&nodes) {
        match stop(node, &node.files(&folder.path)) {
            // A closed pipe must not leave the other nodes running.
            Ok(what) => _ = screen::print(&format!("{} {what}\n", node.name)),
            Err(error) => failed.push(error),
        }
    }
    failed.is_empty().ok_or(Error::Several(failed))
}

/// Returns what happened, for the output.
fn stop(node: &Node, files: &Files) -> Result<String, Error> {
    if let Some(process_id) = process::find(node, files)? {
        return process::stop(node, process_id).map(|()| format!("stopped (process {process_id})"));
    }
    match process::stranger(node, files) {
        None => Ok("was not running".to_owned()),
        // It may be this node, if the directory was moved to another file system while it ran.
        Some(stranger) if stranger.config.as_ref().is_some_and(|config| !config.exists()) => {
            Err(Error::Stranger(node.name.clone(), stranger.to_string()))
        }
        Some(stranger) => Ok(format!("has no process in this directory; {stranger}")),
    }
}
