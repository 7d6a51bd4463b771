//! A message on its way to those who have subscribed to its channel.

use std::sync::Arc;

use engine::operation::Published;
use session::pubsub::{Message, Subscriber};
use session::{Client, Flag};

use super::hooks::{NodeHooks, publish};
use super::subscriptions::deliver_shard;
use crate::feature::Event;
use crate::run::Executor;
use crate::server::Server;

/// A transaction, or a script that cannot be rolled back, sends its messages before its commit when they take more memory than this.
const MOST_QUEUED: usize = 32 << 20;

/// What PUBLISH and SPUBLISH send.
#[derive(Clone, Copy)]
pub struct Publication<'m> {
    pub channel: &'m [u8],
    pub message: &'m [u8],
    pub is_sharded: bool,
}

impl Publication<'_> {
    /// How many would hear it now.
    fn audience(&self, server: &Server) -> usize {
        let to_nobody = &mut |_: &Subscriber, _: &Arc<Message>| {};
        match self.is_sharded {
            true => server.pubsub.publish_shard(self.channel, self.message, to_nobody),
            false => server.pubsub.publish(self.channel, self.message, to_nobody),
        }
    }

    /// Gives it to its subscribers, here and on other nodes, and returns how many they are here. Inside a transaction or a script
    /// it is queued behind the keyspace events so far, and leaves with the commit.
    pub fn send(&self, executor: &mut Executor<'_>, from: &Client) -> usize {
        let Publication { channel, message, is_sharded } = *self;
        let server = executor.server;
        if !executor.commits_later() {
            // The message may announce the writes before it in the pipeline.
            let offset = from.replies.highest();
            let reached = match is_sharded {
                true => deliver_shard(server, executor.counters, channel, message, offset),
                false => publish(server, executor.counters, channel, message, offset),
            };
            self.forward(executor, from);
            return reached;
        }
        let owned = || Published { channel: channel.into(), payload: message.into(), is_sharded };
        executor.scratch.publish(owned());
        if executor.scratch.undo_bytes().is_none() {
            self.forward(executor, from);
            if executor.scratch.message_bytes() > MOST_QUEUED {
                send_queued(executor);
            }
        } else if server.cluster.is_some()
            || server.features.shadows.is_some()
            || channel == authority::hello::HELLO_CHANNEL
        {
            executor.scripts.unsent.push(owned());
        }
        self.audience(server)
    }

    /// Gives it to those who are not subscribers of this server.
    fn forward(&self, executor: &mut Executor<'_>, from: &Client) {
        if self.channel == authority::hello::HELLO_CHANNEL && !self.is_sharded {
            let (server, control) = (executor.server, executor.control());
            server.watched.hear(&*server.host, &control, server.sentinel_time(), &from.info, self.message);
        }
        if executor.server.features.shadows.is_some() && from.peer_link.is_none() {
            let Publication { channel, message, is_sharded } = *self;
            executor.server.notify(Event::Published { channel, message, is_sharded });
        }
        self.tell_cluster(executor, from);
    }

    /// Sends it to the other nodes, if this is one: replicas are among them. What came from a primary has reached them already.
    fn tell_cluster(&self, executor: &mut Executor<'_>, from: &Client) {
        let server = executor.server;
        if let Some(node) = &server.cluster
            && !from.info.is(Flag::Primary)
        {
            node.with(|machine, out| machine.publish(node.now(), self.channel, self.message, self.is_sharded, out));
            server.host.wake_control();
        }
    }
}

/// Forwards the messages of a script that can no longer be rolled back.
#[inline]
pub(crate) fn forward_unsent(executor: &mut Executor<'_>, from: &Client) {
    if executor.scripts.unsent.is_empty() {
        return;
    }
    for Published { channel, payload, is_sharded } in std::mem::take(&mut executor.scripts.unsent) {
        Publication { channel: &channel, message: &payload, is_sharded }.forward(executor, from);
    }
}

/// Sends the messages and events of the operation in progress before its commit. A transaction does so before it changes its own
/// subscriptions, so that each message reaches the clients that `PUBLISH` has counted.
pub fn send_queued(executor: &mut Executor<'_>) {
    if executor.scratch.message_bytes() > 0 && executor.scratch.undo_bytes().is_none() {
        let (server, control) = (executor.server, executor.control());
        let mut hooks = NodeHooks { server, control: &control, counters: executor.counters, actor: executor.op.actor };
        executor.scratch.send_notifications(&mut hooks, server.journal.end().0);
    }
}
