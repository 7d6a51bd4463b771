//! What all threads share of the connected clients: the registry, mailboxes, memory accounting, client tracking and `MONITOR`.
//!
//! A client's connection state belongs to one I/O thread, in `worker`.

pub mod line;
pub mod memory;
pub mod monitor;
pub mod owed;
pub mod redact;
pub mod tracking;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};

use acl::{AclLog, UserId};
use parking_lot::Mutex;
use session::{Cards, Client, Mailbox};

use self::memory::ClientMemory;
use self::tracking::Tracking;
use crate::server::Server;

/// The clients of a server, of all its threads.
pub struct Clients {
    /// What may be known of them.
    pub cards: Cards,
    /// A mailbox for each I/O thread.
    pub mailboxes: Box<[Arc<Mailbox>]>,
    /// What they may take together.
    pub memory: ClientMemory,
    /// Bytes that long requests have left free in their query buffers.
    pub spare_input: AtomicI64,
    /// Those that keep copies of keys.
    pub tracking: Tracking,
    /// The id of the newest.
    pub last_id: AtomicU64,
    /// What was denied them of late.
    pub denied: Mutex<AclLog>,
    /// How many have held replies. Each worker adds its own.
    pub(crate) held: AtomicUsize,
}

impl Clients {
    /// None yet, on so many threads.
    pub fn new(io_threads: usize) -> Self {
        Clients {
            cards: Cards::default(),
            mailboxes: (0..io_threads).map(|_| Arc::new(Mailbox::default())).collect(),
            memory: ClientMemory::default(),
            spare_input: AtomicI64::new(0),
            tracking: Tracking::default(),
            last_id: AtomicU64::new(0),
            denied: Mutex::default(),
            held: AtomicUsize::new(0),
        }
    }

    /// How many clients have replies that wait for the journal to become durable.
    pub fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// A replica or the AOF has acknowledged an offset. Wakes only the threads that have a client in `WAIT` or `WAITAOF`.
    pub fn acknowledged(&self) {
        self.mailboxes.iter().for_each(|mailbox| mailbox.acknowledged());
    }
}

/// Makes a client another user.
pub(crate) fn become_user(server: &Server, client: &mut Client, user: UserId, name: &[u8]) {
    client.user = user;
    server.clients.cards.become_user(&client.card, name);
}
