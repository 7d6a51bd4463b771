//! A folder that `up` has made, for programs that look after what runs there.

use std::path::Path;

use crate::folder::Folder;
use crate::node::{Files, Node};
use crate::process;
pub use crate::words::FOLDER;

/// The nodes of a folder. As long as this lives, `up` and `down` leave the folder alone.
#[derive(Debug)]
pub struct Group {
    /// In the order in which `up` starts them.
    pub nodes: Vec<(Node, Files)>,
    _folder: Folder,
}

impl Group {
    /// The error is a line for people.
    pub fn open(path: &Path) -> Result<Group, String> {
        let folder = Folder::open(path)?.ok_or_else(|| format!("there is no topology in {}", path.display()))?;
        let nodes = (folder.shape.recipe().nodes)(&folder.sizes)?;
        let nodes = nodes.into_iter().map(|node| (node.files(&folder.path), node)).map(|(files, node)| (node, files));
        Ok(Group { nodes: nodes.collect(), _folder: folder })
    }

    /// Ends the process of a node, and starts one of this program in its place. The error is for people.
    pub fn restart(&self, at: usize) -> Result<(), String> {
        let Some((node, files)) = self.nodes.get(at) else { return Ok(()) };
        if let Some(process_id) = process::running(node, files)? {
            process::stop(node, process_id)?;
        }
        process::start(node, files)
    }
}
