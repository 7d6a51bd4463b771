//! How can many threads share shards when none of them may sleep on a lock?
//!
//! A thread that slept on a shard would serve none of its other clients, and a slow command on one shard would soon have
//! stopped every thread. So a thread tries; if a shard stays taken, the *operation* waits and the thread goes on.
//!
//! ```text
//!   Shards ── slot 0 ┬ data: Mutex<T>          only ever tried (the global lock, which is alone, excepted)
//!             slot 1 ├ waiting: 2              length of the FIFO, read without a lock
//!             …      ├ barges: 5               acquisitions by others since the head became the head
//!                    └ fifo: [t7 woken][t9]    parked operations in the order in which they came
//!
//!   release:  unlock ─ fence ─ waiting > 0?  wake the head, once
//!   park:     enqueue ─ fence ─ free after all?  then it is the head's turn: Retry, or wake the head
//! ```
//!
//! Invariants:
//!
//! 1. No lost wake-up: while a shard is free and its FIFO is not empty, the head has been woken, or a thread stands
//!    between unlocking and waking it. The parker writes `needs_wake` and `waiting` and then reads the lock, the releaser writes the lock
//!    and then reads those, each with a sequentially consistent fence between, so one of them sees the other. The
//!    parker's own look takes the lock for a moment; that counts as an acquisition, and its release wakes like any other.
//! 2. A wake is sent once per turn of a head: again only after the head has parked again, having found the shard taken.
//! 3. Operations without a ticket pass the head only until it comes for its turn, and at most [`BARGE_LIMIT`] times. Then the shard
//!    is *reserved*, and counts as taken for them. An operation *with* a ticket has waited already and is not bound by reservations:
//!    otherwise two operations, each the head of one shard and wanting the other's, would wait for each other for ever.
//! 4. A ticket is in at most one FIFO. Whoever fails at another shard than the one it has its [`Turn`] in gives that
//!    turn up, and the next in line is woken. So nobody reserves a shard while waiting for another.
//! 5. Sets are taken in ascending order and nothing is held while an operation is parked. Shards that are locked ahead
//!    for a pipeline, or for the blocked clients of a write, are only tried, and never while they have waiters.
//!
//! An operation can thus be passed over again and again only by operations that hold tickets of other shards; the caller bounds that
//! by sending an operation that starves through the gate ([`crate::gate`]), where it is alone.
//!
//! A FIFO drains by one operation per wakeup, so one that every newcomer joined would never empty. Operations therefore spin,
//! also past waiters, while the lock keeps changing hands. A holder that is slow or has lost its CPU costs [`SPINS`] pauses: the
//! shard is then marked as stalled, and further operations park at once.
//!
//! Costs: an uncontended acquisition and release is one compare-and-swap each and one fence per set; parking is a short
//! mutex and O(1) but for `cancel`, which is O(tickets of the shard).
//!
//! Redis has one thread and no locks; what is kept from there is the order: a client that came first is served first, but
//! for the bounded barging that keeps a shard busy while its next user's thread is being told.

use crate::gate::GlobalLock;
use crate::id::ShardId;
use crate::sync::{AtomicBool, AtomicU32, BARGE_LIMIT, Mutex, MutexGuard, Ordering, SPINS, fence, spin_loop};
use crate::ticket::{Parking, Ticket};
use smallvec::SmallVec;
use std::collections::VecDeque;
use structures::prefetch;

/// While its shards keep changing hands, an operation on one of them, or on several, pauses at most this often in all.
const SPINS_FOR_ONE: u32 = 4 * SPINS;
const SPINS_FOR_SEVERAL: u32 = 8 * SPINS;

/// The pauses between two looks at a lock double up to this number, because each look takes its cache line from the holder.
const LONGEST_BACKOFF: u32 = 32;

/// How often an operation starts its set of shards again before it keeps some while it spins for the next.
const RESTARTS: u32 = 32;

/// A set of shards is wide if two of its size have this many in common on average. Only 2% of such pairs have none.
const WIDE_OVERLAP: usize = 4;

/// Stands for an operation that passes reservations without being in any FIFO.
const NO_TICKET: u64 = u64::MAX;

/// A power-of-two number of values, each behind a lock of its own.
///
/// Aligned, so that the count of its `Arc`, which each park changes, is not on a line that each acquisition reads.
#[repr(align(128))]
pub struct Shards<T> {
    slots: Box<[Slot<T>]>,
}

