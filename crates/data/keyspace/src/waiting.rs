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

use crate::by_key::ByKey;
use crate::{DbIndex, Key, UnixMillis};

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
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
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

impl Lane {
    fn number(self) -> u64 {
        match self {
            Lane::List => 0,
            Lane::SortedSet => 1,
            Lane::Client(id) => id + 2,
            Lane::Group(hash) => hash | 1 << 63,
        }
    }
}

/// The keys of a blocked command, each as its index among the arguments and its hash.
#[derive(Default, Debug)]
pub struct WaitKeys {
    /// The awaited keys, then the destinations.
    keys: SmallVec<(usize, u64), 4>,
    awaited: usize,
    /// Equal for commands with the same keys, in any order.
    digest: u64,
}

impl WaitKeys {
    /// Adds a key that the command waits for.
    #[inline]
    pub fn add_awaited(&mut self, index: usize, hash: u64) {
        debug_assert_eq!(self.awaited, self.keys.len(), "destinations come last");
        self.keys.push((index, hash));
        self.awaited += 1;
        self.digest = self.digest.wrapping_add(hash);
    }

    /// Adds a key that it pushes to when it is served.
    pub fn add_destination(&mut self, index: usize, hash: u64) {
        self.keys.push((index, hash));
        self.digest = self.digest.wrapping_add(hash.rotate_left(17));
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
    keys: WaitKeys,
    /// Its place in the queue of each key: its lane in the high half, and [`WaitEntry::number`] in the low one.
    place: u128,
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
        let place = u128::from(lane.number()) << 64 | u128::from(NEXT_NUMBER.fetch_add(1, Ordering::Relaxed));
        let state = AtomicU8::new(WaitState::Waiting as u8);
        Arc::new(WaitEntry {
            client,
            thread,
            owner,
            db,
            args,
            keys,
            place,
            proto,
            since,
            deadline,
            begins_again,
            state,
        })
    }

    /// The order of blocking; lower is earlier.
    pub fn number(&self) -> u64 {
        self.place as u64
    }

    /// The last place of its lane.
    fn lane_end(&self) -> u128 {
        self.place | u128::from(u64::MAX)
    }

