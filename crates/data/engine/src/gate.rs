//! How does one operation get the whole keyspace to itself without climbing over every lock?
//!
//! Every executor has a word that says whether it runs operations. An operation that wants the global lock raises a flag and waits for all
//! words to be 0; an executor that finds the flag raised does not start.
//!
//! ```text
//!   running:  [0] [1] [0] [1] …            a padded word per executor; enter = one store and one load
//!   wanted:   1                            a global operation is queued or runs: the gate is closed
//!   world:    [w4 woken] [w9]              FIFO of operations that want the global lock
//!   parked:   [t1] [t5]                    operations that found the gate closed
//!   passes:   {t2, t3}                     operations parked during the last global operation, let in before the next one
//!
//!   enter:      running[me] = 1 ─► wanted?  no: in.  With a pass: in.  Else running[me] = 0, look, out.
//!   leave:      running[me] = 0 ─► wanted?  look: all words 0, no passes open ─► wake the head of `world`
//!   batch ends: parked becomes passes, all of them are woken; the gate opens unless `world` has more
//! ```
//!
//! Invariants:
//!
//! 1. While a [`GlobalLock`] exists, no executor is between `enter` and `leave`. The executor writes its word and then reads
//!    the flag, the global lock operation writes the flag and then reads the words, all sequentially consistent: one sees the other.
//! 2. **What may forbid a command (the control value of [`crate::control`]) is published only inside a `GlobalLock` and read
//!    only between `enter` and `leave`. So a check made after `enter` holds until `leave`: no epoch is compared under the
//!    locks. An operation that parks, at a shard or here, has left first, and checks again when it is back.**
//! 3. Shards are held only between `enter` and `leave`; so the global lock operation finds all of them free.
//! 4. No operation starves. Global operations run in batches: those that are queued when one of them starts run back to back, then the
//!    parked operations run as one cohort. So a global operation waits for the running operations and one cohort, however many are queued
//!    before it, and a parked operation waits for one batch. `wanted` is 0 exactly when no global operation runs or has its turn, and
//!    then no operation is parked. All of this changes only under the mutex of the queues.
//! 5. No lost wake-up: a word is cleared before its executor takes the mutex to look; the global lock operation reads the words
//!    with the mutex held. So either it sees the 0, or the executor's look comes later and wakes it. An executor that sees
//!    another word set leaves the look to that one.
//!
//! An operation that runs for long says so ([`Gate::run_long`]). Then the gate stays open before the global lock operations that have come after
//! it: others need not stand still for as long as it takes. It closes when the long one leaves, also while a younger long operation
//! runs; so scripts that follow each other without end do not keep CONFIG SET out.
//!
//! A global operation that cannot pin the journal (`lag.rs`) is *postponed*. The gate stays open for the replica's applier, and the
//! operation is queued again when the lag ends.
//!
//! An executor may stay entered over many operations of one turn (a lease), if it reads [`Gate::global_lock_wanted`] between two of
//! them and leaves when it is set. It never sleeps while it is entered: an operation for which it would wait may be parked here.
//!
//! Costs: enter is a sequentially consistent store and a load, leave the same. A global operation reads one word per executor.
//!
//! Redis gets all of this from having one thread. FLUSHALL, CONFIG SET, REPLICAOF and the cut of a snapshot are global operations.

use crate::id::ExecutorId;
use crate::sync::{AtomicU32, AtomicU64, Mutex, Ordering};
use crate::ticket::{Parking, Ticket};
use std::collections::{HashSet, VecDeque};

/// The gate through which every executor goes before it runs operations.
pub struct Gate {
    running: Box<[Running]>,
    wanted: AtomicU32,
    /// How many operations have wanted the global lock so far.
    wishes: AtomicU64,
    queues: Mutex<Queues>,
}

/// Whether an executor runs operations (1) or not (0).
#[repr(align(128))]
struct Running(AtomicU32);

#[derive(Default)]
struct Queues {
    global: VecDeque<Wish>,
    global_runs: bool,
    /// The number of the first wish that is not in the present batch.
    batch_end: u64,
    /// A global operation has ended since the parked operations were last let in.
    cohort_due: bool,
    parked: VecDeque<Ticket>,
    passes: HashSet<u64>,
    /// Executors whose operations run for long, and how many operations had wanted the global lock when those began.
    long: Vec<(ExecutorId, u64)>,
    /// The journal is ahead of the data. Never together with `is_pinned`.
    has_lag: bool,
    is_pinned: bool,
    postponed: Vec<Ticket>,
}

impl Queues {
    /// Whether the gate is closed: the global lock is somebody's, or the first who wants it waits for nobody who runs for long.
    fn close(&self) -> bool {
        self.global_runs
            || self.global.front().is_some_and(|wish| self.long.iter().all(|(_, since)| *since > wish.number))
    }
}

/// The gate at one moment, for the watchdog.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GateState {
    /// Executors that are between `enter` and `leave`.
    pub entered: Vec<ExecutorId>,
    /// Whether an operation holds the global lock.
    pub global_runs: bool,
    /// Tickets that wait for the global lock, in order.
    pub wishes: Vec<u64>,
    /// How many requests for the global lock have been granted or cancelled.
    pub settled: u64,
    /// Tickets that may enter before the next global operation, ascending.
    pub passes: Vec<u64>,
    /// How many operations are parked.
    pub parked: usize,
}