/// One shard; a pair of cache lines to itself, so that neighbours do not slow each other down.
#[repr(C, align(128))]
struct Slot<T> {
    waiting: AtomicU32,
    barges: AtomicU32,
    /// Counts the acquisitions that had to spin. It shows the other spinners that the lock is moving.
    handovers: AtomicU32,
    /// The FIFO has a head that has not been woken.
    needs_wake: AtomicBool,
    /// A spinner has seen no handover, and there has been no release since. Valid only while operations wait.
    is_stalled: AtomicBool,
    /// Starts with the lock's word, which so shares a cache line with the fields above.
    data: Mutex<T>,
    /// How many tickets have left the FIFO.
    removed: AtomicU32,
    fifo: Mutex<VecDeque<Entry>>,
}

/// A ticket in a FIFO.
struct Entry {
    ticket: Ticket,
    /// The ticket was told that it is its turn and has not come back yet.
    woken: bool,
}

/// An operation's place in a shard's FIFO, kept by the operation from [`Shards::park`] until it has acquired or is cancelled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Turn {
    /// The shard in whose FIFO the ticket is.
    pub shard: ShardId,
    /// The ticket's number.
    pub ticket: u64,
}

impl<T> Shards<T> {
    /// `count` shards, a power of two, each filled by `make`.
    pub fn new(count: usize, mut make: impl FnMut(ShardId) -> T) -> Self {
        assert!(count.is_power_of_two() && count <= 1 << 15, "the number of shards is a power of two up to 32768");
        let slots = (0..count as u16).map(|id| Slot {
            data: Mutex::new(make(ShardId(id))),
            waiting: AtomicU32::new(0),
            barges: AtomicU32::new(0),
            handovers: AtomicU32::new(0),
            needs_wake: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
            removed: AtomicU32::new(0),
            fifo: Mutex::new(VecDeque::new()),
        });
        Shards { slots: slots.collect() }
    }

    /// How many shards there are.
    pub fn count(&self) -> usize {
        self.slots.len()
    }

    /// The size from which a set of shards is *wide*: two such sets almost always overlap.
    pub fn wide_from(&self) -> usize {
        (WIDE_OVERLAP * self.count()).isqrt()
    }

    /// Takes all of `ids` (ascending, distinct) or none, after a bounded spin.
    ///
    /// The executor has entered the gate. `turn` is the operation's place in a FIFO if it has been parked; it is used up by
    /// success. On failure the shard that was taken is returned: then the place is kept if it is in that very shard, and
    /// given up otherwise; the caller parks there ([`Shards::park`]) or cancels.
    pub fn try_acquire(&self, ids: &[ShardId], turn: Option<Turn>) -> Result<Held<'_, T>, ShardId> {
        let mut held = Held::new(self);
        held.try_acquire(ids, turn).map(|()| held)
    }

    /// Queues an operation that found `id` taken, or renews its place there; the operation holds nothing and has left the gate.
    ///
    /// After `Parked` the wake will come when it is the operation's turn. After `Retry` the ticket is queued all the same, and
    /// the operation tries again at once with its [`Turn`].
    pub fn park(&self, id: ShardId, ticket: Ticket) -> Parking {
        let slot = &self.slots[id.index()];
        let number = ticket.id;
        {
            let mut fifo = slot.fifo.lock();
            match fifo.iter_mut().find(|entry| entry.ticket.id == number) {
                Some(entry) => entry.woken = false,
                None => fifo.push_back(Entry { ticket, woken: false }),
            }
            slot.publish(&fifo);
        }
        match slot.next_if_free() {
            Some(head) if head.id == number => Parking::Retry,
            Some(head) => {
                head.call();
                Parking::Parked
            }
            None => Parking::Parked,
        }
    }

    /// Takes a dead operation's ticket out of its FIFO, so that its turn goes to the next; without effect if it is not there.
    pub fn cancel(&self, turn: Turn) {
        let slot = &self.slots[turn.shard.index()];
        if slot.remove(turn.ticket)
            && let Some(head) = slot.next_if_free()
        {
            head.call();
        }
    }

    /// Shows a shard for a moment if it is free and has no waiters.
    pub fn inspect(&self, id: ShardId, f: impl FnOnce(&T)) {
        if let Some(data) = Held::new(self).lock_ahead(id) {
            f(data);
        }
    }

    /// Requests the cache line of a lock, which another core may have written last, and the next line of its data.
    #[inline]
    pub fn prefetch_lock(&self, id: ShardId) {
        let slot = &self.slots[id.index()];
        prefetch::for_write(slot);
        prefetch::span(slot, 2);
    }

    /// The ticket at the head of a shard's FIFO, and how many tickets have left that FIFO so far: for the watchdog.
    pub fn head(&self, id: ShardId) -> Option<(u64, u32)> {
        let slot = &self.slots[id.index()];
        slot.fifo.lock().front().map(|entry| (entry.ticket.id, slot.removed.load(Ordering::Relaxed)))
    }

    /// How many operations wait for a shard.
    #[inline]
    pub fn waiting(&self, id: ShardId) -> usize {
        self.slots[id.index()].waiting.load(Ordering::Relaxed) as usize
    }
}