    /// The keys that it waits for, in the order in which it names them.
    #[inline]
    pub fn awaited(&self) -> impl Iterator<Item = Key<'_>> + Clone {
        self.named(&self.keys.keys[..self.keys.awaited])
    }

    /// The keys that it pushes to.
    #[inline]
    pub fn destinations(&self) -> impl Iterator<Item = Key<'_>> {
        self.named(&self.keys.keys[self.keys.awaited..])
    }

    /// The hashes of the keys of both kinds.
    #[inline]
    pub fn hashes(&self) -> impl Iterator<Item = u64> {
        self.keys.keys.iter().map(|(_, hash)| *hash)
    }

    #[inline]
    fn named<'e>(&'e self, keys: &'e [(usize, u64)]) -> impl Iterator<Item = Key<'e>> + Clone {
        keys.iter().map(|(index, hash)| Key::hashed(self.args.as_args().at(*index), *hash))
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

    /// The memory of the wait, if no other client waits for its keys: each has two copies of its name, and a queue.
    pub fn bytes(&self) -> usize {
        // A tree's smallest node has room for eleven entries.
        let key_sets = if self.keys.keys.len() > 1 { size_of::<(u64, Arc<WaitEntry>, usize)>() } else { 0 };
        let nodes = 11 * (size_of::<u128>() + size_of::<Arc<WaitEntry>>() + key_sets);
        let each = nodes + ByKey::<Queue>::ENTRY_BYTES + size_of::<(usize, u64)>();
        size_of::<Self>() + self.awaited().map(|key| 2 * key.bytes.len() + each).sum::<usize>()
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
    /// By their places.
    clients: BTreeMap<u128, Arc<WaitEntry>>,
    /// The different sets of several keys among them, by digest. Each is represented by its first client, which
    /// may have left, and has its number of clients.
    key_sets: BTreeMap<u64, (Arc<WaitEntry>, usize)>,
}

/// The blocked clients of one shard.
#[derive(Default)]
pub struct Waiting {
    keys: ByKey<Queue>,
}

impl Waiting {
    /// Whether no client is blocked here; the only thing that an ordinary write asks.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Registers a client with one of its keys, after those that came before.
    pub fn wait(&mut self, key: &Key<'_>, entry: &Arc<WaitEntry>) {
        let queue = self.keys.get_or_default(entry.db, key);
        if queue.clients.insert(entry.place, entry.clone()).is_none() && entry.keys.keys.len() > 1 {
            queue.key_sets.entry(entry.keys.digest).or_insert_with(|| (entry.clone(), 0)).1 += 1;
        }
    }

    /// Whether a client is still blocked on this key.
    pub fn has(&self, db: DbIndex, key: &Key<'_>) -> bool {
        self.keys.get(db, key).is_some_and(|queue| queue.clients.values().any(|entry| entry.is_waiting()))
    }

    /// The first client of each lane of a key. Its wait may have ended.
    pub fn heads<'w>(&'w self, db: DbIndex, key: &Key<'_>) -> impl Iterator<Item = &'w Arc<WaitEntry>> + use<'w> {
        let clients = self.keys.get(db, key).map(|queue| &queue.clients);
        let first = clients.and_then(BTreeMap::first_key_value).map(|(_, first)| first);
        std::iter::successors(first, move |head| {
            // Most keys have one lane, which needs no search.
            let clients = clients.filter(|all| all.last_key_value().is_some_and(|last| *last.0 > head.lane_end()))?;
            clients.range(head.lane_end()..).next().map(|(_, next)| next)
        })
    }

    /// The client that follows `entry` in its lane, whether or not `entry` has left.
    pub fn after(&self, key: &Key<'_>, entry: &WaitEntry) -> Option<&Arc<WaitEntry>> {
        let clients = &self.keys.get(entry.db, key)?.clients;
        let first = clients.first_key_value().filter(|(place, _)| **place > entry.place);
        let (place, next) = first.or_else(|| clients.range(entry.place + 1..).next())?;
        (*place <= entry.lane_end()).then_some(next)
    }

    /// One client for each different set of keys, of those that are blocked on this key and have other keys too.
    /// `None` if there is no such client.
    #[inline]
    pub fn key_sets<'w>(
        &'w self,
        db: DbIndex,
        key: &Key<'_>,
    ) -> Option<impl ExactSizeIterator<Item = &'w WaitEntry> + use<'w>> {
        let sets = &self.keys.get(db, key)?.key_sets;
        (!sets.is_empty()).then(|| sets.values().map(|(entry, _)| &**entry))
    }

    /// Removes a client from one of its keys.
    pub fn leave(&mut self, key: &Key<'_>, entry: &WaitEntry) {
        self.keys.retain_one(entry.db, key, |queue| {
            if queue.clients.remove(&entry.place).is_some()
                && let Entry::Occupied(mut set) = queue.key_sets.entry(entry.keys.digest)
            {
                set.get_mut().1 -= 1;
                if set.get().1 == 0 {
                    set.remove();
                }
            }
            !queue.clients.is_empty()
        });
    }

    /// Every key on which a client is blocked (FLUSHALL, SWAPDB, DEBUG).
    pub fn keys(&self) -> impl Iterator<Item = (DbIndex, &[u8])> {
        self.keys.keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DB: DbIndex = DbIndex(0);

    fn key(name: &str) -> Key<'_> {
        crate::ShardMap::new(1).key(name.as_bytes())
    }

    fn entry(client: u64, lane: Lane, awaited: &str, destination: Option<&str>) -> Arc<WaitEntry> {
        let (mut keys, mut words) = (WaitKeys::default(), Vec::new());
        for name in awaited.split(' ') {
            keys.add_awaited(words.len(), key(name).hash);
            words.push(name);
        }
        if let Some(name) = destination {
            keys.add_destination(words.len(), key(name).hash);
            words.push(name);
        }
        let (owner, args) = (WaitOwner { client: Weak::<()>::new(), row: 0 }, OwnedArgs::from_slices(&words));
        WaitEntry::new(client, 0, owner, DB, args, keys, lane, Proto::Resp2, UnixMillis(0), None, false)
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
        entries.iter().for_each(|entry| waiting.wait(&key("k"), entry));
        assert_eq!(waiting.heads(DB, &key("k")).map(|head| head.client).collect::<Vec<_>>(), [1, 2]);
        waiting.leave(&key("k"), &entries[0]);
        assert_eq!(
            entries.each_ref().map(|entry| Some(waiting.after(&key("k"), entry)?.client)),
            [Some(3), None, None]
        );
        assert!(waiting.has(DB, &key("k")));
        assert!(entries.iter().all(|entry| entry.end(WaitState::Killed)));
        assert!(!waiting.has(DB, &key("k")));
        entries.iter().for_each(|entry| waiting.leave(&key("k"), entry));
        assert!(waiting.is_empty());
    }

    #[test]
    fn a_client_is_followed_by_the_next_of_its_own_lane() {
        let lanes =
            [Lane::Client(0), Lane::Group(0), Lane::Client(1), Lane::Group(u64::MAX), Lane::SortedSet, Lane::List];
        let entries: Vec<_> = (0..).zip(lanes.repeat(3)).map(|(id, lane)| entry(id, lane, "k", None)).collect();
        let mut waiting = Waiting::default();
        entries.iter().for_each(|entry| waiting.wait(&key("k"), entry));
        assert_eq!(waiting.heads(DB, &key("k")).map(|head| head.client).collect::<Vec<_>>(), [5, 4, 0, 2, 1, 3]);
        for entry in &entries {
            let next = Some(entry.client + 6).filter(|next| *next < 18);
            assert_eq!(waiting.after(&key("k"), entry).map(|next| next.client), next);
            waiting.leave(&key("k"), entry);
            assert_eq!(waiting.after(&key("k"), entry).map(|next| next.client), next);
        }
    }

    #[test]
    fn clients_with_the_same_keys_count_once_until_the_last_has_left() {
        let mut waiting = Waiting::default();
        let entries = [("k a", None), ("a k", None), ("k", Some("a")), ("k", None)]
            .map(|(awaited, destination)| entry(1, Lane::List, awaited, destination));
        entries.iter().chain(&entries).for_each(|entry| waiting.wait(&key("k"), entry));
        for (entry, sets) in entries.iter().zip([2, 2, 1, 0]) {
            assert_eq!(waiting.key_sets(DB, &key("k")).map_or(0, Iterator::count), sets);
            waiting.leave(&key("k"), entry);
            waiting.leave(&key("k"), entry);
        }
    }
}
