//! What all threads share of the connected clients: the registry, mailboxes, memory accounting, client tracking and `MONITOR`.
//!
//! A client's connection state belongs to one I/O thread, in `worker`.

pub mod group_port;
pub mod line;
pub mod memory;
pub mod monitor;
pub mod owed;
pub mod redact;
pub mod tracking;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use acl::{AclLog, UserId};
use parking_lot::Mutex;
use session::{Client, ClientRegistry, Mailbox};

use self::group_port::GroupPortClients;
use self::memory::ClientMemory;
use self::owed::Owed;
use self::tracking::Tracking;
use stats::Counters;

/// The clients of a server, of all its threads.
pub struct Clients {
    /// What may be known of them.
    pub connected: ClientRegistry,
    /// A mailbox for each I/O thread.
    pub mailboxes: Box<[Arc<Mailbox>]>,
    /// What they may take together.
    pub memory: ClientMemory,
    /// Those that keep copies of keys.
    pub tracking: Tracking,
    /// The state of the group port that admission depends on.
    pub group_port: GroupPortClients,
    /// What each executor has for other clients.
    owed: Box<[Owed]>,
    /// The id of the newest.
    last_id: AtomicU64,
    /// What was denied them of late.
    denied: Mutex<AclLog>,
    /// How many have held replies. Each worker adds its own.
    held: AtomicUsize,
    /// How many descriptors the limit of open files leaves for them.
    descriptors: AtomicUsize,
}

impl Clients {
    /// None yet, on so many threads.
    pub fn new(io_threads: usize, executors: usize) -> Self {
        let mailboxes: Box<[_]> = (0..io_threads).map(|_| Arc::new(Mailbox::default())).collect();
        Clients {
            owed: (0..executors)
                .map(|executor| Owed::new((executor >= io_threads).then(|| mailboxes.clone())))
                .collect(),
            connected: ClientRegistry::default(),
            mailboxes,
            memory: ClientMemory::default(),
            tracking: Tracking::default(),
            group_port: GroupPortClients::default(),
            last_id: AtomicU64::new(0),
            denied: Mutex::default(),
            held: AtomicUsize::new(0),
            descriptors: AtomicUsize::new(usize::MAX),
        }
    }

    /// Sets how many descriptors the limit of open files leaves for clients.
    pub fn set_descriptors(&self, count: usize) {
        self.descriptors.store(count, Ordering::Relaxed);
    }

    pub(crate) fn descriptors(&self) -> usize {
        self.descriptors.load(Ordering::Relaxed)
    }

    /// How many clients have replies that wait for the journal to become durable.
    pub fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// A worker's count of such clients has changed from `before` to `now`.
    pub(crate) fn count_held(&self, before: usize, now: usize) {
        self.held.fetch_add(now.wrapping_sub(before), Ordering::Relaxed);
    }

    /// A replica or the AOF has acknowledged an offset. Wakes only the threads that have a client in `WAIT` or `WAITAOF`.
    pub fn acknowledged(&self) {
        self.mailboxes.iter().for_each(|mailbox| mailbox.acknowledged());
    }

    /// The id for a new client.
    pub fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The deliveries of the executor that has these counters.
    #[inline]
    pub fn owed(&self, by: &Counters) -> &Owed {
        &self.owed[by.executor]
    }

    /// Authenticates a client as another user.
    pub fn become_user(&self, client: &mut Client, user: UserId, name: &[u8]) {
        client.user = user;
        self.connected.become_user(&client.info, name);
    }

    /// Reads or changes the `ACL LOG`.
    pub fn with_acl_log<R>(&self, f: impl FnOnce(&mut AclLog) -> R) -> R {
        f(&mut self.denied.lock())
    }

    /// The part of the clients' memory that no key is evicted for: the buffers of evicted clients, and unsent invalidations, of
    /// which eviction would only make more.
    pub(crate) fn transient_bytes(&self) -> u64 {
        self.tracking.unsent_bytes() + self.memory.leaving()
    }
}

/// Adds to a counter in a client's info. Only the client's own thread writes those.
#[inline]
pub fn count(counter: &AtomicU64, by: u64) {
    counter.store(counter.load(Ordering::Relaxed).wrapping_add(by), Ordering::Relaxed);
}