impl<T> Slot<T> {
    /// Takes the lock if it is free and has no waiters.
    #[inline(always)]
    fn take_uncontended(&self) -> Option<MutexGuard<'_, T>> {
        if self.waiting.load(Ordering::Relaxed) == 0 { self.data.try_lock() } else { None }
    }

    /// Takes the lock, pausing as long as `spins` lasts; `here`: the ticket is in this shard's FIFO.
    fn take(&self, ticket: Option<u64>, here: bool, spins: &mut u32) -> Option<MutexGuard<'_, T>> {
        let try_take = || {
            if ticket.is_none() && self.reserved() {
                return None;
            }
            self.admit(self.data.try_lock()?, ticket, here)
        };
        try_take().or_else(|| {
            if here {
                self.barges.store(BARGE_LIMIT, Ordering::Relaxed);
            }
            let guard = self.spin(spins, try_take)?;
            self.handovers.store(self.handovers.load(Ordering::Relaxed).wrapping_add(1), Ordering::Relaxed);
            Some(guard)
        })
    }

    /// Repeats `attempt` while `spins` lasts and the lock keeps changing hands.
    fn spin<R>(&self, spins: &mut u32, attempt: impl Fn() -> Option<R>) -> Option<R> {
        let (mut handovers, mut unchanged, mut pauses) = (self.handovers.load(Ordering::Relaxed), 0, 2);
        while *spins > 0 && !(self.is_stalled.load(Ordering::Relaxed) && self.waiting.load(Ordering::Relaxed) != 0) {
            (0..pauses).for_each(|_| spin_loop());
            if let Some(result) = attempt() {
                return Some(result);
            }
            *spins = spins.saturating_sub(pauses);
            let before = std::mem::replace(&mut handovers, self.handovers.load(Ordering::Relaxed));
            unchanged = if before == handovers { unchanged + pauses } else { 0 };
            if unchanged >= SPINS {
                self.is_stalled.store(true, Ordering::Relaxed);
                break;
            }
            pauses = (2 * pauses).min(LONGEST_BACKOFF);
        }
        None
    }

    fn is_available(&self) -> bool {
        !self.data.is_locked() && !self.reserved()
    }

    /// Updates what is read of the FIFO without its lock.
    fn publish(&self, fifo: &VecDeque<Entry>) {
        self.needs_wake.store(fifo.front().is_some_and(|head| !head.woken), Ordering::SeqCst);
        self.waiting.store(fifo.len() as u32, Ordering::SeqCst);
    }

    /// Whether only operations with a ticket may take the shard now.
    fn reserved(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) != 0 && self.barges.load(Ordering::Relaxed) >= BARGE_LIMIT
    }

    /// The lock is ours; is it also our turn?
    #[inline]
    fn admit<'a>(&'a self, guard: MutexGuard<'a, T>, ticket: Option<u64>, here: bool) -> Option<MutexGuard<'a, T>> {
        if self.waiting.load(Ordering::Relaxed) == 0 {
            return Some(guard);
        }
        match ticket {
            Some(ticket) if here => {
                self.remove(ticket);
            }
            Some(_) => {}
            None if self.reserved() => {
                drop(guard);
                fence(Ordering::SeqCst);
                self.after_unlock();
                return None;
            }
            None => _ = self.barges.fetch_add(1, Ordering::Relaxed),
        }
        Some(guard)
    }

    /// Takes a ticket out of the FIFO. A new head starts with all its barges before it.
    #[cold]
    fn remove(&self, ticket: u64) -> bool {
        let mut fifo = self.fifo.lock();
        let Some(at) = fifo.iter().position(|entry| entry.ticket.id == ticket) else { return false };
        fifo.remove(at);
        self.removed.fetch_add(1, Ordering::Relaxed);
        self.publish(&fifo);
        if at == 0 {
            self.barges.store(0, Ordering::Relaxed);
        }
        true
    }

    /// The second half of a release, after the unlock and a fence: whoever waits is told.
    #[inline]
    fn after_unlock(&self) {
        if self.waiting.load(Ordering::SeqCst) != 0 {
            self.wake_head();
        }
    }

    #[cold]
    fn wake_head(&self) {
        if self.is_stalled.load(Ordering::Relaxed) {
            self.is_stalled.store(false, Ordering::Relaxed);
        }
        if self.needs_wake.load(Ordering::SeqCst)
            && let Some(head) = self.next()
        {
            head.call();
        }
    }

    /// The head of the FIFO, unless it has been told already; it counts as told from now on.
    #[cold]
    fn next(&self) -> Option<Ticket> {
        let mut fifo = self.fifo.lock();
        let head = fifo.front_mut()?;
        self.needs_wake.store(false, Ordering::SeqCst);
        (!std::mem::replace(&mut head.woken, true)).then(|| head.ticket.clone())
    }

    /// After a change of the FIFO: the head, if the shard is free and it has not been told. If the shard is taken, its
    /// holder's release will see the changed FIFO.
    fn next_if_free(&self) -> Option<Ticket> {
        fence(Ordering::SeqCst);
        drop(self.data.try_lock()?);
        fence(Ordering::SeqCst);
        self.next()
    }
}

