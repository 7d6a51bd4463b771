//! Pub/Sub messages on their way to the other sites. They are sent at most once, behind the writes that came before them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::crdt::Writer;

use crate::Site;

/// A queue that holds so many bytes drops further messages. Each counts with an overhead.
const MAX_BYTES: usize = 32 << 20;
const OVERHEAD: usize = 128;

/// Channels that describe one server or one group of servers.
const LOCAL: [&[u8]; 5] = [b"__keyspace@", b"__keyevent@", b"__subkey", b"__redis__:", b"__sentinel__:"];

pub(crate) struct Message {
    pub is_sharded: bool,
    pub channel: Box<[u8]>,
    pub payload: Box<[u8]>,
}

#[derive(Default)]
pub(crate) struct Outbox {
    messages: Vec<Arc<Message>>,
    bytes: usize,
}

impl Outbox {
    pub fn push(&mut self, site: &Site, message: Arc<Message>) {
        if self.bytes >= MAX_BYTES {
            return site.note_dropped(1);
        }
        self.bytes += OVERHEAD + message.channel.len() + message.payload.len();
        self.messages.push(message);
    }

    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub fn take(&mut self) -> Vec<Arc<Message>> {
        std::mem::take(self).messages
    }
}

impl Site {
    /// Sends the message of a client to the other sites. The writes before it are committed, or their shards are still locked.
    pub fn publish(&self, channel: &[u8], payload: &[u8], is_sharded: bool) {
        if self.writer() != Writer::NONE && !LOCAL.iter().any(|prefix| channel.starts_with(prefix)) {
            let message = Arc::new(Message { is_sharded, channel: channel.into(), payload: payload.into() });
            self.outbox.lock().push(self, message);
            self.note_change();
        }
    }

    pub(crate) fn note_dropped(&self, messages: usize) {
        self.dropped_messages.fetch_add(messages as u64, Ordering::Relaxed);
    }
}
