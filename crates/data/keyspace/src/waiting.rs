//! Blocked clients: who waits for which key, and who may answer them.
//!
//! A client that BLPOP, BLMOVE, BZMPOP … could not serve at once becomes a [`WaitEntry`], registered in the shard of each
//! key that it names. Five parties may want to end the wait: the operation that makes a key ready, the timeout, CLIENT UNBLOCK,
//! CLIENT KILL or a lost connection, and a change of role. Each must win one compare-exchange on the entry's state; only
//! the winner replies. What the losers leave in other shards are tombstones, dropped by the next visitor and at the latest
//! by the owner when it leaves the wait.
//!
//! Costs: blocking, leaving and finding the next client take `O(log clients)` per key.

use std::any::Any;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use resp::args::OwnedArgs;
use resp::reply::Proto;
use smallvec::SmallVec;

use structures::hash::{Map, slot_bytes};
use structures::trim::Trim;

use crate::{DbIndex, ShardMap, UnixMillis};

/// Who has ended a wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum WaitState {
    /// Nobody yet.
    Waiting,
    /// An operation that made one of its keys ready.
    Claimed,
    /// The clock.
    TimedOut,
    /// CLIENT UNBLOCK, a change of role, a lost slot.
    Unblocked,
    /// The connection is gone.
    Killed,
}

/// Clients that wait for the same thing: if a key has nothing for one of them, it has nothing for the later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Lane {
    /// An element of a list.
    List,
    /// A member of a sorted set.
    SortedSet,
    /// A new entry for a consumer group, by the hash of its name.
    Group(u64),
    /// A condition of this client alone.
    Client(u64),
}

/// The keys of a blocked command.
#[derive(Debug)]
pub struct WaitKeys {
    /// The awaited keys, then the destinations.
    names: SmallVec<[Box<[u8]>; 2]>,
    awaited: usize,
    hashes: SmallVec<[u64; 2]>,
    /// Equal for commands with the same keys, in any order.
    digest: u64,
}

impl WaitKeys {
    /// The keys that a command waits for, and those that it pushes to when it is served.
    pub fn new<'a>(
        map: ShardMap,
        awaited: impl IntoIterator<Item = &'a [u8]>,
        destinations: impl IntoIterator<Item = &'a [u8]>,
    ) -> Self {
        let mut names: SmallVec<[Box<[u8]>; 2]> = awaited.into_iter().map(Box::from).collect();
        let awaited = names.len();
        names.extend(destinations.into_iter().map(Box::from));
        let hashes: SmallVec<[u64; 2]> = names.iter().map(|name| map.hash(name)).collect();
        let sum = |hashes: &[u64]| hashes.iter().copied().fold(0, u64::wrapping_add);
        let digest = sum(&hashes[..awaited]) ^ sum(&hashes[awaited..]).rotate_left(17);
        WaitKeys { names, awaited, hashes, digest }
    }

    /// The keys that it waits for, in the order in which it names them.
    pub fn awaited(&self) -> &[Box<[u8]>] {
        &self.names[..self.awaited]
    }

    /// The keys that it pushes to.
    pub fn destinations(&self) -> &[Box<[u8]>] {
        &self.names[self.awaited..]
    }

    /// The keys of both kinds.
    pub fn all(&self) -> &[Box<[u8]>] {
        &self.names
    }

    /// Their hashes.
    pub fn hashes(&self) -> &[u64] {
        &self.hashes
    }
}

/// What the server needs to serve a blocked client without a lookup. The keyspace does not interpret it.
#[derive(Debug)]
pub struct WaitOwner {
    /// The client's shared state, which in turn refers to the [`WaitEntry`].
    pub client: Weak<dyn Any + Send + Sync>,
    /// The command's position in the command table.
    pub row: u16,
}

/// One blocked client.
#[derive(Debug)]
pub struct WaitEntry {
    /// The client's id.
    pub client: u64,
    /// The client's thread, to which the reply is sent.
    pub thread: usize,
    pub owner: WaitOwner,
    /// The database that was selected.
    pub db: DbIndex,
    /// The whole command; it is run again when a key is ready.
    pub args: OwnedArgs,
    /// The command's keys.
    pub keys: Arc<WaitKeys>,
    lane: Lane,
    number: u64,
    /// The form of the reply.
    pub proto: Proto,
    /// When it blocked.
    pub since: UnixMillis,
    /// When it gives up.
    pub deadline: Option<UnixMillis>,
    /// Whether the command is run again then, instead of being answered in vain.
    pub begins_again: bool,
    state: AtomicU8,
}

