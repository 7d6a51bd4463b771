//! `--cluster call` and `--cluster set-timeout`: the same command to every node.

use super::cluster::{Cluster, call as send};
use super::{FAILED, Manager};
use crate::failure::{Failure, fatal};
use crate::format::{self, Delimiters};
use crate::{history, screen};
use arguments::number::leading_int;

/// A node that takes less for a sign of death will see it everywhere.
const LOWEST_TIMEOUT_MS: i64 = 100;

/// As in Redis, the exit code does not depend on the nodes. With `-e` it is 1 unless every node has run the command.
pub fn call(manager: &Manager) -> Result<(), Failure> {
    let words = &manager.request.words;
    let (host, port) = manager.place(&words[..1])?;
    let mut cluster = Cluster::load(manager, &host, port, true)?;
    let command = &words[1..];
    manager.info(">>> Calling")?;
    let mut line = Vec::new();
    let shown = if history::is_sensitive(command) { 1 } else { command.len() };
    for word in &command[..shown] {
        line.push(b' ');
        line.extend_from_slice(word);
    }
    if shown < command.len() {
        line.extend_from_slice(b" (redacted)");
    }
    line.push(b'\n');
    screen::print(&line)?;
    let mut has_failed = false;
    for node in cluster.picture.nodes.clone() {
        let is_left_out = manager.request.primaries_only && node.primary.is_some()
            || manager.request.replicas_only && node.primary.is_none();
        if is_left_out {
            continue;
        }
        let place = node.address();
        let reply = cluster.link(&node.id).map(|link| link.call(command));
        let Some(Ok(reply)) = reply else {
            has_failed = true;
            let cause = if node.reachable { "" } else { " It is unreachable, and was skipped." };
            manager.print(&format!("{place}: Failed!{cause}\n"))?;
            continue;
        };
        has_failed |= reply.as_error().is_some();
        let mut line = format!("{place}: ").into_bytes();
        line.extend(format::plain(&reply, Delimiters { element: b"\n", reply: b"\n" }));
        line.push(b'\n');
        screen::print(&line)?;
    }
    if has_failed && manager.options.exit_on_error { Err(FAILED) } else { Ok(()) }
}

pub fn set_timeout(manager: &Manager) -> Result<(), Failure> {
    let (host, port) = manager.place(&manager.request.words[..1])?;
    let timeout_ms = leading_int(&manager.request.words[1]);
    if timeout_ms < LOWEST_TIMEOUT_MS {
        return Err(fatal("Setting a node timeout of less than 100 milliseconds is a bad idea."));
    }
    let mut cluster = Cluster::load(manager, &host, port, false)?;
    manager.info(">>> Reconfiguring node timeout in every cluster node...\n")?;
    let (mut good, mut bad) = (0, 0);
    let timeout_ms = timeout_ms.to_string();
    for node in cluster.picture.nodes.clone() {
        let place = node.address();
        let Some(link) = cluster.link(&node.id) else { continue };
        let set = send(link, &["CONFIG", "SET", "cluster-node-timeout", &timeout_ms]);
        match set.and_then(|_| send(link, &["CONFIG", "REWRITE"])) {
            Ok(_) => {
                manager.warn(&format!("*** New timeout set for {place}\n"))?;
                good += 1;
            }
            Err(refusal) => {
                manager.error(&format!("ERR setting node-timeout for {place}: {}\n", refusal.text()))?;
                bad += 1;
            }
        }
    }
    manager.info(&format!(">>> New node timeout set. {good} OK, {bad} ERR.\n"))
}
