//! The wait queue: the order of operations that wait for a long script or for eviction.
//!
//! Such a wait can take seconds, and a retry may find another script in its way. So an operation gets a number when it first waits,
//! and keeps it until it has run, also while it is parked at a shard. It *claims* what it needs, which keeps younger long scripts away.
//!
//! ```text
//!   Script(7):  #1 MGET a b   #4 EVAL b     #4 yields to the claim of #1 on b, so it waits for the same script
//!                    │ script 7 ends
//!                    ▼
//!   Turn:       #1 (woken)    #4            the next is woken when the first has run, waits again or has become a long script
//!   Memory:     #2 SET x      #3 SET y      these evict while they wait; the first is admitted as soon as any command finds room
//! ```
//!
//! Invariants
//! 1. A waiter holds nothing, and waits for a running script, for an older waiter's turn or for memory. A running script never waits
//!    here. So there is no cycle.
//! 2. The first waiter for a turn has been woken.
//! 3. A long script does not take what an older waiter has claimed. So a waiter is delayed only by older operations.
//! 4. A short operation yields only to waiters whose turn has come, and claims nothing for that. So it never waits for a script whose
//!    keys it does not need, and the queue drains under any load.
//!
//! Costs: one load per command while no script holds keys. Otherwise a mutex and `O(log waiters)` per key.

use std::collections::{BTreeMap, BTreeSet};

use crate::sync::{AtomicU32, AtomicU64, Mutex, Ordering};
use crate::ticket::Ticket;

/// What a long script can take away from other operations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Resource {
    /// A key, by its hash.
    Key(u64),
    /// Every key.
    Keyspace,
    /// An I/O thread, which runs one long script at a time.
    Thread(usize),
}

/// What an operation waits for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cause {
    /// The end of the long script with this ticket.
    Script(u64),
    /// Older waiters that can run now.
    Turn,
    /// Eviction.
    Memory,
}

/// Why an operation cannot run now.
#[derive(Clone, Debug)]
pub struct Conflict {
    /// What it waits for.
    pub cause: Cause,
    /// What it claims, in addition to its earlier claims.
    pub claims: Vec<Resource>,
}

/// The order of arrival; lower is older.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Arrival(u64);

// The bits of `WaitQueue::summary`.
const SCRIPTS: u32 = 1;
const TURNS: u32 = 2;
const CLAIMS: u32 = 4;
const MEMORY: u32 = 8;

/// The long scripts that run, and the operations that wait. An operation joins through its `Attempt`.
pub struct WaitQueue {
    /// Which parts of the state are not empty.
    summary: AtomicU32,
    arrivals: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    scripts: BTreeSet<u64>,
    waiters: BTreeMap<u64, Waiter>,
    /// The tickets of the waiters, by cause.
    lines: BTreeMap<(Cause, Arrival), u64>,
    /// The same by claim.
    claims: BTreeMap<(Resource, Arrival), u64>,
}

struct Waiter {
    ticket: Ticket,
    arrival: Arrival,
    cause: Cause,
    claims: Vec<Resource>,
    /// It has been woken for its turn, or granted memory.
    may_run: bool,
}

impl Default for WaitQueue {
    fn default() -> Self {
        WaitQueue { summary: AtomicU32::new(0), arrivals: AtomicU64::new(0), state: Mutex::new(State::default()) }
    }
}

impl WaitQueue {
    /// Whether no script holds keys and no waiter has its turn.
    #[inline]
    pub fn is_idle(&self) -> bool {
        !self.has(SCRIPTS | TURNS)
    }

    /// The age of an operation that starts now.
    pub fn now(&self) -> Arrival {
        Arrival(self.arrivals.load(Ordering::Relaxed))
    }

    /// A long script holds its keys from now on. If it has waited, it passes the turn on and keeps its claims.
    pub fn begin_script(&self, script: u64) {
        self.change(|state| {
            state.scripts.insert(script);
            state.assign(script, Cause::Script(script), true);
        });
    }

    /// A long script has released its keys.
    pub fn end_script(&self, script: u64) {
        self.change(|state| {
            state.scripts.remove(&script);
            while let Some(ticket) = state.first(Cause::Script(script)) {
                state.assign(ticket, Cause::Turn, ticket == script);
            }
        });
    }

    /// Whether a short operation has to let an older waiter for one of these resources run first.
    pub fn is_behind(&self, ticket: u64, mut needs: impl Iterator<Item = Resource>) -> bool {
        self.has(TURNS) && {
            let state = self.state.lock();
            needs.any(|resource| state.older_claim(ticket, self.now(), resource) == Some(Cause::Turn))
        }
    }

