//! A directory that `up` has made, for `rubellite upgrade`.

use std::path::Path;

use inspect::access::Access;
use operate::upgrade::directory::Directory;
use operate::{Error, Result};

use crate::folder::Folder;
use crate::node::{Files, Node};
use crate::{probe, process, relocate};

struct Group {
    /// In the order in which `up` starts them.
    nodes: Vec<(Node, Files)>,
    _folder: Folder,
}

pub fn open_directory(path: &Path) -> Result<Box<dyn Directory>> {
    let folder = Folder::existing(path).map_err(Error::process)?;
    let nodes = (folder.shape.recipe().nodes)(&folder.sizes).map_err(Error::process)?;
    for node in &nodes {
        // In a copy, the ports may belong to the original's nodes.
        let files = node.files(&folder.path);
        if let (Ok(None), Some(stranger)) = (process::find(node, &files), process::stranger(node, &files)) {
            return Err(Error::process(crate::Error::Stranger(node.name.clone(), stranger.to_string())));
        }
    }
    let nodes = nodes.into_iter().map(|node| (node.files(&folder.path), node)).map(|(files, node)| (node, files));
    Ok(Box::new(Group { nodes: nodes.collect(), _folder: folder }))
}

impl Directory for Group {
    fn servers(&self) -> Result<Vec<(String, Access)>> {
        self.nodes.iter().map(|(node, files)| Ok((node.name.clone(), probe::access(node, files)?))).collect()
    }

    fn restart(&self, at: usize) -> Result<()> {
        let Some((node, files)) = self.nodes.get(at) else { return Ok(()) };
        relocate::relocate(files).map_err(Error::process)?;
        if let Some(process_id) = process::find(node, files).map_err(Error::process)? {
            process::stop(node, process_id).map_err(Error::process)?;
        }
        process::start(node, files).map_err(Error::process)
    }
}
