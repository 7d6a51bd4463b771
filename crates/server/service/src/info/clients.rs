//! `# Clients`: who is connected, and what they wait for. Counted over the clients' info.

use std::sync::atomic::Ordering;

use node::control::{Pause, PauseReason};
use session::Flag;
use structures::hash::Set;

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let (mut connected, mut replicas, mut tracking, mut subscribed, mut watching) = (0, 0, 0, 0, 0);
    let (mut recent, mut blocked) = (server.stats.recent_buffers(), Vec::new());
    server.clients.connected.visit(|info| {
        if !info.is(Flag::Disconnected) {
            connected += 1;
            replicas += usize::from(info.is(Flag::Replica));
            tracking += usize::from(info.is(Flag::Tracking));
            subscribed += usize::from(info.is(Flag::PubSub));
            watching += usize::from(info.watched.load(Ordering::Relaxed) > 0);
            recent.input = recent.input.max(info.query_used.load(Ordering::Relaxed));
            recent.output = recent.output.max(info.output.load(Ordering::Relaxed));
            blocked.extend(info.is(Flag::Blocked).then(|| info.clone()));
        }
    });
    let waits =
        Vec::from_iter(blocked.iter().filter_map(|info| info.wait.lock().clone().filter(|wait| wait.is_waiting())));
    let (mut awaited, mut awaited_if_gone) = (Set::default(), Set::default());
    for wait in &waits {
        let keys = wait.awaited().map(|key| (wait.db.0, key.bytes));
        // Readers in a group are woken when their stream is deleted.
        if wait.args.as_args().at(0).eq_ignore_ascii_case(b"xreadgroup") {
            awaited_if_gone.extend(keys.clone());
        }
        awaited.extend(keys);
    }
    page.field("connected_clients", connected - replicas);
    let links = page.server.cluster.as_ref().map_or(0, |node| node.ask(|machine| machine.links().len()));
    page.field("cluster_connections", links);
    let maxclients = page.control.config.clients.maxclients;
    page.field("maxclients", maxclients);
    page.field("client_recent_max_input_buffer", recent.input);
    page.field("client_recent_max_output_buffer", recent.output);
    page.field("blocked_clients", blocked.len());
    page.field("tracking_clients", tracking);
    page.field("pubsub_clients", subscribed);
    page.field("watching_clients", watching);
    page.field("clients_in_timeout_table", waits.iter().filter(|wait| wait.deadline.is_some()).count());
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
