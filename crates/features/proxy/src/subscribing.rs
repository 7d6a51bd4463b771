//! The subscriptions that clients of any thread have requested, and that the servers have not confirmed yet.
//!
//! A subscription may need a new link, while a later `PUBLISH` takes a shared one and would overtake it. So a request that
//! can send a message waits for the subscriptions that were pending when it arrived. Nothing waits while one is overdue:
//! a server is not answering then, and its subscribers must not delay the clients of the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// A subscription is overdue after this time.
const HOLD_MS: u64 = 100;

/// Which requests can send a message to a subscription.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Senders {
    /// `PUBLISH`, and the scripts and transactions that may contain it.
    Publishers,
    /// Any write too, through a keyspace notification.
    Writers,
}

#[derive(Default)]
pub struct Subscribing {
    /// The length of the map, for the requests that find it empty.
    count: AtomicUsize,
    /// The latest number, and the subscriptions by number.
    pending: Mutex<(u64, BTreeMap<u64, Hold>)>,
}

struct Hold {
    overdue_at: u64,
    senders: Senders,
}

/// A subscription is pending until this is dropped.
pub struct Pending {
    among: Arc<Subscribing>,
    number: u64,
}

impl Subscribing {
    pub fn begin(self: &Arc<Self>, senders: Senders, now: u64) -> Pending {
        let (latest, pending) = &mut *self.pending.lock();
        *latest += 1;
        pending.insert(*latest, Hold { overdue_at: now + HOLD_MS, senders });
        self.count.store(pending.len(), Ordering::SeqCst);
        Pending { among: self.clone(), number: *latest }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.count.load(Ordering::SeqCst) == 0
    }

    /// The number of the latest subscription, no greater than `up_to`, for which a request of `sender` has to wait.
    pub fn awaited(&self, sender: Senders, up_to: u64, now: u64) -> Option<u64> {
        let (_, pending) = &*self.pending.lock();
        pending.values().next().filter(|oldest| now < oldest.overdue_at)?;
        let can_reach = |senders| sender == Senders::Publishers || senders == Senders::Writers;
        pending.range(..=up_to).rfind(|(_, hold)| can_reach(hold.senders)).map(|(number, _)| *number)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let (_, pending) = &mut *self.among.pending.lock();
        pending.remove(&self.number);
        self.among.count.store(pending.len(), Ordering::SeqCst);
    }
}
