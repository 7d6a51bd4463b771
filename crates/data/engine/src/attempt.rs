//! What a parked operation keeps between two tries: its place in a queue.
//!
//! Other operations wait behind a place: behind the head of a shard's FIFO, behind a pass at the gate, behind a request for the
//! global lock. A place that its owner forgets therefore stops the server. Two properties of the type rule that out:
//!
//! 1. An [`Attempt`] has at most one place at a lock. An operation may need other locks when it is retried (a script that has turned out to
//!    need the global lock, say); taking the new place gives up the old one, so an operation never waits for itself.
//! 2. A place is given up when it is dropped: with its client, with its executor, or by [`Attempt::reset`].
//!
//! Its entry in the [`WaitQueue`] is dropped in the same way, but outlasts its places at shards and at the gate.

use std::sync::Arc;

use keyspace::{Shard, UnixMillis};

use crate::gate::Gate;
use crate::hot::Heat;
use crate::id::ShardId;
use crate::lag::ApplyLag;
use crate::shard::{Shards, Turn};
use crate::ticket::Ticket;
use crate::wait_queue::{Cause, Conflict, WaitQueue};

/// The queues in which an operation can wait.
pub(crate) enum Queue {
    /// The FIFO of one shard.
    Shard(Arc<Shards<Shard>>, ShardId),
    /// The closed gate. The place becomes a pass when the operation is woken.
    Gate(Arc<Gate>),
    /// The queue for the global lock.
    Global(Arc<Gate>),
    /// The reads that wait until this offset is applied.
    Lag(Arc<ApplyLag>, u64),
}

/// A ticket in a queue; dropping it removes the ticket and wakes the next in line.
struct Place {
    ticket: u64,
    /// `None` once the queue has removed the ticket itself.
    queue: Option<Queue>,
}

impl Drop for Place {
    #[inline]
    fn drop(&mut self) {
        if let Some(queue) = self.queue.take() {
            queue.cancel(self.ticket);
        }
    }
}

impl Queue {
    #[cold]
    fn cancel(self, ticket: u64) {
        match self {
            Queue::Shard(shards, shard) => shards.cancel(Turn { shard, ticket }),
            Queue::Gate(gate) | Queue::Global(gate) => gate.cancel(ticket),
            Queue::Lag(lag, offset) => lag.cancel(offset, ticket),
        }
    }
}

/// An entry in the wait queue; dropping it releases its claims and wakes the next in line.
struct Wait {
    queue: Arc<WaitQueue>,
    ticket: u64,
    cause: Cause,
    is_stalled: bool,
}

impl Drop for Wait {
    fn drop(&mut self) {
        self.queue.leave(self.ticket);
    }
}

/// An operation's tries to get its locks; kept by the operation while it is parked.
pub struct Attempt {
    place: Place,
    /// How often the operation has been parked at a shard, and since when.
    pub(crate) parked: u32,
    pub(crate) first_parked: UnixMillis,
    wait: Option<Box<Wait>>,
    /// Its last request for the global lock pins the journal.
    pub(crate) pins_journal: bool,
    /// Outlasts the operation: it describes the owner.
    pub(crate) heat: Heat,
}

impl Attempt {
    /// The first try of an operation. `ticket` is unique among the operations that may be parked at the same time.
    pub fn new(ticket: u64) -> Self {
        Attempt {
            place: Place { ticket, queue: None },
            parked: 0,
            first_parked: UnixMillis(0),
            wait: None,
            pins_journal: false,
            heat: Heat::default(),
        }
    }

    /// Whether the owner's operations keep contending for the same few shards ([`crate::hot`]).
    #[inline]
    pub fn is_hot(&self) -> bool {
        self.heat.is_hot()
    }

    /// Forgets that they did.
    pub fn cool(&mut self) {
        self.heat = Heat::default();
    }

    /// The owner's input has run under the hot lock. `is_short`: it was a single command, and no script.
    pub fn note_hot_run(&mut self, is_short: bool) {
        self.heat.note_run(is_short);
    }

