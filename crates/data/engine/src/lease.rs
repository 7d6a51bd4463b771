//! An executor's hold on the engine: entered at the gate, and perhaps some shards.
//!
//! A lease may stay open over many operations of one turn. With one shard (`threads 1`) it keeps that shard from the first
//! command of a turn to the last, so that a pipeline pays for the lock once; with several it gives them back after each
//! operation, or, within a pipeline ([`Lease::begin_run`]), when an operation needs others. Between two operations it looks whether somebody
//! waits for what it has, and gives way; in a pipeline after [`RUN`] operations only, because a hand-over to another thread costs more
//! than all of them.
//!
//! The global lock costs a barrier and a lock on every shard, so it is taken in *batches*: the lease keeps it from one operation to the
//! next in a pipeline, and from one parked client to the next ([`Lease::begin_batch`]), for as long as each needs it. A batch is
//! bounded in time and in operations, and is never held across I/O.
//!
//! An operation that cannot have what it needs is *parked*: the lease lets go of everything, and the operation's [`Attempt`] remembers
//! its place in the queue. When its wake comes the operation starts from the beginning, its checks included.

use std::sync::Arc;

use keyspace::{DbIndex, Shard, Space, UnixMillis};
use smallvec::SmallVec;

use crate::Engine;
pub use crate::attempt::Attempt;
use crate::attempt::Queue;
use crate::gate::GlobalLock;
use crate::id::{ExecutorId, ShardId};
use crate::shard::Held;
use crate::sync::{RUN, SPINS, spin_loop};
use crate::ticket::{Parking, Ticket, Wake};
use crate::wait_queue::{Conflict, WaitQueue};

/// After so many times in a shard's queue an operation goes through the barrier, where nobody can pass it.
const PARKED_ENOUGH: u32 = 3;

/// A batch under the global lock ends after so many operations, or nanoseconds.
const BATCH_UNITS: u32 = 256;
const BATCH_NANOS: u64 = 1_000_000;

/// Whether the global lock is kept between operations.
#[derive(Default)]
struct Batch {
    /// A pipeline runs.
    in_pipeline: bool,
    /// The pipelines of several clients run one after the other.
    spans_clients: bool,
    /// The lock is held, and no operation is in progress.
    is_open: bool,
    /// When the lock was taken, and how many operations have ended since.
    began: u64,
    operations: u32,
}

/// The answer to an operation that asks for shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub enum Taken {
    /// It has them.
    Yes,
    /// It is queued; its wake will come.
    Parked,
    /// Something has changed: begin again, checks included.
    Again,
}

/// See the head of this file.
pub struct Lease<'e> {
    engine: &'e Engine,
    me: ExecutorId,
    wake: Arc<dyn Wake>,
    held: Option<Held<'e, Shard>>,
    global: Option<GlobalLock<'e>>,
    entered: bool,
    /// The operation in progress runs for long: the gate knows.
    long: bool,
    /// How many had wanted the global lock when the lease entered.
    wishes: u64,
    now: UnixMillis,
    operations: u32,
    /// How many more operations of the pipeline in progress may keep contended shards; `None` outside of a pipeline.
    run: Option<u32>,
    batch: Batch,
}

/// While a lease keeps its shards, and in a pipeline, `now` is read again after so many operations, or after one that took long.
const UNITS_PER_CLOCK: u32 = 16;

impl<'e> Lease<'e> {
    /// The lease of one executor; it holds nothing yet. `wake` brings back its parked operations.
    pub fn new(engine: &'e Engine, me: ExecutorId, wake: Arc<dyn Wake>) -> Self {
        Lease {
            engine,
            me,
            wake,
            held: None,
            global: None,
            entered: false,
            long: false,
            wishes: 0,
            now: UnixMillis(0),
            operations: 0,
            run: None,
            batch: Batch::default(),
        }
    }

    /// Enters the gate. What may forbid a command is read after this, and holds until the lease lets go.
    #[inline]
    pub fn enter(&mut self, attempt: &mut Attempt) -> Taken {
        if self.stays() && !attempt.waits_for_all() { Taken::Yes } else { self.come_in(attempt) }
    }

