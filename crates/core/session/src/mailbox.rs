//! What other threads tell a thread about its clients.
//!
//! One-way: nobody waits for an answer. What is to reach a client before somebody else is answered goes into the client's
//! line instead (`crate::pubsub::Line`); a message about it is for its thread. A message is pushed under a small mutex and the thread is woken if it may sleep.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use structures::trim::Trim;

/// Wakes a thread out of its poll. Implemented by the runtime.
pub trait Notify: Send + Sync {
    /// Makes the thread's poll return.
    fn notify(&self);
}

/// One message to a thread.
pub enum Message {
    /// There is something in a client's line, which nobody else could send.
    Post {
        /// The client.
        client: u64,
    },
    /// A control command that went on elsewhere is done: OK, or this error.
    Answered {
        /// The client that waits for it.
        client: u64,
        /// What went wrong.
        error: Option<resp::error::Error>,
        /// The journal offset at which the reply may leave; 0 if it depends on nothing.
        offset: u64,
    },
    /// A parked command may try again.
    Wake {
        /// The client whose command is parked.
        client: u64,
    },
    /// A blocked client's wait was ended by CLIENT UNBLOCK (as a timeout, or with an error).
    Unblock {
        /// The client.
        client: u64,
        /// The error to answer; as after its timeout when `None`.
        error: Option<resp::error::Error>,
    },
    /// A blocked client could be served, but all commands are paused: its command is to be run again when they are not.
    Postponed {
        /// The client.
        client: u64,
    },
    /// The client is to be closed (CLIENT KILL, output buffer limit).
    Kill {
        /// The client.
        client: u64,
    },
    /// A newer connection has taken the client's place beyond `maxclients`.
    Displaced {
        /// The client.
        client: u64,
    },
    /// A shard channel is served by another node from now on: the subscription to it has ended.
    ShardLost {
        /// The subscriber.
        client: u64,
        /// The channel.
        channel: Arc<[u8]>,
    },
    /// A message for the source of an atomic slot migration.
    Output {
        /// Its connection.
        client: u64,
        /// Whole commands.
        bytes: Vec<u8>,
    },
    /// Only wakes the thread: at the end of each event loop iteration it releases held replies and ends migrations.
    Progress,
    /// A replica or the AOF has acknowledged an offset, which may end a `WAIT` or `WAITAOF`.
    Acknowledged,
    /// There is something new for replicas.
    Stream,
    /// Replicas that wait for their snapshot are to hear from us.
    SignOfLife,
    /// The pause is over, or replication state has changed: everybody who waits for that tries again.
    Recheck,
}

impl Message {
    /// The client that it is about, if it is about one.
    pub fn client(&self) -> Option<u64> {
        match self {
            Message::Post { client }
            | Message::Answered { client, .. }
            | Message::Wake { client }
            | Message::Unblock { client, .. }
            | Message::Postponed { client }
            | Message::Kill { client }
            | Message::Displaced { client }
            | Message::Output { client, .. }
            | Message::ShardLost { client, .. } => Some(*client),
            Message::Progress | Message::Acknowledged | Message::Stream | Message::SignOfLife | Message::Recheck => {
                None
            }
        }
    }
}

/// A thread's incoming messages.
pub struct Mailbox {
    messages: Mutex<VecDeque<Message>>,
    full: AtomicBool,
    expects_ack: AtomicBool,
    notify: Mutex<Option<Arc<dyn Notify>>>,
}

impl journal::Reached for Mailbox {
    fn reached(&self, _: u64) {
        self.post(Message::Progress);
    }
}

impl Default for Mailbox {
    fn default() -> Self {
        Mailbox {
            messages: Mutex::default(),
            full: AtomicBool::new(false),
            expects_ack: AtomicBool::new(false),
            notify: Mutex::new(None),
        }
    }
}

impl Mailbox {
    /// Names the waker; messages that came before are noticed at the first poll.
    pub fn attach(&self, notify: Arc<dyn Notify>) {
        *self.notify.lock() = Some(notify);
    }

    /// Puts a message in and wakes the thread if this is the first since it last looked.
    pub fn post(&self, message: Message) {
        self.messages.lock().push_back(message);
        if !self.full.swap(true, Ordering::AcqRel)
            && let Some(notify) = &*self.notify.lock()
        {
            notify.notify();
        }
    }

    /// Asks for one [`Message::Acknowledged`] at the next acknowledgement. Returns whether that was already asked for.
    pub fn expect_ack(&self) -> bool {
        self.expects_ack.swap(true, Ordering::AcqRel)
    }

    /// Reports an acknowledgement, if the thread expects one.
    pub fn acknowledged(&self) {
        if self.expects_ack.swap(false, Ordering::AcqRel) {
            self.post(Message::Acknowledged);
        }
    }

    /// Whether there may be messages; one load.
    pub fn is_empty(&self) -> bool {
        !self.full.load(Ordering::Acquire)
    }

    /// Takes all messages, in the order in which they came.
    pub fn take(&self, into: &mut VecDeque<Message>) {
        if self.full.swap(false, Ordering::AcqRel) {
            let mut messages = self.messages.lock();
            into.append(&mut messages);
            messages.trim();
        }
    }
}