/// The shards that one executor has locked. Dropping it releases them and wakes the next in line.
///
/// ```text
///   ids   3  17  90 │ 64  5  22        the *own* shards of the operation in progress, ascending │ those locked ahead
/// ```
///
/// The shards locked ahead are for the next commands of a pipeline. Unless a method says otherwise, it sees only the own ones.
#[must_use]
pub struct Held<'a, T> {
    shards: &'a Shards<T>,
    ids: Vec<ShardId>,
    guards: Vec<MutexGuard<'a, T>>,
    /// The position of each shard in `ids`, by its number. Entries of shards that are not held are stale.
    places: Vec<u16>,
    own: usize,
}

/// Shards with their data.
pub type List<'h, T> = SmallVec<(ShardId, &'h mut T), 4>;

impl<'a, T> Held<'a, T> {
    /// None yet.
    pub fn new(shards: &'a Shards<T>) -> Self {
        Held { shards, ids: Vec::new(), guards: Vec::new(), places: vec![0; shards.count()], own: 0 }
    }

    /// Releases everything, and goes on as [`Shards::try_acquire`].
    #[inline]
    pub fn try_acquire(&mut self, ids: &[ShardId], turn: Option<Turn>) -> Result<(), ShardId> {
        self.try_acquire_as(ids, turn.map(|turn| turn.ticket), turn)
    }

    /// The same for an operation in progress that has let go of its shards.
    ///
    /// It passes reservations. Such an operation cannot leave the gate, and the operation that a shard is reserved for may be waiting at the
    /// gate for exactly that.
    pub fn try_resume(&mut self, ids: &[ShardId]) -> bool {
        self.try_acquire_as(ids, Some(NO_TICKET), None).is_ok()
    }

    /// An operation with a `ticket` is not bound by reservations.
    fn try_acquire_as(&mut self, ids: &[ShardId], ticket: Option<u64>, turn: Option<Turn>) -> Result<(), ShardId> {
        debug_assert!(ids.is_sorted_by(|a, b| a < b), "sets of shards are ascending");
        self.release();
        if ids.len() > 1 {
            ids.iter().for_each(|id| self.shards.prefetch_lock(*id));
        }
        if turn.is_none() && self.take_uncontended(ids) {
            self.own = ids.len();
            return Ok(());
        }
        self.contend(ids, ticket, turn)
    }

    /// Locks `ids` up to the first that is taken or has waiters. Returns whether that was all of them.
    #[inline(always)]
    fn take_uncontended(&mut self, ids: &[ShardId]) -> bool {
        let slots = &self.shards.slots;
        ids.iter().all(|id| slots[id.index()].take_uncontended().map(|guard| self.push(*id, guard)).is_some())
    }