/// A queued global operation.
struct Wish {
    ticket: Ticket,
    /// How many have wanted the global lock before it.
    number: u64,
    /// It was told to try and has not come back yet.
    woken: bool,
}

impl Gate {
    /// A gate for this many executors.
    pub fn new(executors: usize) -> Self {
        Gate {
            running: (0..executors).map(|_| Running(AtomicU32::new(0))).collect(),
            wanted: AtomicU32::new(0),
            wishes: AtomicU64::new(0),
            queues: Mutex::new(Queues::default()),
        }
    }

    /// Registers the executor as running, unless the gate is closed to it.
    ///
    /// `ticket` is that of the operation to be run if it has ever been parked here: it uses up the operation's pass. `false` means
    /// that the operation should [`park`](Gate::park).
    pub fn enter(&self, me: ExecutorId, ticket: Option<u64>) -> bool {
        let word = &self.running[me.index()].0;
        debug_assert_eq!(word.load(Ordering::Relaxed), 0, "an executor enters once");
        word.store(1, Ordering::SeqCst);
        let open = self.wanted.load(Ordering::SeqCst) == 0;
        let passed = ticket.is_some_and(|ticket| self.redeem(ticket));
        if open || passed {
            return true;
        }
        self.leave(me);
        false
    }

    /// Uses up the pass of an operation; `false` if it has none.
    pub fn redeem(&self, ticket: u64) -> bool {
        self.queues.lock().passes.remove(&ticket)
    }

    /// The executor runs nothing any more and holds no shard.
    pub fn leave(&self, me: ExecutorId) {
        self.running[me.index()].0.store(0, Ordering::SeqCst);
        if self.wanted.load(Ordering::SeqCst) != 0 {
            self.look();
        }
    }

    /// Whether a global operation waits: an executor with a lease leaves before its next operation. Cheap, and may be late.
    pub fn global_lock_wanted(&self) -> bool {
        self.wanted.load(Ordering::Relaxed) != 0
    }

    /// Queues an operation that found the gate closed. After `Parked` the wake comes with a pass; after `Retry` the gate is open
    /// to it.
    pub fn park(&self, ticket: Ticket) -> Parking {
        let mut queues = self.queues.lock();
        if self.wanted.load(Ordering::SeqCst) == 0 || queues.passes.contains(&ticket.id) {
            return Parking::Retry;
        }
        if !queues.parked.iter().any(|parked| parked.id == ticket.id) {
            queues.parked.push_back(ticket);
        }
        Parking::Parked
    }

    /// Queues a global operation and closes the gate. `Retry`: [`try_global_lock`](Gate::try_global_lock) should succeed at once.
    ///
    /// The caller's own executor has left.
    pub fn want_global_lock(&self, ticket: Ticket) -> Parking {
        let mut queues = self.queues.lock();
        let id = ticket.id;
        if !queues.global.iter().any(|wish| wish.ticket.id == id) {
            self.enqueue(&mut queues, ticket);
        }
        match self.due(&mut queues) {
            Some(head) if head.id == id => Parking::Retry,
            Some(head) => {
                drop(queues);
                head.call();
                Parking::Parked
            }
            None => Parking::Parked,
        }
    }

    fn enqueue(&self, queues: &mut Queues, ticket: Ticket) {
        let number = self.wishes.load(Ordering::SeqCst);
        queues.global.push_back(Wish { ticket, number, woken: false });
        self.wanted.store(u32::from(queues.close()), Ordering::SeqCst);
        // An executor that counts it comes too late to be let in before it.
        self.wishes.store(number + 1, Ordering::SeqCst);
    }

    /// Lets the journal get ahead of the data. False if it is pinned, or if a global operation is about to start.
    pub fn begin_lag(&self) -> bool {
        let mut queues = self.queues.lock();
        queues.has_lag = !queues.is_pinned && queues.global.front().is_none_or(|wish| !wish.woken);
        queues.has_lag
    }

    /// The data have reached the journal's end. The postponed operations are queued again.
    pub fn end_lag(&self) {
        let mut queues = self.queues.lock();
        queues.has_lag = false;
        for ticket in std::mem::take(&mut queues.postponed) {
            self.enqueue(&mut queues, ticket);
        }
        self.advance(queues);
    }

    /// Whether a global operation waits for the end of the lag.
    pub fn has_postponed(&self) -> bool {
        !self.queues.lock().postponed.is_empty()
    }