    /// Whether the lease has entered, and may stay for one more operation: what was read behind the gate still holds then.
    #[inline]
    pub fn stays(&self) -> bool {
        self.entered && !self.engine.gate.global_lock_wanted()
    }

    #[inline(never)]
    fn come_in(&mut self, attempt: &mut Attempt) -> Taken {
        if self.global.is_some() && !self.batch.is_open || attempt.waits_for_global_lock() {
            return self.take_global_lock(attempt);
        }
        if self.batch.is_open || self.entered && self.engine.gate.global_lock_wanted() {
            self.release();
        }
        let gate = &self.engine.gate;
        if self.entered {
            if attempt.waits_for_all() {
                attempt.leave();
            }
            return Taken::Yes;
        }
        loop {
            let pass = attempt.waits_for_all().then(|| attempt.ticket());
            self.wishes = gate.wishes();
            if gate.enter(self.me, pass) {
                if pass.is_some() {
                    attempt.dequeued();
                }
                self.entered = true;
                return Taken::Yes;
            }
            if pass.is_none() {
                attempt.move_to(Queue::Gate(gate.clone()));
            }
            if gate.park(self.ticket(attempt)) == Parking::Parked {
                return Taken::Parked;
            }
        }
    }

    /// Takes shards, in ascending order; the lease has entered, and has not left the gate when the answer is `Yes`.
    #[inline(always)]
    pub fn take(&mut self, ids: &[ShardId], attempt: &mut Attempt) -> Taken {
        attempt.heat.note_use(ids);
        if let ([id], Some(held)) = (ids, &mut self.held)
            && self.entered
            && !attempt.is_queued()
            && held.move_to(*id)
        {
            self.run = self.run.map(|_| RUN);
            self.tick();
            return Taken::Yes;
        }
        self.acquire(ids, attempt)
    }

    #[inline(never)]
    fn acquire(&mut self, ids: &[ShardId], attempt: &mut Attempt) -> Taken {
        if self.global.is_some() {
            attempt.leave();
            return Taken::Yes;
        }
        debug_assert!(self.entered, "shards are taken behind the gate");
        if let Some(held) = &self.held {
            // An operation that names no shard keeps none: a pipeline of scripts that take theirs as they go would gather them all.
            if !ids.is_empty() && held.covers(ids) && (self.run.is_some_and(|left| left > 0) || !held.contended()) {
                self.run = self.run.map(|left| left.saturating_sub(1));
                attempt.leave();
                self.tick();
                return Taken::Yes;
            }
            self.held = None;
        }
        if attempt.parked >= PARKED_ENOUGH {
            return self.take_global_lock_after_all(attempt);
        }
        let turn = attempt.turn();
        let acquired = self.engine.shards.try_acquire(ids, turn);
        if turn.is_some() {
            // The turn was used, given up, or is renewed below.
            attempt.dequeued();
        }
        match acquired {
            Ok(held) => {
                self.run = self.run.map(|_| RUN);
                self.held = Some(held);
                if self.run.is_none() {
                    self.renew_now();
                }
                self.tick();
                Taken::Yes
            }
            Err(id) => {
                self.release();
                attempt.parked += 1;
                attempt.heat.note_park();
                attempt.move_to(Queue::Shard(self.engine.shards.clone(), id));
                match self.engine.shards.park(id, self.ticket(attempt)) {
                    Parking::Parked => Taken::Parked,
                    Parking::Retry => Taken::Again,
                }
            }
        }
    }

    /// Takes one shard if nobody has it or waits for it; the lease has entered. Nothing is parked.
    pub fn try_take(&mut self, id: ShardId) -> bool {
        if self.global.is_some() || self.covers(&[id]) {
            return true;
        }
        self.held = self.engine.shards.try_acquire(&[id], None).ok();
        if self.held.is_some() {
            self.operations = 0;
            self.now = self.engine.now();
        }
        self.held.is_some()
    }

    /// Takes one more shard for the operation in progress, if it can be had within microseconds. What the operation has stays as it is.
    pub fn extend(&mut self, id: ShardId) -> bool {
        let Some(held) = &mut self.held else { return false };
        (0..SPINS).any(|spin| {
            if spin > 0 {
                spin_loop();
            }
            held.try_extend(id)
        })
    }

