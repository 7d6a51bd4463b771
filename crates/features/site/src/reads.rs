//! Reports to the peers which keys were read. An eviction deletes a key at all sites, so each must know what is hot.
//!
//! Under an LRU or LFU policy, a primary gathers the names of such keys between two ticks, and its next heartbeats
//! carry them. A peer counts that as an access, or raises its LFU counter to the sender's.
//!
//! A batch is bounded. A key is named once in a *period*, which lasts for as long as the batches are full, within
//! limits. The keys of a large working set therefore take turns, and those that are read most often come first.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use command::context::{Context, Done};
use keyspace::{DbIndex, Key, ShardMap, Space};
use parking_lot::Mutex;
use smallvec::SmallVec;
use structures::varint;

use crate::crdt::Malformed;
use crate::crdt::codec::{self, Codec, require};
use crate::{BySlot, Keyspace};

/// The limits of one batch, and of a name in it.
const MAX_KEYS: usize = 4096;
const MAX_BYTES: usize = 128 << 10;
const MAX_NAME: usize = 4096;

/// How many batches of peers may wait for the next tick.
const MAX_RECEIVED: usize = 64;

/// The least and the greatest length of a period, in ticks.
const MIN_TICKS: u32 = 2;
const MAX_TICKS: u32 = 16;

/// The filter of named keys has 2²⁰ bits, sixteen for each key of the longest period.
const FILTER_BITS: u32 = 20;

/// The LFU counter of a new key after one access.
const READ_ONCE: u8 = 6;

#[derive(Clone, PartialEq, Eq, Debug)]
struct Read {
    db: DbIndex,
    key: Box<[u8]>,
    /// The LFU counter. Under an LRU policy it is [`READ_ONCE`].
    frequency: u8,
}

/// The keys that one heartbeat names.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Batch(Vec<Read>);

impl Codec for Batch {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.len().encode(out);
        for read in &self.0 {
            (read.db.0, read.frequency).encode(out);
            varint::write_bytes(out, &read.key);
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (count, len) = (usize::decode(input)?, input.len());
        require(count <= MAX_KEYS)?;
        let reads = (0..count).map(|_| {
            let ((db, frequency), key) = (<(u16, u8)>::decode(input)?, codec::bytes(input)?);
            require(len - input.len() <= 2 * MAX_BYTES).map(|()| Read { db: DbIndex(db), key: key.into(), frequency })
        });
        reads.collect::<Result<_, _>>().map(Batch)
    }
}

#[derive(Default)]
struct State {
    gathered: Vec<Read>,
    bytes: usize,
    /// The ticks of this period, and whether it has named a key.
    ticks: u32,
    has_named: bool,
    /// The batch of the last tick, and its number.
    latest: (u64, Arc<[Read]>),
    received: Vec<Batch>,
}

impl State {
    fn is_full(&self) -> bool {
        self.gathered.len() >= MAX_KEYS || self.bytes >= MAX_BYTES
    }
}

/// The reads of this node, and those that peers have reported.
#[derive(Default)]
pub(crate) struct Reads {
    /// The policy applies, and the batch has room.
    is_open: AtomicBool,
    /// A bit for each key that this period has named. `salt` changes which keys share one.
    filter: OnceLock<Box<[AtomicU64]>>,
    salt: AtomicU64,
    state: Mutex<State>,
}

impl Reads {
    pub fn is_open(&self) -> bool {
        self.is_open.load(Relaxed)
    }

    /// Runs a command that does not write, and notes its keys.
    pub fn watch(&self, ctx: &mut Context<'_, '_>, run: impl FnOnce(&mut Context<'_, '_>) -> Done) -> Done {
        let keys = ctx.row.keys_of(&ctx.args).unwrap_or_default().into_iter().map(|at| ctx.key(at.index as usize));
        let unnamed: SmallVec<_, 1> = keys.filter_map(|key| Some((key, self.unnamed(ctx.space, &key)?))).collect();
        let done = run(ctx);
        unnamed.iter().for_each(|(key, before)| self.name(ctx.space, key, *before));
        done
    }

