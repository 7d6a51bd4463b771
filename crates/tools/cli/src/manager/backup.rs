//! `--cluster backup`: a snapshot of each primary, and the slots of each node.
//!
//! The shards are saved in turn, so a key that moves meanwhile may be in no file. The new files replace the earlier backup only
//! when all are complete, and no slot has moved. Files that may lack keys go into a subdirectory instead.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cluster_admin::{Node, NodeId, Picture, Slot, check};

use super::cluster::Cluster;
use super::show::flags;
use super::{FAILED, Manager};
use crate::failure::Failure;
use crate::modes::sync::{self, Download};
use crate::session::Session;

const ATTEMPTS: usize = 3;
const INCOMPLETE: &str = "incomplete";

pub fn run(manager: &Manager) -> Result<(), Failure> {
    for _ in 0..ATTEMPTS {
        if attempt(manager)? {
            return manager.good(&format!("[OK] Backup created into: {}\n", manager.word(1)));
        }
        manager.warn("*** Slots have moved during the backup, so its files were discarded.\n")?;
    }
    manager.fail("[ERR] The slots keep moving. Repeat the backup when the reshard has finished.\n")
}

/// Returns false if slots have moved, and nothing was written.
fn attempt(manager: &Manager) -> Result<bool, Failure> {
    let (host, port) = manager.place(&manager.request.words[..1])?;
    let mut cluster = Cluster::load(manager, &host, port, false)?;
    let is_good = cluster.check(false)?;
    let errors = if is_good { 0 } else { cluster.errors };
    let named = manager.word(1);
    let (mut folder, picture) = (PathBuf::from(&named), &cluster.picture);
    if !folder.is_dir() {
        return manager.fail(&format!("[ERR] {named} is not a valid directory\n"));
    }
    let lacks_shard = picture.unreachable_primaries > 0 && !check::uncovered(picture).is_empty();
    let gap = lacks_shard.then_some("a shard is unreachable");
    let gap = gap.or((!check::open_slots(picture).is_empty()).then_some("slots are open"));
    if gap.is_some() && folder.join("nodes.json").exists() {
        folder.push(INCOMPLETE);
        manager.warn(&format!("*** The backup in {named} is kept. Saving to: {}\n", folder.display()))?;
        if let Err(error) = std::fs::create_dir_all(&folder) {
            return manager.fail(&format!(
                "[ERR] Could not create {}: {}\n",
                folder.display(),
                client::os_text(&error)
            ));
        }
    }
    let path = folder.join("nodes.json");
    let primaries = picture.nodes.iter().filter(|node| node.primary.is_none());
    let files: Vec<Download> = primaries.map(|node| download(manager, node, &folder)).collect::<Result<_, _>>()?;
    if gap.is_none() && owners(picture) != owners(&Cluster::load(manager, &host, port, false)?.picture) {
        return Ok(false);
    }
    files.into_iter().try_for_each(Download::commit)?;
    let documents: Vec<String> = picture.nodes.iter().map(|node| json(node, errors)).collect();
    manager.info(&format!("Saving cluster configuration to: {}\n", path.display()))?;
    if runtime::files::replace(&path, format!("[\n{}\n]", documents.join(",\n")).as_bytes()).is_err() {
        manager.error(&format!("Could not save nodes to: {}\n", path.display()))?;
        manager.good("[ERR] Failed to back cluster!\n")?;
        return Err(FAILED);
    }
    if !is_good {
        manager.warn(
            "*** Cluster seems to have some problems, please be aware of it if you're going to restore this backup.\n",
        )?;
    }
    let folder = folder.display();
    gap.map_or(Ok(true), |gap| manager.fail(&format!("[ERR] The backup in {folder} may lack keys, because {gap}.\n")))
}

fn download(manager: &Manager, node: &Node, folder: &Path) -> Result<Download, Failure> {
    manager.info(&format!(">>> Node {} -> Saving RDB...\n", node.address()))?;
    let family = if manager.words.is_redis { "redis" } else { "valkey" };
    let file = folder.join(format!("{family}-node-{}-{}-{}.rdb", node.host, node.port, node.id));
    let mut options = manager.options.clone();
    (options.server.host, options.server.port, options.server.socket) = (node.host.clone(), node.port, None);
    let mut session = Session::new(options, manager.vocabulary);
    session.connect(true).and_then(|()| sync::download(&mut session, &file)).map_err(|_| FAILED)
}

/// What a move of keys changes. The epoch also shows a slot that has left and returned.
fn owners(picture: &Picture) -> BTreeMap<NodeId, impl PartialEq + use<>> {
    picture.owners().cloned().map(|it| (it.id, (it.slots, it.config_epoch, it.migrating, it.importing))).collect()
}

/// A node in the form in which Redis and Valkey write it.
fn json(node: &Node, errors: usize) -> String {
    let replicate = node.primary.as_ref().map_or("null".to_owned(), |primary| format!("\"{primary}\""));
    let mut text = format!(
        "  {{\n    \"name\": \"{}\",\n    \"host\": \"{}\",\n    \"port\": {},\n    \"replicate\": {replicate},\n    \"slots\": \
         [{}],\n    \"slots_count\": {},\n    \"flags\": \"{}\",\n    \"current_epoch\": {}",
        node.id,
        node.host,
        node.port,
        node.slots.to_string().replace('-', ","),
        node.slots.len(),
        flags(node),
        node.config_epoch
    );
    if errors > 0 {
        text.push_str(&format!(",\n    \"cluster_errors\": {errors}"));
    }
    for (name, open) in [("migrating", &node.migrating), ("importing", &node.importing)] {
        if !open.is_empty() {
            let entry = |(slot, other): &(Slot, NodeId)| format!("\"{slot}\": \"{other}\"");
            let entries: Vec<String> = open.iter().map(entry).collect();
            text.push_str(&format!(",\n    \"{name}\": {{{}}}", entries.join(",")));
        }
    }
    text + "\n  }"
}
