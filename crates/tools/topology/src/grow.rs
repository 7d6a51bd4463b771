//! A cluster takes in new nodes: as primaries until there are as many as were asked for, then as replicas of whoever has the fewest.
//!
//! The cluster manager does it, `rubellite cli --cluster`, so that slots move as they do by hand, with their keys and under load.
//! What was interrupted is finished by the next `up`: `add-node` resumes, and a primary without slots is given some.

use std::process::{Command, Stdio};

use crate::Error;
use crate::node::{Files, Node};
use crate::shape::{Sizes, cluster};

/// Adds the nodes from `members` on.
pub fn grow(sizes: &Sizes, nodes: &[Node], files: &[Files], members: usize) -> Result<(), Error> {
    let picture = cluster::connect(nodes, files)?.picture;
    let entrance = picture.nodes[0].address();
    let (mut primaries, mut has_empty_primary) = (0, false);
    for (at, node) in picture.nodes.iter().enumerate() {
        let is_new = at >= members && node.slots.is_empty() && !node.is_replica();
        let is_replica = node.is_replica() || is_new && primaries >= sizes.primaries;
        if is_new && (is_replica || picture.is_alone(&node.id)) {
            let address = node.address();
            let words = ["add-node", &address, &entrance].into_iter().chain(is_replica.then_some("--cluster-replica"));
            manage(&words.collect::<Vec<_>>(), &files[at])?;
        }
        primaries += u16::from(!is_replica);
        has_empty_primary |= !is_replica && node.slots.is_empty();
    }
    if has_empty_primary {
        manage(&["rebalance", &entrance, "--cluster-use-empty-primaries"], &files[0])?;
    }
    Ok(())
}

/// Runs the manager, and gives its last lines where it fails.
fn manage(words: &[&str], files: &Files) -> Result<(), Error> {
    let failed = Error::system("cannot start the cluster manager");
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
    Err(Error::Command { command: words.join(" "), output: last })
}