impl WaitEntry {
    /// A client that begins to wait. The shards of its keys are locked.
    #[allow(clippy::too_many_arguments)]
    pub fn new(
        client: u64,
        thread: usize,
        owner: WaitOwner,
        db: DbIndex,
        args: OwnedArgs,
        keys: WaitKeys,
        lane: Lane,
        proto: Proto,
        since: UnixMillis,
        deadline: Option<UnixMillis>,
        begins_again: bool,
    ) -> Arc<Self> {
        static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);
        let (keys, number) = (Arc::new(keys), NEXT_NUMBER.fetch_add(1, Ordering::Relaxed));
        let state = AtomicU8::new(WaitState::Waiting as u8);
        Arc::new(WaitEntry {
            client,
            thread,
            owner,
            db,
            args,
            keys,
            lane,
            number,
            proto,
            since,
            deadline,
            begins_again,
            state,
        })
    }

    /// The order of blocking; lower is earlier.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Whether nobody has ended the wait yet.
    pub fn is_waiting(&self) -> bool {
        self.state.load(Ordering::Acquire) == WaitState::Waiting as u8
    }

    /// Whether it was ended by this party.
    pub fn ended_by(&self, who: WaitState) -> bool {
        self.state.load(Ordering::Acquire) == who as u8
    }

    /// Gives a claim back: the command found nothing for this client after all. Whoever lost to the claim in the meantime
    /// tries again at its next turn.
    pub fn release(&self) {
        let _ = self.state.compare_exchange(
            WaitState::Claimed as u8,
            WaitState::Waiting as u8,
            Ordering::AcqRel,
            Ordering::Acquire,
        );
    }

    /// The memory of the wait, if no other client waits for its keys: each has three copies of its name, and a queue.
    pub fn bytes(&self) -> usize {
        // A tree's smallest node has room for eleven entries.
        let key_sets = if self.keys.names.len() > 1 { size_of::<(u64, Arc<WaitKeys>, usize)>() } else { 0 };
        let queue = 11 * (size_of::<(Lane, u64, Arc<WaitEntry>)>() + key_sets) + slot_bytes::<(Box<[u8]>, Queues)>();
        size_of::<Self>() + self.keys.awaited().iter().map(|name| 3 * name.len() + queue).sum::<usize>()
    }

    /// Tries to end the wait as `who`; true for exactly one caller.
    pub fn end(&self, who: WaitState) -> bool {
        debug_assert_ne!(who, WaitState::Waiting);
        self.state.compare_exchange(WaitState::Waiting as u8, who as u8, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }
}

/// The clients that are blocked on one key.
#[derive(Default)]
struct Queue {
    clients: BTreeMap<(Lane, u64), Arc<WaitEntry>>,
    /// The different sets of several keys among them, by digest, each with its number of clients.
    key_sets: BTreeMap<u64, (Arc<WaitKeys>, usize)>,
}

/// The queues of one key name, by database.
type Queues = SmallVec<[(DbIndex, Queue); 1]>;

/// The blocked clients of one shard.
#[derive(Default)]
pub struct Waiting {
    /// By name first, so that a lookup needs no copy of it.
    keys: Map<Box<[u8]>, Queues>,
}

impl Waiting {
    /// Whether nobody waits here; the only thing that an ordinary write asks.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Registers a client with one of its keys, behind those who came before.
    pub fn wait(&mut self, db: DbIndex, key: &[u8], entry: &Arc<WaitEntry>) {
        let queue = match self.queue_mut(db, key) {
            Some(queue) => queue,
            None => {
                let queues = self.keys.entry(key.into()).or_default();
                queues.insert(0, (db, Queue::default()));
                &mut queues[0].1
            }
        };
        if queue.clients.insert((entry.lane, entry.number), entry.clone()).is_none() && entry.keys.names.len() > 1 {
            queue.key_sets.entry(entry.keys.digest).or_insert_with(|| (entry.keys.clone(), 0)).1 += 1;
        }
    }

    /// Whether a client is still blocked on this key.
    pub fn has(&self, db: DbIndex, key: &[u8]) -> bool {
        self.queue(db, key).is_some_and(|queue| queue.clients.values().any(|entry| entry.is_waiting()))
    }

