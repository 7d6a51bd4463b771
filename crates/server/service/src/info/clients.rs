//! `# Clients`: who is connected, and what they wait for. Counted over the clients' info.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use node::control::{Pause, PauseReason};
use session::Flag;

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let mut connected = server.clients.connected.all();
    connected.retain(|info| !info.is(Flag::Disconnected));
    let count = |flag: Flag| connected.iter().filter(|info| info.is(flag)).count();
    let max = |f: fn(&session::ClientInfo) -> u64| connected.iter().map(|info| f(info)).max().unwrap_or(0);
    let (mut awaited, mut awaited_if_gone) = (BTreeSet::new(), BTreeSet::new());
    let mut deadlines = 0;
    for info in &connected {
        if let Some(wait) = info.wait.lock().as_ref().filter(|wait| wait.is_waiting()) {
            let keys = wait.awaited().map(|key| (wait.db.0, key.bytes.to_vec()));
            // Readers in a group are told when it is gone with its stream.
            if wait.args.as_args().at(0).eq_ignore_ascii_case(b"xreadgroup") {
                awaited_if_gone.extend(keys.clone());
            }
            awaited.extend(keys);
            deadlines += usize::from(wait.deadline.is_some());
        }
    }
    page.field("connected_clients", connected.len() - count(Flag::Replica));
    let links = page.server.cluster.as_ref().map_or(0, |node| node.ask(|machine| machine.links().len()));
    page.field("cluster_connections", links);
    let maxclients = page.control.config.clients.maxclients;
    page.field("maxclients", maxclients);
    let recent = server.stats.recent_buffers();
    page.field("client_recent_max_input_buffer", recent.input.max(max(|info| info.query_used.load(Ordering::Relaxed))));
    page.field("client_recent_max_output_buffer", recent.output.max(max(|info| info.output.load(Ordering::Relaxed))));
    page.field("blocked_clients", count(Flag::Blocked));
    page.field("tracking_clients", count(Flag::Tracking));
    page.field("pubsub_clients", count(Flag::PubSub));
    page.field("watching_clients", connected.iter().filter(|info| info.watched.load(Ordering::Relaxed) > 0).count());
    page.field("clients_in_timeout_table", deadlines);
    page.field("total_watched_keys", server.engine.watched_keys());
    page.field("total_blocking_keys", awaited.len());
    page.field("total_blocking_keys_on_nokey", awaited_if_gone.len());
    paused(page);
}

fn paused(page: &mut Page<'_>) {
    let (mut reason, mut actions, mut left) = ("none", "none", 0);
    if page.control.pause != Pause::None {
        actions = if page.control.pause == Pause::All { "all" } else { "write" };
        // Of the pauses that hold up as much, the one that lasts longest.
        let strongest = PauseReason::ALL
            .into_iter()
            .map(|reason| (reason, page.control.pauses[reason as usize]))
            .filter(|(_, paused)| paused.what == page.control.pause)
            .max_by_key(|(_, paused)| paused.until);
        if let Some((because, paused)) = strongest {
            reason = because.name();
            left = (paused.until.0 - page.server.engine.now().0).max(0);
        }
    } else if page.control.cluster.as_ref().is_some_and(|view| view.pauses_writes()) {
        (reason, actions) = ("slot_migration_in_progress", "write");
    }
    page.field("paused_reason", reason);
    page.field("paused_actions", actions);
    page.field("paused_timeout_milliseconds", left);
}
