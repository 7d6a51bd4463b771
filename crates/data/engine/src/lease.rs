//! An executor's hold on the engine: entered at the gate, and perhaps some shards.
//!
//! A lease may stay open over many operations of one turn. With one shard (`threads 1`) it keeps that shard from the first
//! command of a turn to the last, and gives way between two operations if another executor waits. With several it gives them back
//! after each operation, or after each *group* of a pipeline: commands whose shards were locked together ([`Lease::lock_ahead`]).
//!
//! The global lock costs a barrier and a lock on every shard, so it is taken in *batches*: the lease keeps it from one operation to the
//! next in a pipeline, and from one parked client to the next ([`Lease::begin_batch`]), for as long as each needs it. A batch is
//! bounded in time and in operations, and is never held across I/O.
//!
//! An operation's time is never before that of an earlier operation on its shards. A pipeline reads the clock only now
//! and then, so with each lock it takes over the latest time that any thread has read, which costs one load.
//!
//! An operation that cannot have what it needs is *parked*: the lease lets go of everything, and the operation's [`Attempt`] remembers
//! its place in the queue. When its wake comes the operation starts from the beginning, its checks included.

use std::sync::Arc;

use keyspace::{DbIndex, Shard, Space, UnixMillis};
use structures::hint::{cold_path, unlikely};

use crate::Engine;
pub use crate::attempt::Attempt;
use crate::attempt::Queue;
use crate::gate::GlobalLock;
use crate::id::{ExecutorId, ShardId};
use crate::shard::Held;
use crate::sync::{SPINS, spin_loop};
use crate::ticket::{Parking, Ticket, Wake};
use crate::wait_queue::{Conflict, WaitQueue};

/// An operation that keeps losing its shards takes the global lock, where it cannot be overtaken. That stops all
/// threads, so it happens only after this many parks, or after a few parks that have taken this long.
pub const MOST_PARKS: u32 = 32;
const FEW_PARKS: u32 = 3;
const STARVED_MS: i64 = 20;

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

/// Which of the locked shards a [`Space`] has.
#[derive(Clone, Copy)]
pub enum Scope<'k> {
    /// That of the only key of a command, which then does not pay for all shards of its operation.
    Key(&'k [u8]),
    /// The same for a key whose shard is known.
    Shard(ShardId),
    /// Those of the operation in progress.
    Operation,
    /// Also those that are locked ahead, in no order.
    Group,
}

