//! The servers of a directory, for `rubellite status`.

use std::path::Path;

use operate::Local;

use crate::folder::Folder;
use crate::node::Node;
use crate::{Error, probe, process, proxy};

pub fn servers(path: &Path) -> Result<Vec<Local>, Error> {
    let folder = Folder::existing(path)?;
    let local = |node: Node| {
        let files = node.files(&folder.path);
        Ok(Local { access: probe::access(&node, &files)?, process_id: process::find(&node, &files)?, name: node.name })
    };
    (folder.shape.recipe().nodes)(&folder.sizes)?.into_iter().chain(proxy::existing(&folder.path)).map(local).collect()
}