    /// The word of the filter that has the bit of a key, and that bit.
    fn bit(&self, db: DbIndex, key: &Key<'_>) -> (&AtomicU64, u64) {
        let filter = self.filter.get_or_init(|| (0..1 << (FILTER_BITS - 6)).map(|_| AtomicU64::new(0)).collect());
        let salted = key.hash ^ self.salt.load(Relaxed) ^ u64::from(db.0);
        let bit = salted.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - FILTER_BITS);
        (&filter[bit as usize / 64], 1 << (bit % 64))
    }

    /// The access word of a key that this period has not named.
    fn unnamed(&self, space: &Space<'_>, key: &Key<'_>) -> Option<u32> {
        let (word, mask) = self.bit(space.db, key);
        let is_due = word.load(Relaxed) & mask == 0 && key.bytes.len() <= MAX_NAME;
        is_due.then(|| space.glance(key))?.map(|view| view.access())
    }

    /// Under an LRU policy, only a command that has moved the access time names a key. Otherwise two sites whose
    /// clients poll it with `EXISTS` or `TTL` would keep it recent for each other.
    fn name(&self, space: &Space<'_>, key: &Key<'_>, before: u32) {
        let (clock, access) = (space.clock, space.glance(key).map(|view| view.access()));
        let Some(access) = access.filter(|access| clock.lfu || *access != before) else { return };
        let frequency = if clock.lfu { clock.frequency(access) as u8 } else { READ_ONCE };
        let (word, mask) = self.bit(space.db, key);
        let mut state = self.state.lock();
        if state.is_full() {
            return self.is_open.store(false, Relaxed);
        }
        word.fetch_or(mask, Relaxed);
        state.bytes += key.bytes.len();
        state.gathered.push(Read { db: space.db, key: key.bytes.into(), frequency });
    }

    /// Ends the batch, and applies those of the peers. `is_on`: this node is a primary with peers and such a policy.
    pub fn tick(&self, is_on: bool, map: ShardMap, keyspace: &mut dyn Keyspace) {
        let received = self.end_batch(is_on);
        let reads = received.iter().flat_map(|batch| &batch.0).filter(|_| is_on);
        let mut reads: Vec<_> = reads.map(|read| (map.of_key(&read.key), read)).collect();
        reads.sort_by_key(|(shard, _)| *shard);
        for reads in reads.chunk_by(|one, next| one.0 == next.0).flat_map(|reads| reads.chunks(256)) {
            keyspace.read(reads[0].0, &mut |space| reads.iter().for_each(|(_, read)| touch(space, read)));
        }
    }

    /// Returns the batches that were received.
    fn end_batch(&self, is_on: bool) -> Vec<Batch> {
        let state = &mut *self.state.lock();
        (state.ticks, state.has_named) = (state.ticks + 1, state.has_named || !state.gathered.is_empty());
        if state.ticks >= if state.is_full() { MAX_TICKS } else { MIN_TICKS } {
            let filter = self.filter.get().filter(|_| state.has_named);
            filter.into_iter().flatten().for_each(|word| word.store(0, Relaxed));
            self.salt.fetch_add(0x2545_f491_4f6c_dd1d, Relaxed);
            (state.ticks, state.has_named) = (0, false);
        }
        (state.latest, state.bytes) = ((state.latest.0 + 1, std::mem::take(&mut state.gathered).into()), 0);
        self.is_open.store(is_on, Relaxed);
        std::mem::take(&mut state.received)
    }

    /// The keys of some slots in the latest batch, unless there are none or its number is `sent` already.
    pub fn next_batch(&self, sent: &mut u64, slots: &BySlot<bool>) -> Option<Batch> {
        let (number, reads) = self.state.lock().latest.clone();
        let is_new = std::mem::replace(sent, number) != number;
        let reads: Vec<_> = reads.iter().filter(|read| is_new && slots.of_key(&read.key)).cloned().collect();
        (!reads.is_empty()).then_some(Batch(reads))
    }

    /// A heartbeat has come to a node with so many databases.
    pub fn receive(&self, mut batch: Batch, databases: u16) {
        batch.0.retain(|read| read.db.0 < databases);
        let received = &mut self.state.lock().received;
        if received.len() < MAX_RECEIVED {
            received.push(batch);
        }
    }
}

fn touch(space: &mut Space<'_>, read: &Read) {
    space.select(read.db);
    // With this factor, each access adds one to an LFU counter.
    space.clock.log_factor = 0;
    let (key, clock) = (space.key(&read.key), space.clock);
    let Some(access) = space.glance(&key).map(|view| view.access()) else { return };
    let accesses = if clock.lfu { u32::from(read.frequency).saturating_sub(clock.frequency(access)) } else { 1 };
    (0..accesses).for_each(|_| _ = space.find_to_write(&key));
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use keyspace::{Expiry, Shard, ShardId, UnixMillis};
    use smallvec::SmallVec;

    use super::*;

    #[test]
    fn batches_are_bounded_and_the_keys_of_a_large_working_set_take_turns() {
        let (map, reads) = (ShardMap::new(1), Reads::default());
        let mut shard = Shard::new(1, map);
        let space = &mut Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), DbIndex(0), UnixMillis(5_000));
        let names: Vec<_> = (0..3 * MAX_KEYS).map(|n| n.to_string().into_bytes()).collect();
        names.iter().for_each(|name| space.set_string(&space.key(name), b"v", Expiry::None));
        let (mut named, mut sent) = (BTreeSet::new(), 0);
        for _ in 0..3 {
            for key in names.iter().map(|name| space.key(name)).filter(|key| reads.unnamed(space, key).is_some()) {
                reads.name(space, &key, 0);
            }
            reads.end_batch(true);
            let batch = reads.next_batch(&mut sent, &BySlot::all(true)).unwrap();
            assert_eq!(Batch::from_bytes(&batch.to_bytes()).as_ref(), Ok(&batch));
            assert!(batch.0.len() <= MAX_KEYS && reads.next_batch(&mut sent, &BySlot::all(true)).is_none());
            named.extend(batch.0.into_iter().map(|read| read.key));
        }
        assert!(named.len() > names.len() * 98 / 100, "{}", named.len());
    }
}