/// See the head of this file.
pub struct Lease<'e> {
    engine: &'e Engine,
    me: ExecutorId,
    wake: Arc<dyn Wake>,
    held: Held<'e, Shard>,
    global: Option<GlobalLock<'e>>,
    entered: bool,
    /// The operation in progress runs for long: the gate knows.
    long: bool,
    /// How many had wanted the global lock when the lease entered.
    wishes: u64,
    now: UnixMillis,
    operations: u32,
    /// A group is in progress: the shards stay locked for its next operation, even if another executor waits for one.
    in_group: bool,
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
            held: Held::new(&engine.shards),
            global: None,
            entered: false,
            long: false,
            wishes: 0,
            now: UnixMillis(0),
            operations: 0,
            in_group: false,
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
        if unlikely(self.global.is_some() && !self.batch.is_open || attempt.waits_for_global_lock()) {
            return self.lock_globally(attempt, attempt.pins_journal);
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
            cold_path();
            if pass.is_none() {
                attempt.move_to(Queue::Gate(gate.clone()));
            }
            if gate.park(self.ticket(attempt)) == Parking::Parked {
                return Taken::Parked;
            }
        }
    }

    /// Takes shards, in ascending order; the lease has entered, and has not left the gate when the answer is `Yes`.
    pub fn take(&mut self, ids: &[ShardId], attempt: &mut Attempt) -> Taken {
        attempt.heat.note_use(ids);
        if unlikely(self.global.is_some()) {
            attempt.leave();
            return Taken::Yes;
        }
        debug_assert!(self.entered, "shards are taken behind the gate");
        // An operation that names no shard keeps none: a pipeline of scripts that take theirs as they go would gather them all.
        if (self.in_group || !ids.is_empty() && !self.held.contended()) && self.held.select(ids) {
            attempt.leave();
            self.tick();
            return Taken::Yes;
        }
        self.drop_shards();
        if unlikely(attempt.parked >= FEW_PARKS) && self.is_starved(attempt) {
            return self.take_global_lock_after_all(attempt);
        }
        let turn = attempt.turn();
        let acquired = self.held.try_acquire(ids, turn);
        if turn.is_some() {
            // The turn was used, given up, or is renewed below.
            attempt.dequeued();
        }
        match acquired {
            Ok(()) => {
                if !self.batch.in_pipeline || self.engine.map.shards() == 1 {
                    self.renew_now();
                }
                self.now = self.engine.latest();
                self.tick();
                Taken::Yes
            }
            Err(id) => self.park(id, ids.len(), attempt),
        }
    }

    #[cold]
    fn is_starved(&self, attempt: &Attempt) -> bool {
        attempt.parked >= MOST_PARKS || self.engine.now().0 - attempt.first_parked.0 >= STARVED_MS
    }

    /// Parks an operation on `width` shards at the one that it found taken.
    #[cold]
    fn park(&mut self, id: ShardId, width: usize, attempt: &mut Attempt) -> Taken {
        self.release();
        if attempt.parked == 0 {
            attempt.first_parked = self.engine.now();
        }
        attempt.parked += 1;
        attempt.heat.note_park();
        let wide_from = self.engine.shards.wide_from();
        if attempt.parked > 1 && width >= wide_from {
            attempt.heat.note_wide_collision(wide_from);
        }
        attempt.move_to(Queue::Shard(self.engine.shards.clone(), id));
        match self.engine.shards.park(id, self.ticket(attempt)) {
            Parking::Parked => Taken::Parked,
            Parking::Retry => Taken::Again,
        }
    }

    /// Locks a shard for a later command of the pipeline, unless it is taken or has waiters, and shows it. It stays locked until
    /// [`Lease::end_group`], or until an operation needs a shard that is not locked.
    #[inline(always)]
    pub fn lock_ahead(&mut self, id: ShardId, attempt: &mut Attempt) -> Option<&Shard> {
        debug_assert!(self.entered || self.global.is_some(), "shards are taken behind the gate");
        attempt.heat.note_use(&[id]);
        self.in_group = true;
        let shard = self.held.lock_ahead(id)?;
        self.now = self.engine.latest();
        Some(shard)
    }

    /// A shard of the operation in progress, or one that is locked ahead.
    #[inline(always)]
    pub fn shard_of_group(&self, id: ShardId) -> Option<&Shard> {
        self.held.get_any(id)
    }

    /// Whether another executor waits for one of the locked shards.
    pub fn is_contended(&self) -> bool {
        self.held.contended()
    }

    /// Unlocks the shards of a group. The only shard and the global lock are kept.
    #[inline]
    pub fn end_group(&mut self) {
        self.in_group = false;
        if self.engine.map.shards() > 1 && self.global.is_none() {
            self.held.release();
        }
    }

    /// Takes one shard in place of all others, if it is free; the lease has entered. Nothing is parked.
    pub fn try_take(&mut self, id: ShardId) -> bool {
        if self.global.is_some() || self.covers(&[id]) {
            return true;
        }
        self.in_group = false;
        let is_taken = self.held.try_acquire(&[id], None).is_ok();
        if is_taken {
            self.operations = 0;
            self.now = self.engine.now();
        }
        is_taken
    }

    /// Makes `ids`, which include the shards of an operation that has not run yet, its shards without unlocking any.
    /// Fails if one is taken or has waiters; the caller then drops its shards and takes them all in order.
    pub fn try_widen(&mut self, ids: &[ShardId], attempt: &mut Attempt) -> bool {
        if !(ids.iter().all(|id| self.held.lock_ahead(*id).is_some()) && self.held.select(ids)) {
            return false;
        }
        attempt.heat.note_use(ids);
        self.now = self.engine.latest();
        true
    }

    /// Takes one more shard for the operation in progress, if it can be had within microseconds. What the operation has stays as it is.
    pub fn extend(&mut self, id: ShardId) -> bool {
        (0..=SPINS).any(|spin| {
            if spin > 0 {
                spin_loop();
            }
            self.held.try_extend(id)
        })
    }

    /// Replaces the shards of the operation in progress, if the new ones can be had within microseconds; otherwise it is left with none.
    /// Its time stays as it is.
    pub fn exchange(&mut self, ids: &[ShardId]) -> bool {
        self.in_group = false;
        self.held.try_resume(ids)
    }

    /// The operation in progress runs for long: others need not stop at the gate because somebody waits for its end.
    pub fn run_long(&mut self) {
        // The next commands of its pipeline lock their shards again.
        self.held.release_ahead();
        if self.entered && !self.long {
            self.long = true;
            self.engine.gate.run_long(self.me, self.wishes);
        }
    }

    /// The long operation is over; the lease keeps what it has.
    pub fn end_long(&mut self) {
        if unlikely(std::mem::take(&mut self.long)) {
            self.engine.gate.end_long(self.me);
            // The next long operation of a pipeline is younger than the requests for the global lock that wait now.
            self.wishes = self.engine.gate.wishes();
        }
    }

    /// Takes the global lock: the whole keyspace, alone, with the data at the journal's end ([`crate::lag`]).
    pub fn take_global_lock(&mut self, attempt: &mut Attempt) -> Taken {
        self.lock_globally(attempt, true)
    }

    /// The same for an operation that uses only the data. A replica goes on storing its stream meanwhile.
    pub fn take_global_lock_for_data(&mut self, attempt: &mut Attempt) -> Taken {
        self.lock_globally(attempt, false)
    }

    /// Whether the lease has the global lock and the data are at the journal's end. They then stay there.
    pub fn pin_journal(&self) -> bool {
        self.global.as_ref().is_some_and(|global| global.pin_journal(true))
    }

    /// Parks a read until the replica has applied what it had `stored` when the read arrived.
    pub fn await_applied(&self, stored: u64, attempt: &mut Attempt) -> Taken {
        let lag = &self.engine.lag;
        let Some(offset) = lag.awaited_by_read(stored) else {
            if attempt.waits_for_lag() {
                attempt.leave();
            }
            return Taken::Yes;
        };
        attempt.reset();
        attempt.move_to(Queue::Lag(lag.clone(), offset));
        match lag.park(offset, self.ticket(attempt)) {
            Parking::Parked => Taken::Parked,
            Parking::Retry => Taken::Again,
        }
    }

    fn lock_globally(&mut self, attempt: &mut Attempt, pins_journal: bool) -> Taken {
        attempt.pins_journal = pins_journal;
        // The previous operation of a batch may have left its pin.
        let sets_pin = pins_journal || self.batch.is_open;
        let taken = self.pass_barrier(attempt);
        let Some(global) = self.global.take_if(|it| sets_pin && it.pin_journal(pins_journal) != pins_journal) else {
            return taken;
        };
        self.release();
        attempt.move_to(Queue::Global(self.engine.gate.clone()));
        global.postpone(self.ticket(attempt));
        Taken::Parked
    }

    fn pass_barrier(&mut self, attempt: &mut Attempt) -> Taken {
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
        self.held.acquire_all(&global);
        self.global = Some(global);
        (self.batch.began, self.batch.operations) = (self.engine.clock().nanos(), 0);
        self.now = self.engine.now();
        Taken::Yes
    }

    /// Takes the whole keyspace for an operation that was to run beside others. What was found out about it since it has entered
    /// holds no longer, because it leaves the gate for this: when it has the global lock it keeps it, and begins again.
    pub fn take_global_lock_after_all(&mut self, attempt: &mut Attempt) -> Taken {
        match self.take_global_lock_for_data(attempt) {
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
        self.held.release();
        self.in_group = false;
    }

    /// The global lock, if this lease has it: what publishing a new control value asks for.
    pub fn global(&self) -> Option<&GlobalLock<'e>> {
        self.global.as_ref()
    }

    /// The shards that the lease holds.
    pub fn shards(&self) -> impl Iterator<Item = ShardId> + '_ {
        self.held.ids().iter().copied()
    }

    /// Whether the lease holds every shard.
    pub fn holds_all(&self) -> bool {
        self.held.ids().len() == self.engine.shards.count()
    }

    /// Whether the lease holds all of these.
    pub fn covers(&self, ids: &[ShardId]) -> bool {
        self.held.covers(ids)
    }

    /// One shard that the lease holds.
    #[inline]
    pub fn shard_mut(&mut self, id: ShardId) -> Option<&mut Shard> {
        self.held.get_mut(id)
    }

    /// One shard that the lease holds, to be read.
    #[inline]
    pub fn shard(&self, id: ShardId) -> Option<&Shard> {
        self.held.get(id)
    }

    /// Every shard that the lease holds.
    pub fn all_shards(&mut self) -> impl Iterator<Item = &mut Shard> {
        self.held.iter_mut().map(|(_, shard)| shard)
    }

    /// The shards of the operation in progress, as its keyspace. Fixes the operation's `now`.
    #[inline(always)]
    pub fn space(&mut self, db: DbIndex) -> Space<'_> {
        self.space_for(db, Scope::Operation)
    }

    /// The same with more or fewer shards.
    #[inline(always)]
    pub fn space_for(&mut self, db: DbIndex, scope: Scope<'_>) -> Space<'_> {
        let only = match scope {
            Scope::Key(key) if self.held.ids().len() > 1 => Some(self.engine.map.of_key(key)),
            Scope::Shard(id) => Some(id),
            _ => None,
        };
        let (shards, places) = match only {
            Some(id) => (self.held.list_one(id), &[][..]),
            None => self.held.list(matches!(scope, Scope::Group)),
        };
        let mut space = Space::indexed(self.engine.map, shards, places, db, self.now);
        space.clock = self.engine.access_clock(self.now);
        space.tells_all = self.engine.tells_all();
        space
    }

    /// Brings the numbers of keys of the shards held up to date: what this operation has changed counts from now on.
    pub fn publish_counts(&mut self) {
        for (_, shard) in self.held.iter_mut() {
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
        } else if self.engine.map.shards() > 1 && !self.batch.in_pipeline {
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

    /// The operations up to [`Lease::end_run`] are one client's pipeline, one right after the other. The lease stays in the gate
    /// between them, and they can form groups.
    pub fn begin_run(&mut self) {
        self.batch.in_pipeline = true;
        if self.engine.map.shards() > 1 {
            // All its requests have arrived by now, so one reading of the clock serves them.
            self.renew_now();
        }
    }

    /// The same for a caller that has read the clock since the requests arrived.
    #[inline]
    pub fn begin_run_at(&mut self, now: UnixMillis) {
        (self.batch.in_pipeline, self.now, self.operations) = (true, now, 0);
    }

    /// The pipeline is over, or has to wait.
    pub fn end_run(&mut self) {
        (self.in_group, self.batch.in_pipeline) = (false, false);
        self.end_operation();
    }

    /// Lets go of everything.
    #[inline(never)]
    pub fn release(&mut self) {
        self.drop_shards();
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
        if unlikely(self.operations >= UNITS_PER_CLOCK) {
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
