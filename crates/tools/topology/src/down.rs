//! `down`: stops what runs, and leaves the files.

use crate::folder::Folder;
use crate::node::{Node, Program};
use crate::words::Down;
use crate::{Error, probe, process, proxy, screen};

/// A node that cannot be stopped does not keep the others running.
pub fn run(down: &Down) -> Result<(), Error> {
    let folder = Folder::existing(&down.folder)?;
    let mut failed = Vec::new();
    // In the order of their start, since a primary that stops first has given its replicas everything; but before it
    // whoever would find another one.
    let mut nodes = (folder.shape.recipe().nodes)(&folder.sizes)?;
    // A group's primary stops last, since it would hand over to each of the others in turn.
    let leads =
        |node: &Node| probe::info(node, &node.files(&folder.path)).is_some_and(|info| info.is("role", "master"));
    nodes.sort_by_cached_key(|node| (node.program != Program::Sentinel, node.member_ports.is_some() && leads(node)));
    for node in proxy::existing(&folder.path).iter().chain(&nodes) {
        let stopped = process::running(node, &node.files(&folder.path)).and_then(|found| match found {
            Some(process_id) => process::stop(node, process_id).map(|()| format!("stopped (process {process_id})")),
            None => Ok("was not running".to_owned()),
        });
        match stopped {
            Ok(what) => screen::print(&format!("{} {what}\n", node.name))?,
            Err(error) => failed.push(error),
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(Error::Several(failed)) }
}