    /// Locks the rest of `ids`, of which the first ones may be held.
    #[cold]
    fn contend(&mut self, ids: &[ShardId], ticket: Option<u64>, turn: Option<Turn>) -> Result<(), ShardId> {
        let (shards, mut unused_turn, mut result) = (self.shards, turn, Ok(()));
        let mut spins = match ids {
            // An only shard is held for whole turns.
            _ if shards.count() == 1 => SPINS,
            [_] => SPINS_FOR_ONE,
            _ => SPINS_FOR_SEVERAL,
        };
        if ticket.is_none() && (2..shards.wide_from()).contains(&ids.len()) {
            self.take_when_all_free(ids, &mut spins)?;
        }
        for &id in &ids[self.ids.len()..] {
            let here = unused_turn.take_if(|turn| turn.shard == id).is_some();
            let slot = &shards.slots[id.index()];
            if ticket.is_none() && !self.ids.is_empty() && slot.reserved() {
                // The head may need one of the shards that are held.
                spins = 0;
            }
            let Some(guard) = slot.take(ticket, here, &mut spins) else {
                self.release();
                result = Err(id);
                break;
            };
            self.push(id, guard);
        }
        self.own = self.ids.len();
        if let Some(turn) = unused_turn {
            shards.cancel(turn);
        }
        result
    }

    /// Spins with nothing held, so that no chain of operations waits behind this one. If it has restarted too often, it
    /// returns with only the first of `ids`, or none.
    fn take_when_all_free(&mut self, ids: &[ShardId], spins: &mut u32) -> Result<(), ShardId> {
        let slots = &self.shards.slots;
        for _ in 0..RESTARTS {
            let rest = &ids[self.ids.len()..];
            let take = |id: &ShardId| slots[id.index()].take(None, false, &mut 0);
            if let Some(id) = rest.iter().find(|id| !slots[id.index()].is_available()) {
                self.release();
                let slot = &slots[id.index()];
                slot.spin(spins, || slot.is_available().then_some(())).ok_or(*id)?;
            } else if rest.iter().all(|id| take(id).map(|guard| self.push(*id, guard)).is_some()) {
                break;
            }
        }
        Ok(())
    }

    /// Takes every shard; `GlobalLock` says that no other operation runs. The caller releases them before it ends the global lock.
    pub fn acquire_all(&mut self, _: &GlobalLock<'_>) {
        self.release();
        // Only a parker's look can be in the way, and that is over in microseconds.
        (0..).map(ShardId).zip(&self.shards.slots).for_each(|(id, slot)| self.push(id, slot.data.lock()));
        self.own = self.ids.len();
    }

    /// Locks a shard for a later command, unless it is taken or has waiters, and shows it. One that is held already stays as it is.
    ///
    /// Nothing is waited for, so the order of shards does not matter.
    #[inline(always)]
    pub fn lock_ahead(&mut self, id: ShardId) -> Option<&T> {
        if let Some(at) = self.position(id) {
            return Some(&self.guards[at]);
        }
        self.push(id, self.shards.slots[id.index()].take_uncontended()?);
        self.guards.last().map(|guard| &**guard)
    }

    /// Makes `ids` (ascending, distinct) the own shards if all of them are held. The former ones stay locked.
    #[inline]
    pub fn select(&mut self, ids: &[ShardId]) -> bool {
        if let [id] = ids {
            let Some(at) = self.position(*id) else { return false };
            self.swap(0, at);
            self.own = 1;
            return true;
        }
        if !ids.iter().all(|id| self.position(*id).is_some()) {
            return false;
        }
        ids.iter().enumerate().for_each(|(at, id)| self.swap(at, usize::from(self.places[id.index()])));
        self.own = ids.len();
        true
    }

    /// Adds one more own shard if it is locked ahead or free this moment; `false` leaves everything as it is.
    ///
    /// It passes a reservation: what a script has done so far would otherwise have to be rolled back.
    pub fn try_extend(&mut self, id: ShardId) -> bool {
        let from = match self.position(id) {
            Some(at) if at < self.own => return true,
            Some(at) => at,
            None => {
                let Some(guard) = self.shards.slots[id.index()].data.try_lock() else { return false };
                self.push(id, guard);
                self.ids.len() - 1
            }
        };
        self.swap(self.own, from);
        let to = self.ids[..self.own].partition_point(|own| *own < id);
        self.own += 1;
        let (ids, guards) = (&mut self.ids[to..self.own], &mut self.guards[to..self.own]);
        for at in (1..ids.len()).rev() {
            guards.swap(at - 1, at);
            ids[at] = ids[at - 1];
            self.places[ids[at].index()] += 1;
        }
        (ids[0], self.places[id.index()]) = (id, to as u16);
        true
    }

