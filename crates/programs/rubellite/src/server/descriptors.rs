//! The file descriptors that a group's member and its Sentinel share.

use std::sync::atomic::{AtomicUsize, Ordering};

use node::run::admission::group_port::spare_descriptors;
use node::server::Server;
use runtime::rlimit;

/// A Sentinel's loops, and its links to and from six other members.
const OWN_DESCRIPTORS: usize = 64;
/// It has room for so many clients even if its server has used up the descriptors.
const LEAST_CLIENTS: usize = 16;

/// Divides the limit of open files between a member and its Sentinel. Each must see that it is full before the process
/// is, or it has no reserve for the other members.
pub struct Descriptors {
    member: &'static Server,
    sentinel_clients: AtomicUsize,
}

impl Descriptors {
    pub fn new(member: &'static Server) -> Self {
        Descriptors { member, sentinel_clients: AtomicUsize::new(0) }
    }

    /// The Sentinel has ended, with its clients.
    pub fn release(&self) {
        self.sentinel_clients.store(0, Ordering::Relaxed);
    }

    /// How many the member has to leave.
    pub fn of_sentinel(&self) -> usize {
        OWN_DESCRIPTORS + self.sentinel_clients.load(Ordering::Relaxed)
    }

    /// How many the Sentinel's clients may have: at most half of all, because they need no login. Records their number.
    pub fn for_clients_of(&self, sentinel: &Server) -> usize {
        let (clients, half) = (sentinel.clients.connected.len(), rlimit::open_files() / 2);
        self.sentinel_clients.store(clients, Ordering::Relaxed);
        let available = clients.saturating_add(spare_descriptors(self.member));
        available.min(usize::try_from(half).unwrap_or(usize::MAX)).max(LEAST_CLIENTS)
    }
}
