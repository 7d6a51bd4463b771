//! Shares the state machine between threads.
//!
//! One mutex guards [`State`]. What commands read or write at high rates is kept in atomics beside it.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use journal::Journal;
use keyspace::DbIndex;
use parking_lot::{Condvar, Mutex};

use crate::{Action, Replica, Role, State, Tick};

type Key = (DbIndex, Box<[u8]>);

/// Wakes one thread. A wake is kept until that thread waits.
#[derive(Default)]
struct Signal(Mutex<bool>, Condvar);

impl Signal {
    fn wait(&self, timeout: Duration) {
        let mut is_woken = self.0.lock();
        self.1.wait_while_for(&mut is_woken, |is_woken| !*is_woken, timeout);
        *is_woken = false;
    }

    fn wake(&self) {
        *self.0.lock() = true;
        self.1.notify_one();
    }
}

/// The replication state of one server.
pub struct Replication {
    state: Mutex<State>,
    /// Copies of values of `state`, updated before its lock is released.
    generation: AtomicU64,
    replica_count: AtomicUsize,
    has_had_replicas: AtomicBool,
    /// The last result of [`State::write_ceiling`]. The ceiling may have risen since.
    write_ceiling: AtomicU64,
    keepalive_bytes: AtomicU64,
    has_local_writes: AtomicBool,
    local_expiries: Mutex<BTreeSet<Key>>,
    link_thread: Signal,
    receiver: Signal,
    close_link: Mutex<Option<Box<dyn Fn() + Send>>>,
}

impl Replication {
    /// The state of a server that starts in this role.
    pub fn new(role: &Role) -> Self {
        Replication {
            state: Mutex::new(State::new(role)),
            generation: AtomicU64::new(0),
            replica_count: AtomicUsize::new(0),
            has_had_replicas: AtomicBool::new(false),
            write_ceiling: AtomicU64::new(u64::MAX),
            keepalive_bytes: AtomicU64::new(0),
            has_local_writes: AtomicBool::new(false),
            local_expiries: Mutex::default(),
            link_thread: Signal::default(),
            receiver: Signal::default(),
            close_link: Mutex::default(),
        }
    }

    /// Reads or changes the state under its lock. `step` must not block or use `self` again.
    pub fn with<R>(&self, step: impl FnOnce(&mut State) -> R) -> R {
        let mut state = self.state.lock();
        let before = (state.generation(), state.replicas().len());
        let result = step(&mut state);
        if before != (state.generation(), state.replicas().len()) {
            self.generation.store(state.generation(), Ordering::Release);
            self.replica_count.store(state.replicas().len(), Ordering::Relaxed);
            self.has_had_replicas.fetch_or(!state.replicas().is_empty(), Ordering::Relaxed);
        }
        result
    }

    /// A copy of the list of replicas.
    pub fn replicas(&self) -> Vec<Replica> {
        self.state.lock().replicas().to_vec()
    }

    /// Whether a replica has connected since the start.
    pub fn has_had_replicas(&self) -> bool {
        self.has_had_replicas.load(Ordering::Relaxed)
    }

    /// The number of replicas, without locking.
    #[inline]
    pub fn replica_count(&self) -> usize {
        self.replica_count.load(Ordering::Relaxed)
    }

    /// [`State::generation`], without locking.
    #[inline]
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Runs the timers of the state machine. Called about ten times a second.
    pub fn tick(&self, tick: &Tick<'_>) -> Vec<Action> {
        self.with(|state| {
            let actions = state.tick(tick);
            self.write_ceiling.store(state.write_ceiling(), Ordering::Relaxed);
            actions
        })
    }

    /// Whether [`Replication::throttles`] has to be asked, without locking.
    #[inline]
    pub fn may_throttle(&self, journal: &Journal) -> bool {
        let ceiling = self.write_ceiling.load(Ordering::Relaxed);
        ceiling != u64::MAX && journal.end().0 >= ceiling
    }

    /// Whether writes have to wait for a lagging replica.
    pub fn throttles(&self, journal: &Journal) -> bool {
        self.with(|state| self.write_ceiling.store(state.write_ceiling(), Ordering::Relaxed));
        self.may_throttle(journal)
    }

    /// How many bytes at the end of the stored stream change no data, such as `PING` and the hellos of Sentinels.
    pub fn keepalive_bytes(&self) -> u64 {
        self.keepalive_bytes.load(Ordering::Relaxed)
    }

    /// Sets that number. Only a thread that appends the stream, or the holder of the global lock, does.
    pub fn set_keepalive_bytes(&self, bytes: u64) {
        self.keepalive_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Whether clients have written to this replica since its last full sync.
    pub fn has_local_writes(&self) -> bool {
        self.has_local_writes.load(Ordering::Relaxed)
    }

    /// Records a client's write to this replica.
    pub fn note_local_write(&self) {
        self.has_local_writes.store(true, Ordering::Relaxed);
    }

    /// Forgets local writes, and returns whether there were any.
    pub fn take_local_writes(&self) -> bool {
        self.has_local_writes.swap(false, Ordering::Relaxed)
    }

    /// Records a key whose TTL a client of this replica has set. The primary will send no `DEL` for it.
    pub fn add_local_expiry(&self, db: DbIndex, key: &[u8]) {
        self.local_expiries.lock().insert((db, key.into()));
    }

    /// Forgets such a key.
    pub fn remove_local_expiry(&self, key: &Key) {
        self.local_expiries.lock().remove(key);
    }

    /// Up to `max` of those keys, in order, starting after `after`.
    pub fn local_expiries(&self, after: Option<Key>, max: usize) -> Vec<Key> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.local_expiries.lock().range((start, Bound::Unbounded)).take(max).cloned().collect()
    }

    /// The number of those keys.
    pub fn local_expiry_count(&self) -> usize {
        self.local_expiries.lock().len()
    }

    /// Blocks the link's thread until [`Replication::wake_link`], or for `timeout`.
    pub fn wait_for_primary(&self, timeout: Duration) {
        self.link_thread.wait(timeout);
    }

    /// Makes the link's thread check whether there is a primary to connect to.
    pub fn wake_link(&self) {
        self.link_thread.wake();
    }

    /// Blocks the receiver's thread until [`Replication::wake_receiver`], or for `timeout`.
    pub fn wait_as_receiver(&self, timeout: Duration) {
        self.receiver.wait(timeout);
    }

    /// Reports that applying may take long, or that the link has ended.
    pub fn wake_receiver(&self) {
        self.receiver.wake();
    }

    /// Registers how other threads shut the socket of the current link down.
    pub fn set_link_closer(&self, close: Option<Box<dyn Fn() + Send>>) {
        *self.close_link.lock() = close;
    }

    /// Shuts the connection to the primary down. The primary notices at once, the link's thread at its next read.
    pub fn close_link(&self) {
        if let Some(close) = &*self.close_link.lock() {
            close();
        }
    }
}
