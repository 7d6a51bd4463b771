//! A folder that `up` has made, for programs that look after what runs there.

use std::path::Path;

use crate::folder::Folder;
use crate::node::{Files, Node};
pub use crate::words::FOLDER;
use crate::{Error, process};

/// The nodes of a folder. As long as this lives, `up` and `down` leave the folder alone.
#[derive(Debug)]
pub struct Group {
    /// In the order in which `up` starts them.
    pub nodes: Vec<(Node, Files)>,
    _folder: Folder,
}

impl Group {
    pub fn open(path: &Path) -> Result<Group, Error> {
        let folder = Folder::existing(path)?;
        let nodes = (folder.shape.recipe().nodes)(&folder.sizes)?;
        let nodes = nodes.into_iter().map(|node| (node.files(&folder.path), node)).map(|(files, node)| (node, files));
        Ok(Group { nodes: nodes.collect(), _folder: folder })
    }

    /// Ends the process of a node, and starts one of this program in its place.
    pub fn restart(&self, at: usize) -> Result<(), Error> {
        let Some((node, files)) = self.nodes.get(at) else { return Ok(()) };
        if let Some(process_id) = process::running(node, files)? {
            process::stop(node, process_id)?;
        }
        process::start(node, files)
    }
}