    /// Starts the global lock operation with this ticket if it is the first in the queue and nobody runs; otherwise a wake will come.
    pub fn try_global_lock(&self, ticket: u64) -> Option<GlobalLock<'_>> {
        let mut queues = self.queues.lock();
        let head = queues.global.front_mut().filter(|wish| wish.ticket.id == ticket)?;
        head.woken = false;
        self.due(&mut queues)?;
        if queues.global.pop_front().is_some_and(|wish| wish.number >= queues.batch_end) {
            queues.batch_end = self.wishes();
        }
        queues.global_runs = true;
        Some(GlobalLock { gate: self })
    }

    /// How many operations have wanted the global lock so far: who may run for long asks before it enters.
    pub fn wishes(&self) -> u64 {
        self.wishes.load(Ordering::SeqCst)
    }

    /// The executor, which is entered, runs an operation for long that began after so many wishes: who has wanted the global lock since waits for
    /// its end, and nobody else does. [`Gate::end_long`] comes before it leaves.
    pub fn run_long(&self, me: ExecutorId, since: u64) {
        let mut queues = self.queues.lock();
        queues.long.push((me, since));
        self.advance(queues);
    }

    /// The long operation is over; its executor leaves now.
    pub fn end_long(&self, me: ExecutorId) {
        let mut queues = self.queues.lock();
        queues.long.retain(|(of, _)| *of != me);
        self.advance(queues);
    }

    /// Takes a dead operation's ticket out of every queue, and gives back its pass.
    pub fn cancel(&self, ticket: u64) {
        let mut queues = self.queues.lock();
        queues.passes.remove(&ticket);
        queues.parked.retain(|parked| parked.id != ticket);
        queues.global.retain(|wish| wish.ticket.id != ticket);
        queues.postponed.retain(|postponed| postponed.id != ticket);
        self.advance(queues);
    }

    /// Whether no operation holds the global lock, waits for it, or has a pass.
    pub fn is_idle(&self) -> bool {
        let queues = self.queues.lock();
        !queues.global_runs && queues.global.is_empty() && queues.passes.is_empty()
    }

    /// Who runs and who waits at this moment.
    pub fn state(&self) -> GateState {
        let queues = self.queues.lock();
        let mut passes: Vec<u64> = queues.passes.iter().copied().collect();
        passes.sort_unstable();
        let is_entered = |id: &ExecutorId| self.running[id.index()].0.load(Ordering::SeqCst) != 0;
        GateState {
            entered: (0..self.running.len() as u16).map(ExecutorId).filter(is_entered).collect(),
            global_runs: queues.global_runs,
            wishes: queues.global.iter().map(|wish| wish.ticket.id).collect(),
            settled: self.wishes() - queues.global.len() as u64,
            passes,
            parked: queues.parked.len(),
        }
    }

    /// Wakes the head of the global lock queue if nothing is in its way.
    #[cold]
    fn look(&self) {
        // The last executor to leave looks for all.
        if self.has_entered() {
            return;
        }
        let mut queues = self.queues.lock();
        let head = self.due(&mut queues);
        drop(queues);
        if let Some(head) = head {
            head.call();
        }
    }

    fn has_entered(&self) -> bool {
        self.running.iter().any(|word| word.0.load(Ordering::SeqCst) != 0)
    }

    /// The first global operation, if it may start and has not been told; it counts as told from now on.
    fn due(&self, queues: &mut Queues) -> Option<Ticket> {
        let clear = !queues.global_runs && queues.passes.is_empty();
        let head = queues.global.front_mut()?;
        if !clear || head.woken || self.has_entered() {
            return None;
        }
        head.woken = true;
        Some(head.ticket.clone())
    }

    /// After a global operation has ended, a ticket has gone, or a long operation has begun or ended: opens or closes the gate, lets in the
    /// parked operations if it is open or a batch is over, and wakes the next global operation if it may start.
    fn advance(&self, mut queues: crate::sync::MutexGuard<'_, Queues>) {
        let open = !queues.close();
        self.wanted.store(u32::from(!open), Ordering::SeqCst);
        let mut woken = Vec::new();
        let in_batch = queues.global_runs || queues.global.front().is_some_and(|wish| wish.number < queues.batch_end);
        if open || queues.cohort_due && !in_batch {
            queues.cohort_due = false;
            woken.extend(std::mem::take(&mut queues.parked));
            queues.passes.extend(woken.iter().map(|ticket| ticket.id));
        }
        woken.extend(self.due(&mut queues));
        drop(queues);
        for ticket in woken {
            ticket.call();
        }
    }
}

/// Nobody else runs. Ends when dropped.
#[must_use]
pub struct GlobalLock<'a> {
    gate: &'a Gate,
}

impl GlobalLock<'_> {
    /// Keeps the journal from getting ahead of the data, or allows that again. Returns whether it is pinned: never during a lag.
    pub fn pin_journal(&self, pins: bool) -> bool {
        let mut queues = self.gate.queues.lock();
        queues.is_pinned = pins && !queues.has_lag;
        queues.is_pinned
    }

    /// Ends the operation, which asks for the lock again after the lag.
    pub fn postpone(self, ticket: Ticket) {
        let mut queues = self.gate.queues.lock();
        if queues.has_lag { queues.postponed.push(ticket) } else { self.gate.enqueue(&mut queues, ticket) }
    }
}

impl Drop for GlobalLock<'_> {
    fn drop(&mut self) {
        let mut queues = self.gate.queues.lock();
        (queues.global_runs, queues.is_pinned) = (false, false);
        queues.cohort_due = true;
        self.gate.advance(queues);
    }
}
