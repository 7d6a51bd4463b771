//! Messages that a transaction or a script publishes.
//!
//! They wait for the commit together with the keyspace events, and leave in the order in which both were made. So a subscriber
//! never gets a message before the event of an earlier write, before that write is durable, or from a script that is rolled back.

use super::{Hooks, Scratch};

/// So many places of the queues stay allocated between operations.
const SPARE: usize = 256;

/// The message of a `PUBLISH` or an `SPUBLISH`.
#[derive(Debug)]
pub struct Published {
    /// The channel.
    pub channel: Box<[u8]>,
    /// The payload.
    pub payload: Box<[u8]>,
    /// Whether the channel is a shard channel.
    pub is_sharded: bool,
}

impl Published {
    fn bytes(&self) -> usize {
        size_of::<(usize, Self)>() + self.channel.len() + self.payload.len()
    }
}

/// Messages, each with the count of the events that precede it.
#[derive(Default, Debug)]
pub(super) struct Queue {
    messages: Vec<(usize, Published)>,
    bytes: usize,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    pub(super) fn truncate(&mut self, len: usize) {
        let dropped = self.messages.drain(len.min(self.messages.len())..);
        self.bytes -= dropped.map(|(_, message)| message.bytes()).sum::<usize>();
        self.messages.shrink_to(SPARE);
    }
}

impl Scratch {
    /// Queues a message after the events that the operation has made so far.
    pub fn publish(&mut self, message: Published) {
        self.messages.bytes += message.bytes();
        self.messages.messages.push((self.events.len(), message));
    }

    /// The memory that the queued messages take.
    pub fn message_bytes(&self) -> usize {
        self.messages.bytes
    }

    #[inline]
    pub(super) fn has_notifications(&self) -> bool {
        !self.events.is_empty() || !self.messages.messages.is_empty()
    }

    /// Sends the queued events and messages. They leave the server when the journal is durable up to `offset`.
    #[inline(never)]
    pub fn send_notifications(&mut self, hooks: &mut dyn Hooks, offset: u64) {
        debug_assert!(self.undo.is_none(), "what may be rolled back is not sent");
        let mut sent = 0;
        for (before, message) in &self.messages.messages {
            if sent < *before {
                hooks.publish(&self.events[sent..*before], offset);
                sent = *before;
            }
            hooks.deliver(message, offset);
        }
        if sent < self.events.len() {
            hooks.publish(&self.events[sent..], offset);
        }
        self.events.clear();
        self.events.shrink_to(SPARE);
        self.messages.truncate(0);
    }
}
