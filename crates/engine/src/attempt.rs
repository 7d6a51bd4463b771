//! What a parked unit keeps between two tries: its place in a queue.
//!
//! Other units wait behind a place: behind the head of a shard's FIFO, behind a pass at the gate, behind a request for the
//! global lock. A place that its owner forgets therefore stops the server. Two properties of the type rule that out:
//!
//! 1. An [`Attempt`] has at most one place. A unit may need other locks when it is retried (a script that has turned out to
//!    need the global lock, say); taking the new place gives up the old one, so a unit never waits for itself.
//! 2. A place is given up when it is dropped: with its client, with its executor, or by [`Attempt::reset`].

use std::sync::Arc;

use keyspace::Shard;

use crate::gate::Gate;
use crate::id::ShardId;
use crate::shard::{Shards, Turn};

/// The queues in which a unit can wait.
pub(crate) enum Queue {
    /// The FIFO of one shard.
    Shard(Arc<Shards<Shard>>, ShardId),
    /// The closed gate. The place becomes a pass when the unit is woken.
    Gate(Arc<Gate>),
    /// The queue for the global lock.
    World(Arc<Gate>),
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
            Queue::Gate(gate) | Queue::World(gate) => gate.cancel(ticket),
        }
    }
}

/// A unit's tries to get its locks; kept by the unit while it is parked.
pub struct Attempt {
    place: Place,
    /// How often the unit has been parked at a shard.
    pub(crate) parked: u32,
    /// The client whose long script holds a key that this unit needs; 0 if there is none.
    keeper: u64,
}

impl Attempt {
    /// The first try of a unit. `ticket` is unique among the units that may be parked at the same time.
    pub fn new(ticket: u64) -> Self {
        Attempt { place: Place { ticket, queue: None }, parked: 0, keeper: 0 }
    }

    /// Whether the unit is in a queue, so that it will be woken.
    #[inline]
    pub fn is_queued(&self) -> bool {
        self.place.queue.is_some()
    }

    /// Whether the unit waits for the global lock, or at the gate for another unit that does.
    #[inline]
    pub fn waits_for_all(&self) -> bool {
        matches!(self.place.queue, Some(Queue::Gate(_) | Queue::World(_)))
    }

    /// Whether the unit is in the queue for the global lock.
    #[inline]
    pub fn waits_for_world(&self) -> bool {
        matches!(self.place.queue, Some(Queue::World(_)))
    }

    /// The unit waits for the end of this client's long script. The engine will not wake it; its owner is notified.
    pub fn wait_for(&mut self, keeper: u64) {
        self.keeper = keeper;
    }

    /// The client whose long script the unit waits for; 0 if there is none.
    pub fn keeper(&self) -> u64 {
        self.keeper
    }

    /// The unit has run or was given up: it leaves its queue, and the owner's next unit starts afresh.
    #[inline]
    pub fn reset(&mut self) {
        self.leave();
        (self.parked, self.keeper) = (0, 0);
    }

    pub(crate) fn ticket(&self) -> u64 {
        self.place.ticket
    }

    /// The unit's place at a shard.
    pub(crate) fn turn(&self) -> Option<Turn> {
        match self.place.queue {
            Some(Queue::Shard(_, shard)) => Some(Turn { shard, ticket: self.ticket() }),
            _ => None,
        }
    }

    /// Gives up the present place for one in `queue`. The caller enqueues the ticket next.
    pub(crate) fn move_to(&mut self, queue: Queue) {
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