    /// Replaces the shards of the operation in progress, if the new ones can be had within microseconds; otherwise it is left with none.
    /// Its time stays as it is.
    pub fn exchange(&mut self, ids: &[ShardId]) -> bool {
        self.held = None;
        self.held = self.engine.shards.try_resume(ids);
        self.held.is_some()
    }

    /// The operation in progress runs for long: others need not stop at the gate because somebody waits for its end.
    pub fn run_long(&mut self) {
        if self.entered && !self.long {
            self.long = true;
            self.engine.gate.run_long(self.me, self.wishes);
        }
    }

    /// The long operation is over; the lease keeps what it has.
    pub fn end_long(&mut self) {
        if std::mem::take(&mut self.long) {
            self.engine.gate.end_long(self.me);
            // The next long operation of a pipeline is younger than the requests for the global lock that wait now.
            self.wishes = self.engine.gate.wishes();
        }
    }

    /// Takes the global lock: the whole keyspace, alone.
    pub fn take_global_lock(&mut self, attempt: &mut Attempt) -> Taken {
        if self.global.is_some() {
            attempt.leave();
            if std::mem::take(&mut self.batch.is_open) {
                self.now = self.engine.now();
            }
            return Taken::Yes;
        }
        self.release();
        if !attempt.waits_for_global_lock() {
            attempt.move_to(Queue::Global(self.engine.gate.clone()));
            if self.engine.gate.want_global_lock(self.ticket(attempt)) == Parking::Parked {
                return Taken::Parked;
            }
        }
        let Some(global) = self.engine.gate.try_global_lock(attempt.ticket()) else { return Taken::Parked };
        attempt.dequeued();
        self.held = Some(self.engine.shards.acquire_all(&global));
        self.global = Some(global);
        (self.batch.began, self.batch.operations) = (self.engine.clock().nanos(), 0);
        self.now = self.engine.now();
        Taken::Yes
    }

    /// Takes the whole keyspace for an operation that was to run beside others. What was found out about it since it has entered
    /// holds no longer, because it leaves the gate for this: when it has the global lock it keeps it, and begins again.
    pub fn take_global_lock_after_all(&mut self, attempt: &mut Attempt) -> Taken {
        match self.take_global_lock(attempt) {
            Taken::Yes => Taken::Again,
            other => other,
        }
    }

    /// Puts an operation into the wait queue, from which it is woken like one that is parked at a lock.
    pub fn wait(&self, queue: &Arc<WaitQueue>, conflict: Conflict, attempt: &mut Attempt) {
        attempt.wait(queue, self.ticket(attempt), conflict);
    }

