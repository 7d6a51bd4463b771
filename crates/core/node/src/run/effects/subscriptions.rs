//! What a client hears: messages on their way to it, and the end of its subscriptions.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use ::cluster::Slot;
use bytes::Bytes;
use resp::reply::Proto;
use session::pubsub::{Kind, Message, Post, What};
use session::{Client, Flag};

use super::tracking;
use crate::control::Change;
use crate::run::Executor;
use crate::server::Server;
use stats::Counters;

/// A client's subscriptions have changed: publishes their number to other threads.
pub fn note(client: &mut Client, kind: Kind) {
    client.info.subscriptions[kind as usize].store(client.subscriptions.count(kind) as u32, Ordering::Relaxed);
    client.info.set(Flag::PubSub, client.is_subscribed());
}

/// Gives a client the messages that are on their way to it. No more come for what it has just cancelled, and after the
/// confirmation none may.
pub fn hear_last(executor: &mut Executor<'_>, client: &mut Client) {
    if !client.is_subscribed() && client.tracks.is_none() {
        return;
    }
    let start = client.out.len();
    hear_now(executor, client);
    client.keep_pushed(start);
}

/// Gives a client that does not wait what others have for it.
pub(crate) fn hear_now(executor: &mut Executor<'_>, client: &mut Client) {
    let mut served = hear_all(executor, client);
    while let Some(Served { behind, .. }) = served {
        served = hear_posts(executor, client, behind);
    }
}

/// The reply of a blocked command that has been served.
pub(crate) struct Served {
    /// What is left to be sent of it.
    pub reply: Bytes,
    /// How long it was.
    pub len: usize,
    /// Whether it is an error.
    pub failed: bool,
    /// The journal offset at which it may leave.
    pub offset: u64,
    /// What comes behind it.
    pub behind: VecDeque<Post>,
}

/// Gives a client what others have put into its line; from now on they leave the sending to its thread. Answers the reply
/// of its command, if it was blocked and is no more: what comes behind that is for [`hear_posts`].
pub(crate) fn hear_all(executor: &mut Executor<'_>, client: &mut Client) -> Option<Served> {
    client.rests = false;
    let posts = client.info.line.take();
    hear_posts(executor, client, posts)
}

/// Gives a client these posts, up to the next reply.
pub(crate) fn hear_posts(
    executor: &mut Executor<'_>,
    client: &mut Client,
    mut posts: VecDeque<Post>,
) -> Option<Served> {
    while let Some(Post { what, offset }) = posts.pop_front() {
        match what {
            What::Push(push) => tracking::hear(executor, client, &push, offset),
            What::Message(message) => hear(executor, client, &message, offset),
            What::Monitored(line) if client.info.is(Flag::Monitor) => client.out.bytes.link(line),
            What::Monitored(_) => {}
            What::Served { reply, len, failed } => return Some(Served { reply, len, failed, offset, behind: posts }),
            What::Rest(bytes) => client.out.bytes.link(bytes),
        }
    }
    None
}

/// Gives a client a message. One that has come too late is dropped where it could be taken for a reply.
pub(crate) fn hear(executor: &mut Executor<'_>, client: &mut Client, message: &Message, offset: u64) {
    if client.out.is_resp3() || client.subscriptions.contains(message.kind, &message.name) {
        executor.hold_output(client, client.out.len(), offset);
        client.out.bytes.link(message.bytes(client.out.proto).clone());
    }
}

/// Tells a client what has become of a subscription.
pub fn confirm(client: &mut Client, word: &[u8], name: Option<&[u8]>, kind: Kind) {
    let count = client.subscription_count(kind);
    let start = client.out.len();
    client.out.push(3);
    client.out.bulk(word);
    match name {
        Some(name) => client.out.bulk(name),
        None => client.out.null(),
    }
    client.out.integer(count as i64);
    client.keep_pushed(start);
}

/// A shard channel has left this node: the client is told that its subscription has ended.
pub(crate) fn shard_lost(client: &mut Client, channel: &[u8]) {
    if client.subscriptions.remove(Kind::Shard, channel) {
        client.info.deregister(session::pubsub::subscription_bytes(channel));
        confirm(client, Kind::Shard.unsubscribe_word(), Some(channel), Kind::Shard);
        // No command is at work whose reply could be taken back.
        client.forget_pushed();
        note(client, Kind::Shard);
    }
}

/// Cancels all subscriptions without a word (RESET, a closed connection).
pub fn unsubscribe_all(executor: &mut Executor<'_>, client: &mut Client) {
    let subscriptions = std::mem::take(&mut client.subscriptions);
    for kind in [Kind::Channel, Kind::Pattern, Kind::Shard] {
        for name in subscriptions.names(kind) {
            executor.server.pubsub.unsubscribe(kind, name, client.info.id);
            client.info.deregister(session::pubsub::subscription_bytes(name));
        }
        note(client, kind);
    }
}

/// Gives a message of a shard channel to its subscribers here, at the cost of the channel's slot; returns how many.
pub(crate) fn deliver_shard(server: &Server, by: &Counters, channel: &[u8], message: &[u8], offset: u64) -> usize {
    let mut bytes = 0;
    let reached = server.pubsub.publish_shard(channel, message, &mut |who, message| {
        // It is as long in either protocol.
        bytes += message.bytes(Proto::Resp2).len() as u64;
        who.line.put(What::Message(message.clone()), offset);
        server.clients.owed(by).add(who);
    });
    if bytes > 0
        && let Some(node) = &server.cluster
        && server.control.load().config.cluster.slot_stats_enabled
    {
        node.stats.of(Slot::of(channel)).add_out(bytes);
    }
    reached
}

/// Ends MONITOR for a client (RESET, a closed connection). The lines under way still come, and are dropped.
pub fn leave_monitor(executor: &mut Executor<'_>, client: &mut Client) {
    if client.info.is(Flag::Monitor) {
        client.info.set(Flag::Monitor, false);
        let id = client.id();
        executor.later(Change::new(move |control| {
            control.monitors = control.monitors.iter().filter(|monitor| monitor.client != id).cloned().collect();
        }));
    }
}