    /// Whether the operation is in the queue of a lock, so that it will be woken.
    #[inline]
    pub fn is_queued(&self) -> bool {
        self.place.queue.is_some()
    }

    /// Whether the operation waits for the global lock, or at the gate for another operation that does.
    #[inline]
    pub fn waits_for_all(&self) -> bool {
        matches!(self.place.queue, Some(Queue::Gate(_) | Queue::Global(_)))
    }

    /// Whether the operation is in the queue for the global lock.
    #[inline]
    pub fn waits_for_global_lock(&self) -> bool {
        matches!(self.place.queue, Some(Queue::Global(_)))
    }

    /// Whether the operation waits for the replica to apply its stream.
    pub fn waits_for_lag(&self) -> bool {
        matches!(self.place.queue, Some(Queue::Lag(..)))
    }

    /// Whether the operation is in the queue of a lock or in the wait queue.
    #[inline]
    pub fn is_waiting(&self) -> bool {
        self.is_queued() || self.wait.is_some()
    }

    /// The shard that the operation is parked at.
    pub fn shard(&self) -> Option<ShardId> {
        self.turn().map(|turn| turn.shard)
    }

    /// Whether the operation's entry in the wait queue may depend on the end of this long script.
    pub fn waits_for_script(&self, script: u64) -> bool {
        let depends = |wait: &Wait| wait.cause == Cause::Script(script) || wait.is_stalled;
        !self.is_queued() && self.wait.as_deref().is_some_and(depends)
    }

    /// Records whether the eviction that the operation waits for finds no key. Any long script may hold them.
    pub fn set_stalled(&mut self, is_stalled: bool) {
        if let Some(wait) = &mut self.wait {
            wait.is_stalled = is_stalled;
        }
    }

    /// The operation has run or was given up: it leaves its queue, and the owner's next operation starts afresh.
    #[inline]
    pub fn reset(&mut self) {
        self.leave();
        (self.parked, self.wait) = (0, None);
    }

    /// Gives up the place at a lock, and joins the wait queue or renews the entry there.
    pub(crate) fn wait(&mut self, queue: &Arc<WaitQueue>, ticket: Ticket, conflict: Conflict) {
        self.leave();
        self.parked = 0;
        let (cause, is_stalled) = (conflict.cause, false);
        match &mut self.wait {
            Some(wait) => (wait.cause, wait.is_stalled) = (cause, is_stalled),
            None => self.wait = Some(Box::new(Wait { queue: queue.clone(), ticket: ticket.id, cause, is_stalled })),
        }
        queue.wait(ticket, conflict);
    }

    pub(crate) fn ticket(&self) -> u64 {
        self.place.ticket
    }

    /// The operation's place at a shard.
    pub(crate) fn turn(&self) -> Option<Turn> {
        match self.place.queue {
            Some(Queue::Shard(_, shard)) => Some(Turn { shard, ticket: self.ticket() }),
            _ => None,
        }
    }

    /// Gives up the present place for one in `queue`. The caller enqueues the ticket next.
    pub(crate) fn move_to(&mut self, queue: Queue) {
        if matches!(queue, Queue::Global(_)) {
            // The global lock waits for all long scripts, in an order of its own. Younger waiters must not wait with it.
            self.wait = None;
        }
        self.place = Place { ticket: self.ticket(), queue: Some(queue) };
    }

    /// Gives up the present place.
    #[inline]
    pub(crate) fn leave(&mut self) {
        self.place = Place { ticket: self.ticket(), queue: None };
    }

    /// The queue has removed the ticket itself, so there is nothing to cancel.
    pub(crate) fn dequeued(&mut self) {
        self.place.queue = None;
    }
}

impl Default for Attempt {
    fn default() -> Self {
        Attempt::new(0)
    }
}

impl std::fmt::Debug for Attempt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Attempt").field("ticket", &self.ticket()).field("queued", &self.is_queued()).finish()
    }
}