    /// Unlocks all shards, those locked ahead too.
    #[inline]
    pub fn release(&mut self) {
        if !self.ids.is_empty() {
            self.unlock_from(0);
        }
    }

    /// Unlocks the shards that are locked ahead.
    pub fn release_ahead(&mut self) {
        self.unlock_from(self.own);
    }

    #[inline(never)]
    fn unlock_from(&mut self, first: usize) {
        self.guards.truncate(first);
        fence(Ordering::SeqCst);
        self.ids[first..].iter().for_each(|id| self.shards.slots[id.index()].after_unlock());
        self.ids.truncate(first);
        self.own = first;
    }

    /// The data of an own shard.
    #[inline]
    pub fn get_mut(&mut self, id: ShardId) -> Option<&mut T> {
        let at = self.position(id).filter(|at| *at < self.own)?;
        Some(&mut self.guards[at])
    }

    /// The data of an own shard.
    #[inline]
    pub fn get(&self, id: ShardId) -> Option<&T> {
        self.position(id).filter(|at| *at < self.own).map(|at| &*self.guards[at])
    }

    /// The data of a shard that is own or locked ahead.
    #[inline(always)]
    pub fn get_any(&self, id: ShardId) -> Option<&T> {
        self.position(id).map(|at| &*self.guards[at])
    }

    /// Every own shard, ascending.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (ShardId, &mut T)> {
        self.ids.iter().zip(&mut self.guards[..self.own]).map(|(id, guard)| (*id, &mut **guard))
    }

    /// The same as a list, `with_ahead` followed by the shards locked ahead, and the position of each in it by its number.
    #[inline(always)]
    pub fn list(&mut self, with_ahead: bool) -> (List<'_, T>, &[u16]) {
        let len = if with_ahead { self.ids.len() } else { self.own };
        let mut list = List::new();
        // Nearly every operation has one shard: without a loop its list is made where it stays.
        match &mut self.guards[..len] {
            [only] => list.push((self.ids[0], &mut **only)),
            several => list = list_of(&self.ids, several),
        }
        (list, &self.places)
    }

    /// A list of one own shard; empty if it is not one.
    #[inline(always)]
    pub fn list_one(&mut self, id: ShardId) -> List<'_, T> {
        let mut list = List::new();
        if let Some(data) = self.get_mut(id) {
            list.push((id, data));
        }
        list
    }

    /// The own shards, ascending.
    pub fn ids(&self) -> &[ShardId] {
        &self.ids[..self.own]
    }

    /// Whether all of `ids` are own shards.
    #[inline]
    pub fn covers(&self, ids: &[ShardId]) -> bool {
        ids.iter().all(|id| self.get(*id).is_some())
    }

    /// Whether an operation waits for one of the shards, those locked ahead included.
    #[inline]
    pub fn contended(&self) -> bool {
        self.ids.iter().any(|id| self.shards.waiting(*id) != 0)
    }

    #[inline(always)]
    fn position(&self, id: ShardId) -> Option<usize> {
        let at = usize::from(self.places[id.index()]);
        (self.ids.get(at) == Some(&id)).then_some(at)
    }

    #[inline(always)]
    fn push(&mut self, id: ShardId, guard: MutexGuard<'a, T>) {
        self.places[id.index()] = self.ids.len() as u16;
        self.ids.push(id);
        self.guards.push(guard);
    }

    #[inline]
    fn swap(&mut self, a: usize, b: usize) {
        if a != b {
            self.ids.swap(a, b);
            self.guards.swap(a, b);
            (self.places[self.ids[a].index()], self.places[self.ids[b].index()]) = (a as u16, b as u16);
        }
    }
}

#[inline(never)]
fn list_of<'h, T>(ids: &[ShardId], guards: &'h mut [MutexGuard<'_, T>]) -> List<'h, T> {
    let all = ids.iter().zip(guards).map(|(id, guard)| (*id, &mut **guard));
    if all.len() > 4 {
        // A plain list is filled without a check for room at each step.
        return List::from_vec(all.collect());
    }
    let mut list = List::new();
    all.for_each(|shard| list.push(shard));
    list
}

impl<T> Drop for Held<'_, T> {
    fn drop(&mut self) {
        self.release();
    }
}
