//! A cluster takes in new nodes: as primaries until there are as many as were asked for, then as replicas of whoever has the fewest.
//!
//! The cluster manager does it, `rubellite cli --cluster`, so that slots move as they do by hand, with their keys and under load.
//! What was interrupted is finished by the next `up`: a node that knows others has joined, and a primary without slots is given some.

use std::process::{Command, Stdio};

use client::os_text;

use crate::facts;
use crate::node::{Files, Node};
use crate::shape::Sizes;

/// The nodes from `members` on join. The error is for people.
pub fn grow(sizes: &Sizes, nodes: &[Node], files: &[Files], members: usize) -> Result<(), String> {
    let (Some(first), Some(its_files)) = (nodes.first(), files.first()) else { return Ok(()) };
    let entrance = format!("127.0.0.1:{}", first.port);
    for (at, (node, own)) in nodes.iter().zip(files).enumerate().skip(members) {
        if known(node, own)?.len() > 1 {
            continue;
        }
        let primaries = own_lines(&nodes[..at], files)?.iter().filter(|node| !node.is_replica()).count();
        let place = format!("127.0.0.1:{}", node.port);
        let mut words = vec!["add-node", &place, &entrance];
        if primaries >= usize::from(sizes.primaries) {
            words.push("--cluster-replica");
        }
        manage(&words, own)?;
    }
    if own_lines(nodes, files)?.iter().any(|node| !node.is_replica() && node.slots.is_empty()) {
        manage(&["rebalance", &entrance, "--cluster-use-empty-primaries"], its_files)?;
    }
    Ok(())
}

/// What each node says of itself: the others hear of a new replica a little later.
fn own_lines(nodes: &[Node], files: &[Files]) -> Result<Vec<cluster_admin::Node>, String> {
    let known: Result<Vec<_>, _> = nodes.iter().zip(files).map(|(node, files)| known(node, files)).collect();
    Ok(known?.into_iter().flatten().filter(|node| node.has_flag("myself")).collect())
}

/// Whom a node knows, itself included.
fn known(node: &Node, files: &Files) -> Result<Vec<cluster_admin::Node>, String> {
    let silent = || format!("{} is unreachable", node.name);
    let reply = facts::connect(node, files).ok_or_else(silent)?.call(&["CLUSTER", "NODES"]);
    let reply = reply.map_err(|_| silent())?;
    cluster_admin::Node::parse_all(&reply).map_err(|_| format!("{} is not a cluster node", node.name))
}

/// Runs the manager, and gives its last lines where it fails.
fn manage(words: &[&str], files: &Files) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("cannot start the cluster manager: {}", os_text(&error));
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.args(["cli", "--no-auth-warning"]);
    if let Some(tls) = files.tls() {
        let files = [("--cacert", tls.ca_file), ("--cert", tls.cert_file), ("--key", tls.key_file)];
        command.arg("--tls");
        for (flag, file) in files {
            command.arg(flag).arg(file.unwrap_or_default());
        }
    }
    command.arg("--cluster").args(words).arg("--cluster-yes").stdin(Stdio::null());
    if let Some(password) = files.password() {
        let password = String::from_utf8_lossy(&password).into_owned();
        command.env("REDISCLI_AUTH", &password).env("VALKEYCLI_AUTH", password);
    }
    let output = command.output().map_err(failed)?;
    if output.status.success() {
        return Ok(());
    }
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said).into_owned();
    let lines: Vec<&str> = said.lines().filter(|line| !line.trim().is_empty()).collect();
    let last = lines[lines.len().saturating_sub(crate::process::LAST_WORDS)..].join("\n");
    Err(format!("{} failed:\n{last}", words.join(" ")))
}
