//! What the commands of one thread have for other clients, until the turn ends.
//!
//! ```text
//!   PUBLISH, LPUSH … ─► the other client's line ─► end of turn: durable ─► sent, or a message to its thread ─► own replies leave
//! ```
//!
//! So a message is with the subscriber, and a reply with the blocked client that was served, before their cause is answered
//! (`session::pubsub::Line`). Executors without connections end no turns: there nobody waits for an answer, and a message is enough.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use session::Mailbox;
use session::pubsub::{PubSub, Subscriber, What};
use structures::hash;
use structures::hint::unlikely;

/// The clients that one executor has posted to, and the keys whose changes it has not broadcast yet.
#[derive(Default)]
#[repr(align(128))]
pub struct Owed {
    /// The mailboxes of the I/O threads, if the executor has no event loop and so wakes them at once.
    direct: Option<Box<[Arc<Mailbox>]>>,
    any: AtomicBool,
    to: Mutex<Recipients>,
    changed: Mutex<Changed>,
}

/// Each client once, in the order of their first posts.
#[derive(Default)]
struct Recipients {
    list: Vec<Subscriber>,
    /// The IDs of all but the first, so that a single recipient needs no table.
    later: hash::Set<u64>,
}

impl Recipients {
    /// Keeps room for as many IDs again, because growing the table costs more than filling it.
    fn take(&mut self) -> Vec<Subscriber> {
        if !self.later.is_empty() {
            self.later.shrink_to(2 * self.later.len());
            self.later.clear();
        }
        std::mem::take(&mut self.list)
    }
}

/// Keys that have changed, for those who hear of all of them.
#[derive(Default)]
pub struct Changed {
    /// Names, and which clients have changed them (0: none).
    pub keys: Vec<(Arc<[u8]>, u64)>,
    /// The journal offset of the newest change.
    pub offset: u64,
}

impl Owed {
    /// Nothing is owed yet.
    pub(super) fn new(direct: Option<Box<[Arc<Mailbox>]>>) -> Self {
        Owed { direct, ..Owed::default() }
    }

    /// Something was put into a client's line.
    pub fn add(&self, who: &Subscriber) {
        if let Some(mailboxes) = &self.direct {
            return mailboxes[who.thread].post(session::Message::Post { client: who.client });
        }
        let mut to = self.to.lock();
        if to.list.first() != Some(who) && (to.list.is_empty() || to.later.insert(who.client)) {
            to.list.push(who.clone());
        }
        self.any.store(true, Ordering::Relaxed);
    }

    /// Publishes a message to a channel and to the patterns that match it. Returns how many clients it has reached.
    pub fn publish(&self, pubsub: &PubSub, channel: &[u8], message: &[u8], offset: u64) -> usize {
        pubsub.publish(channel, message, &mut |who, message| {
            who.line.put(What::Message(message.clone()), offset);
            self.add(who);
        })
    }

    /// Whether something has been put into lines in this turn.
    #[inline]
    pub fn has_any(&self) -> bool {
        self.any.load(Ordering::Relaxed)
    }

    /// Keys have changed, by which clients. True if they are to be told at once: there is no end of a turn.
    pub fn note_changed(&self, keys: impl Iterator<Item = (Arc<[u8]>, u64)>, offset: u64) -> bool {
        let mut changed = self.changed.lock();
        changed.keys.extend(keys);
        changed.offset = changed.offset.max(offset);
        self.any.store(true, Ordering::Relaxed);
        self.direct.is_some()
    }

    /// Takes what was noted.
    pub fn take_changed(&self) -> Changed {
        std::mem::take(&mut *self.changed.lock())
    }

    /// Takes the clients that have new posts, each once.
    pub fn take(&self) -> Vec<Subscriber> {
        match unlikely(self.has_any()) && self.any.swap(false, Ordering::Relaxed) {
            true => self.to.lock().take(),
            false => Vec::new(),
        }
    }
}