    /// The first client of each lane of a key. Its wait may have ended.
    pub fn heads<'w>(&'w self, db: DbIndex, key: &[u8]) -> impl Iterator<Item = &'w Arc<WaitEntry>> + use<'w> {
        let clients = self.queue(db, key).map(|queue| &queue.clients);
        std::iter::successors(clients.and_then(|clients| clients.values().next()), move |head| {
            clients?.range((head.lane, u64::MAX)..).next().map(|(_, next)| next)
        })
    }

    /// The client that follows `entry` in its lane, whether or not `entry` has left.
    pub fn after(&self, key: &[u8], entry: &WaitEntry) -> Option<&Arc<WaitEntry>> {
        let later = (entry.lane, entry.number + 1)..(entry.lane, u64::MAX);
        self.queue(entry.db, key)?.clients.range(later).next().map(|(_, next)| next)
    }

    /// The different sets of keys of the clients that are blocked on this key and have others too; `None` if there is no such client.
    pub fn key_sets<'w>(
        &'w self,
        db: DbIndex,
        key: &[u8],
    ) -> Option<impl ExactSizeIterator<Item = &'w WaitKeys> + use<'w>> {
        let sets = &self.queue(db, key)?.key_sets;
        (!sets.is_empty()).then(|| sets.values().map(|(keys, _)| &**keys))
    }

    /// Removes a client from one of its keys.
    pub fn leave(&mut self, db: DbIndex, key: &[u8], entry: &WaitEntry) {
        let Some(queue) = self.queue_mut(db, key) else { return };
        if queue.clients.remove(&(entry.lane, entry.number)).is_some()
            && let Entry::Occupied(mut set) = queue.key_sets.entry(entry.keys.digest)
        {
            set.get_mut().1 -= 1;
            if set.get().1 == 0 {
                set.remove();
            }
        }
        if queue.clients.is_empty()
            && let Some(queues) = self.keys.get_mut(key)
        {
            queues.retain(|(other, _)| *other != db);
            if queues.is_empty() {
                self.keys.remove(key);
                self.keys.trim();
            }
        }
    }

    fn queue(&self, db: DbIndex, key: &[u8]) -> Option<&Queue> {
        self.keys.get(key)?.iter().find(|(other, _)| *other == db).map(|(_, queue)| queue)
    }

    fn queue_mut(&mut self, db: DbIndex, key: &[u8]) -> Option<&mut Queue> {
        self.keys.get_mut(key)?.iter_mut().find(|(other, _)| *other == db).map(|(_, queue)| queue)
    }

    /// Every key that somebody waits for (FLUSHALL, SWAPDB, DEBUG).
    pub fn keys(&self) -> impl Iterator<Item = (DbIndex, &[u8])> {
        self.keys.iter().flat_map(|(key, queues)| queues.iter().map(|(db, _)| (*db, &**key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DB: DbIndex = DbIndex(0);

    fn entry(client: u64, lane: Lane, awaited: &str, destination: Option<&str>) -> Arc<WaitEntry> {
        let keys =
            WaitKeys::new(ShardMap::new(1), awaited.split(' ').map(str::as_bytes), destination.map(str::as_bytes));
        let owner = WaitOwner { client: Weak::<()>::new(), row: 0 };
        WaitEntry::new(client, 0, owner, DB, OwnedArgs::default(), keys, lane, Proto::Resp2, UnixMillis(0), None, false)
    }

    #[test]
    fn only_one_party_ends_a_wait() {
        let e = entry(1, Lane::List, "k", None);
        assert!(e.end(WaitState::TimedOut));
        assert!(!e.end(WaitState::Claimed));
        assert!(!e.is_waiting());
    }

    #[test]
    fn each_lane_is_in_the_order_of_blocking() {
        let mut waiting = Waiting::default();
        let entries =
            [(1, Lane::List), (2, Lane::SortedSet), (3, Lane::List)].map(|(id, lane)| entry(id, lane, "k", None));
        entries.iter().for_each(|entry| waiting.wait(DB, b"k", entry));
        assert_eq!(waiting.heads(DB, b"k").map(|head| head.client).collect::<Vec<_>>(), [1, 2]);
        waiting.leave(DB, b"k", &entries[0]);
        assert_eq!(entries.each_ref().map(|entry| Some(waiting.after(b"k", entry)?.client)), [Some(3), None, None]);
        assert!(waiting.has(DB, b"k"));
        assert!(entries.iter().all(|entry| entry.end(WaitState::Killed)));
        assert!(!waiting.has(DB, b"k"));
        entries.iter().for_each(|entry| waiting.leave(DB, b"k", entry));
        assert!(waiting.is_empty());
    }

    #[test]
    fn clients_with_the_same_keys_count_once_until_the_last_has_left() {
        let mut waiting = Waiting::default();
        let entries = [("k a", None), ("a k", None), ("k", Some("a")), ("k", None)]
            .map(|(awaited, destination)| entry(1, Lane::List, awaited, destination));
        entries.iter().chain(&entries).for_each(|entry| waiting.wait(DB, b"k", entry));
        for (entry, sets) in entries.iter().zip([2, 2, 1, 0]) {
            assert_eq!(waiting.key_sets(DB, b"k").map_or(0, Iterator::count), sets);
            waiting.leave(DB, b"k", entry);
            waiting.leave(DB, b"k", entry);
        }
    }
}