    /// What a long script that started at `began` has to wait for before it takes these resources.
    pub fn obstacle(&self, script: u64, began: Arrival, needs: impl Iterator<Item = Resource>) -> Option<Cause> {
        if !self.has(CLAIMS) {
            return None;
        }
        let state = self.state.lock();
        let mut causes = needs.chain([Resource::Keyspace]).filter_map(|need| state.older_claim(script, began, need));
        causes.find(|cause| *cause != Cause::Script(script))
    }

    /// Memory use is within the limit. The oldest write that waits for that may run, even if another one takes the room first.
    #[inline]
    pub fn grant_memory(&self) {
        if self.has(MEMORY) {
            self.grant_first();
        }
    }

    #[cold]
    fn grant_first(&self) {
        let mut state = self.state.lock();
        if let Some(waiter) = state.first(Cause::Memory).and_then(|ticket| state.waiters.get_mut(&ticket)) {
            waiter.may_run = true;
        }
    }

    /// Whether [`WaitQueue::grant_memory`] has admitted this write.
    pub fn has_memory_for(&self, ticket: u64) -> bool {
        self.state.lock().waiters.get(&ticket).is_some_and(|waiter| waiter.cause == Cause::Memory && waiter.may_run)
    }

    /// Adds a waiter, or renews its wait. It will be woken, unless it waits for memory.
    pub(crate) fn wait(&self, ticket: Ticket, Conflict { cause, claims }: Conflict) {
        self.change(|state| {
            let id = ticket.id;
            let has_ended = matches!(cause, Cause::Script(script) if !state.scripts.contains(&script));
            let cause = if has_ended { Cause::Turn } else { cause };
            let waiter = state.waiters.entry(id).or_insert_with(|| {
                let arrival = Arrival(self.arrivals.fetch_add(1, Ordering::Relaxed));
                Waiter { ticket, arrival, cause, claims: Vec::new(), may_run: false }
            });
            for claim in claims {
                if state.claims.insert((claim, waiter.arrival), id).is_none() {
                    waiter.claims.push(claim);
                }
            }
            let is_granted = waiter.may_run && (waiter.cause, cause) == (Cause::Memory, Cause::Memory);
            if cause == Cause::Memory {
                // A script that yielded to these claims would not be woken.
                state.drop_claims(id);
            }
            state.assign(id, cause, is_granted);
        });
    }

    /// Removes a waiter that has run or was given up.
    #[cold]
    pub(crate) fn leave(&self, ticket: u64) {
        self.change(|state| {
            state.drop_claims(ticket);
            if let Some(waiter) = state.waiters.remove(&ticket) {
                state.lines.remove(&(waiter.cause, waiter.arrival));
            }
        });
    }

    #[inline]
    fn has(&self, parts: u32) -> bool {
        self.summary.load(Ordering::Acquire) & parts != 0
    }

    /// Changes the state, then restores the summary and invariant 2.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        let next = state.first(Cause::Turn);
        let parts = [
            (SCRIPTS, !state.scripts.is_empty()),
            (TURNS, next.is_some()),
            (CLAIMS, !state.claims.is_empty()),
            (MEMORY, state.first(Cause::Memory).is_some()),
        ];
        self.summary.store(parts.iter().filter(|(_, is_set)| *is_set).map(|(bit, _)| bit).sum(), Ordering::Release);
        let next = next.and_then(|ticket| state.waiters.get_mut(&ticket));
        let woken = next.and_then(|next| (!std::mem::replace(&mut next.may_run, true)).then(|| next.ticket.clone()));
        drop(state);
        if let Some(ticket) = woken {
            ticket.call();
        }
    }
}

impl State {
    fn first(&self, cause: Cause) -> Option<u64> {
        self.lines.range((cause, Arrival(0))..(cause, Arrival(u64::MAX))).next().map(|(_, ticket)| *ticket)
    }

    fn assign(&mut self, ticket: u64, cause: Cause, may_run: bool) {
        if let Some(waiter) = self.waiters.get_mut(&ticket) {
            self.lines.remove(&(waiter.cause, waiter.arrival));
            self.lines.insert((cause, waiter.arrival), ticket);
            (waiter.cause, waiter.may_run) = (cause, may_run);
        }
    }

    fn drop_claims(&mut self, ticket: u64) {
        if let Some(waiter) = self.waiters.get_mut(&ticket) {
            for claim in waiter.claims.drain(..) {
                self.claims.remove(&(claim, waiter.arrival));
            }
        }
    }

    /// What the oldest claimant of a resource waits for, if it is older than `ticket`. `began` is the age of an operation that has not waited.
    fn older_claim(&self, ticket: u64, began: Arrival, resource: Resource) -> Option<Cause> {
        let arrival = self.waiters.get(&ticket).map_or(began, |waiter| waiter.arrival);
        let (_, claimant) = self.claims.range((resource, Arrival(0))..(resource, arrival)).next()?;
        self.waiters.get(claimant).map(|waiter| waiter.cause)
    }
}