    /// The engine.
    pub fn engine(&self) -> &'e Engine {
        self.engine
    }

    /// Gives the shards back, staying entered.
    pub fn drop_shards(&mut self) {
        self.held = None;
    }

    /// The global lock, if this lease has it: what publishing a new control value asks for.
    pub fn global(&self) -> Option<&GlobalLock<'e>> {
        self.global.as_ref()
    }

    /// The shards that the lease holds.
    pub fn shards(&self) -> impl Iterator<Item = ShardId> + '_ {
        self.held.iter().flat_map(Held::ids)
    }

    /// Whether the lease holds every shard.
    pub fn holds_all(&self) -> bool {
        self.held.as_ref().is_some_and(|held| held.count() == self.engine.shards.count())
    }

    /// Whether the lease holds all of these.
    pub fn covers(&self, ids: &[ShardId]) -> bool {
        self.held.as_ref().is_some_and(|held| held.covers(ids))
    }

    /// One shard that the lease holds.
    #[inline]
    pub fn shard_mut(&mut self, id: ShardId) -> Option<&mut Shard> {
        self.held.as_mut()?.get_mut(id)
    }

    /// One shard that the lease holds, to be read.
    #[inline]
    pub fn shard(&self, id: ShardId) -> Option<&Shard> {
        self.held.as_ref()?.get(id)
    }

    /// Every shard that the lease holds.
    pub fn all_shards(&mut self) -> impl Iterator<Item = &mut Shard> {
        self.held.iter_mut().flat_map(|held| held.iter_mut().map(|(_, shard)| shard))
    }

    /// The shards held, as the keyspace of an operation. Fixes the operation's `now`.
    #[inline(always)]
    pub fn space(&mut self, db: DbIndex) -> Space<'_> {
        self.space_for(db, None)
    }

    /// The same for a command that touches this key alone, if one is given: it need not pay for all shards of its operation.
    #[inline(always)]
    pub fn space_for(&mut self, db: DbIndex, key: Option<&[u8]>) -> Space<'_> {
        let shards = match &mut self.held {
            Some(held) => match key.filter(|_| held.count() > 1).map(|key| self.engine.map.of_key(key)) {
                Some(id) => held.get_mut(id).map(|shard| (id, shard)).into_iter().collect(),
                None => held.all_mut(),
            },
            None => SmallVec::new(),
        };
        let mut space = Space::new(self.engine.map, shards, db, self.now);
        space.clock = self.engine.access_clock(self.now);
        space.tells_all = self.engine.tells_all();
        space
    }

    /// Brings the numbers of keys of the shards held up to date: what this operation has changed counts from now on.
    pub fn publish_counts(&mut self) {
        for (_, shard) in self.held.iter_mut().flat_map(Held::iter_mut) {
            shard.publish_counts();
        }
    }

    /// The time of the operation in progress.
    pub fn now(&self) -> UnixMillis {
        self.now
    }

    /// The operation in progress took long: the next one has a `now` of its own, though the lease keeps its shards.
    pub fn renew_now(&mut self) {
        self.operations = UNITS_PER_CLOCK;
    }

    /// Ends an operation: its locks are given back, except the only shard, those of a pipeline, and the global lock in a batch.
    #[inline]
    pub fn end_operation(&mut self) {
        if self.global.is_some() {
            self.end_global_operation();
        } else if self.engine.map.shards() > 1 && self.run.is_none() {
            self.release();
        }
    }

    #[inline(never)]
    fn end_global_operation(&mut self) {
        let batch = &mut self.batch;
        batch.operations += u32::from(!batch.is_open);
        batch.is_open = (batch.in_pipeline || batch.spans_clients)
            && batch.operations < BATCH_UNITS
            && self.engine.clock().nanos().saturating_sub(batch.began) < BATCH_NANOS;
        if !batch.is_open {
            self.release();
        }
    }

    /// Up to [`Lease::end_batch`] the global lock is kept from one pipeline to the next. The caller does no I/O meanwhile.
    pub fn begin_batch(&mut self) {
        self.batch.spans_clients = true;
    }

    /// Whether the global lock is held for a further operation that needs it.
    #[inline]
    pub fn has_open_batch(&self) -> bool {
        self.batch.is_open
    }

    /// Gives the global lock back, if it is still held.
    pub fn end_batch(&mut self) {
        self.batch.spans_clients = false;
        if self.batch.is_open {
            self.release();
        }
    }

    /// The operations up to [`Lease::end_run`] are one client's pipeline, one right after the other: what one of them has had is
    /// kept for the next. (The only shard is kept in any case.)
    pub fn begin_run(&mut self) {
        self.batch.in_pipeline = true;
        self.run = (self.engine.map.shards() > 1).then_some(RUN);
        if self.run.is_some() {
            // Requests that were sent together may as well run at one time; what comes next is read after this one's replies
            // have left, so nobody sees time go back.
            self.renew_now();
        }
    }

    /// The pipeline is over, or has to wait.
    pub fn end_run(&mut self) {
        (self.run, self.batch.in_pipeline) = (None, false);
        self.end_operation();
    }

    /// Lets go of everything.
    #[inline(never)]
    pub fn release(&mut self) {
        self.held = None;
        self.batch.is_open = false;
        self.end_long();
        if self.global.take().is_none() && self.entered {
            self.engine.gate.leave(self.me);
        }
        self.entered = false;
    }

    #[inline(always)]
    fn tick(&mut self) {
        self.operations += 1;
        if self.operations >= UNITS_PER_CLOCK {
            self.operations = 0;
            self.now = self.engine.now();
        }
    }

    fn ticket(&self, attempt: &Attempt) -> Ticket {
        Ticket { id: attempt.ticket(), wake: self.wake.clone() }
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.release();
    }
}
