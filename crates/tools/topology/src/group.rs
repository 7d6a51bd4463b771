//! A folder that `up` has made, for programs that look after what runs there.

use std::path::Path;

use crate::folder::Folder;
use crate::node::{Files, Node};
pub use crate::options::FOLDER;
use crate::{Error, process, relocate};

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
        for node in &nodes {
            // In a copy, the ports may belong to the original's nodes.
            let files = node.files(&folder.path);
            if let (None, Some(stranger)) = (process::find(node, &files)?, process::stranger(node, &files)) {
                return Err(Error::Stranger(node.name.clone(), stranger.to_string()));
            }
        }
        let nodes = nodes.into_iter().map(|node| (node.files(&folder.path), node)).map(|(files, node)| (node, files));
        Ok(Group { nodes: nodes.collect(), _folder: folder })
    }

    /// Ends the process of a node, and starts one of this program in its place.
    pub fn restart(&self, at: usize) -> Result<(), Error> {
        let Some((node, files)) = self.nodes.get(at) else { return Ok(()) };
        relocate::relocate(files)?;
        if let Some(process_id) = process::find(node, files)? {
            process::stop(node, process_id)?;
        }
        process::start(node, files)
    }
}
