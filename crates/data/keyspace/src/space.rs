//! The keyspace as one operation of execution sees it: the shards it holds, at one time, under one policy.
//!
//! An operation names its keys, the engine takes their shards, and the operation gets a [`Space`] over them. `now` is fixed for the
//! whole operation (an EXEC and a script included), so that a key cannot expire between two commands that see each other; the
//! clients that an operation serves when it is over have a time of their own. A key that has expired is deleted when an operation meets
//! it, in front of the operation's own effects; on a replica it is only hidden, because the primary's DEL will come.

use std::cell::Cell;

use bytes::Bytes;
use resp::error::{self, Error};
use smallvec::SmallVec;
use structures::entry::{Entry, Payload};
use structures::hint::unlikely;
use structures::table::Found;
use value::{StringRef, Typed, Value};

use crate::{Changes, DbIndex, Deletion, Key, Shard, ShardId, ShardMap, UnixMillis};

/// What happens to a key that is met after its time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OnExpired {
    /// It is deleted, and the deletion is propagated (a primary).
    #[default]
    Delete,
    /// It is treated as absent but stays (a replica's clients, a pause, import mode's clients).
    Hide,
    /// It is treated as alive (the primary's stream on a replica, the AOF while loading).
    Obey,
}

/// What a command that writes a value says about the key's expiry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expiry {
    /// The key has none afterwards.
    None,
    /// The key keeps the one that it has.
    Keep,
    /// The key expires then.
    At(UnixMillis),
}

/// How accesses are counted: the 24 bits that every entry keeps for eviction and OBJECT.
#[derive(Clone, Copy, Debug, Default)]
pub struct AccessClock {
    /// Under an LFU policy a logarithmic counter and the minute of its last decay, else the second of the last access.
    pub lfu: bool,
    /// Under an LRM policy the second is that of the last change, and other accesses leave it.
    pub lrm: bool,
    /// The operation's second (LRU) or minute (LFU), cut to its field's width.
    pub tick: u32,
    /// `lfu-log-factor`.
    pub log_factor: u32,
    /// `lfu-decay-time`, in minutes.
    pub decay_minutes: u32,
}

/// The count with which a new key starts under an LFU policy, so that it is not evicted at once.
pub const LFU_INITIAL: u32 = 5;

/// An access that is ahead of a clock by up to this many seconds has just happened. A snapshot or a long script keeps
/// the clock of its start while other clients go on using keys, and the system clock may be set back.
const MOST_AHEAD_SECONDS: u32 = 24 * 3600;

/// The greatest ages that a word can stand for. Older ones wrap, as in Redis.
const MOST_IDLE_SECONDS: u32 = 0xff_ffff - MOST_AHEAD_SECONDS;
const MOST_IDLE_MINUTES: u32 = 0xffff - MOST_AHEAD_SECONDS / 60;

impl AccessClock {
    /// The clock of an operation that runs at `now`.
    #[inline]
    pub fn at(now: UnixMillis, lfu: bool, log_factor: u32, decay_minutes: u32) -> Self {
        let seconds = now.0.max(0) / 1000;
        let tick = if lfu { (seconds / 60) as u32 & 0xffff } else { seconds as u32 & 0xff_ffff };
        AccessClock { lfu, lrm: false, tick, log_factor, decay_minutes }
    }

    /// The word of a new entry.
    pub fn fresh(&self) -> u32 {
        if self.lfu { self.tick << 8 | LFU_INITIAL } else { self.tick }
    }

    /// The word after one more access. `random` decides whether an LFU counter steps up.
    #[inline(always)]
    pub fn touched(&self, word: u32, random: u32) -> u32 {
        if !self.lfu {
            return if self.lrm { word } else { self.tick };
        }
        let count = self.frequency(word);
        let base = count.saturating_sub(LFU_INITIAL);
        // One in base * factor + 1 accesses steps the counter: 255 stands for about a million hits at factor 10.
        let steps = u64::from(random) * (u64::from(base) * u64::from(self.log_factor) + 1) <= u64::from(u32::MAX);
        let count = if count < 255 && steps { count + 1 } else { count };
        self.tick << 8 | count
    }

    /// The LFU counter of a word, decayed to the present.
    pub fn frequency(&self, word: u32) -> u32 {
        let count = word & 0xff;
        if self.decay_minutes == 0 {
            return count;
        }
        let minutes = self.tick.wrapping_sub(word >> 8) & 0xffff;
        if minutes > MOST_IDLE_MINUTES { count } else { count.saturating_sub(minutes / self.decay_minutes) }
    }

    /// The word of a key that was last accessed so many seconds ago, under an LRU policy.
    pub fn idle_since(&self, seconds: u64) -> u32 {
        self.tick.wrapping_sub(seconds.min(MOST_IDLE_SECONDS.into()) as u32) & 0xff_ffff
    }

    /// The word of a key with this counter, under an LFU policy.
    pub fn counted(&self, frequency: u8) -> u32 {
        self.tick << 8 | u32::from(frequency)
    }

    /// Seconds since the last access of a word written under an LRU policy.
    pub fn idle_seconds(&self, word: u32) -> u32 {
        let seconds = self.tick.wrapping_sub(word) & 0xff_ffff;
        if seconds > MOST_IDLE_SECONDS { 0 } else { seconds }
    }
}

/// Whether lookups leave traces in the keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Lookup {
    /// An access moves the access clock.
    #[default]
    Touch,
    /// It does not (CLIENT NO-TOUCH).
    Peek,
}

/// Which notes an operation takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Wanted {
    /// [`Note::New`].
    pub new: bool,
    /// [`Note::Miss`].
    pub misses: bool,
}

/// Something that happened to a key on the way, which commands do not tell of themselves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Note {
    /// A key came into being.
    New,
    /// A key that a client wanted to read is not there.
    Miss,
}

/// What an operation has counted; summed into the thread's counters when it is over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceStats {
    /// Lookups that found a key.
    pub hits: u64,
    /// Lookups that found none.
    pub misses: u64,
    /// Keys deleted because their time had come.
    pub expired: u64,
    /// Fields of hashes removed or overwritten because their time had come.
    pub expired_fields: u64,
}

impl std::ops::AddAssign for SpaceStats {
    fn add_assign(&mut self, other: Self) {
        self.hits += other.hits;
        self.misses += other.misses;
        self.expired += other.expired;
        self.expired_fields += other.expired_fields;
    }
}

/// An entry that was found: its key, its value, its expiry and its access word.
pub struct View<'s>(pub(crate) Found<'s, Entry<Value>>);

impl<'s> View<'s> {
    /// The key.
    pub fn key(&self) -> &'s [u8] {
        self.0.key()
    }

    /// Whether the key's time has come, for an operation that runs at `now`.
    #[inline(always)]
    pub fn is_expired(&self, now: UnixMillis) -> bool {
        self.0.flag() && self.0.expire().is_some_and(|at| now.is_past(at))
    }

    /// The value.
    #[inline(always)]
    pub fn payload(&self) -> Payload<'s, Value> {
        self.0.payload()
    }

    /// When the key expires.
    pub fn expire(&self) -> Option<UnixMillis> {
        self.0.expire().map(UnixMillis)
    }

    /// The 24-bit access word (see [`AccessClock`]).
    pub fn access(&self) -> u32 {
        word_of(&self.0)
    }

    /// The type's name, as TYPE answers it.
    pub fn type_name(&self) -> &'static str {
        match self.payload() {
            Payload::Int(_) | Payload::Bytes { .. } => "string",
            Payload::Value(v) => v.type_name(),
        }
    }

    /// The encoding's name, as `OBJECT ENCODING` reports it.
    pub fn encoding(&self) -> &'static str {
        let of = |string, changed| value::string_encoding(self.key().len(), self.expire().is_some(), string, changed);
        match self.payload() {
            Payload::Int(n) => of(StringRef::Int(n), false),
            Payload::Bytes { bytes, raw } => of(StringRef::Bytes(bytes), raw),
            Payload::Value(Value::Raw(raw)) => of(raw.string(), !raw.is_compressed()),
            Payload::Value(value) => value.encoding(),
        }
    }

    /// The value as a string, or WRONGTYPE.
    #[inline(always)]
    pub fn string(&self) -> Result<StringRef<'s>, Error> {
        string_of(self.payload())
    }

    /// The bytes of a long string, to be shared with a reply.
    pub fn shared_string(&self) -> Option<&'s Bytes> {
        match self.payload() {
            Payload::Value(Value::Raw(raw)) => raw.shared(),
            _ => None,
        }
    }

    /// The value as a collection, or WRONGTYPE.
    pub fn collection<T: Typed + 's>(&self) -> Result<&'s T, Error> {
        match self.payload() {
            Payload::Value(v) => T::of(v).ok_or(error::common::WRONGTYPE),
            _ => Err(error::common::WRONGTYPE),
        }
    }

    /// The bytes of the entry's own allocation.
    pub fn allocation_size(&self) -> usize {
        self.0.allocation_size()
    }
}

/// Moves the access word of an entry that is only looked at. Returns the former word if an LFU counter has changed: a script that
/// is rolled back and runs again must not count twice.
#[inline(always)]
fn note_use(found: &Found<'_, Entry<Value>>, clock: AccessClock, coin: u32) -> Option<u32> {
    let former = word_of(found);
    let word = clock.touched(former, coin);
    found.set_access(word as u16);
    let high = (word >> 16) as u8;
    // The high byte stands in the entry; it moves about every 18 hours (LRU) or 4 hours (LFU).
    if found.mark() != high {
        found.touch_mark(high);
    }
    (clock.lfu && word != former).then_some(former)
}

fn word_of(found: &Found<'_, Entry<Value>>) -> u32 {
    u32::from(found.mark()) << 16 | u32::from(found.access())
}

#[inline(always)]
fn string_of(payload: Payload<'_, Value>) -> Result<StringRef<'_>, Error> {
    match payload {
        Payload::Int(n) => Ok(StringRef::Int(n)),
        Payload::Bytes { bytes, .. } => Ok(StringRef::Bytes(bytes)),
        Payload::Value(Value::Raw(raw)) => Ok(raw.string()),
        Payload::Value(_) => Err(error::common::WRONGTYPE),
    }
}

#[cold]
fn not_named(key: &Key<'_>) -> ! {
    panic!("a command touched \"{}\", which its key specification does not name", key.bytes.escape_ascii())
}

/// The shards that an operation holds.
pub struct Space<'a> {
    pub(crate) shards: SmallVec<(ShardId, &'a mut Shard), 4>,
    /// The position of each shard in `shards`, by its number. Entries of shards that are not there are missing or wrong.
    pub(crate) places: &'a [u16],
    /// The keys of the command in progress, if their hashes are known, and which of them it is likely to name next.
    known: &'a [Key<'a>],
    next_known: Cell<usize>,
    pub(crate) map: ShardMap,
    /// The selected database: every key below is looked up in it.
    pub db: DbIndex,
    /// The operation's time.
    pub now: UnixMillis,
    /// What happens to expired keys.
    pub on_expired: OnExpired,
    /// Whether this server decides when a key ends (a primary that imports nothing): an expiry in the past then deletes at
    /// once; elsewhere it is written like any other, and the deletion comes as a command.
    pub ends_keys: bool,
    /// How a value is freed that is overwritten (`lazyfree-lazy-server-del`).
    pub overwriting: Deletion,
    /// Whether lookups leave traces; CLIENT NO-TOUCH turns it off.
    pub lookup: Lookup,
    /// How accesses are counted.
    pub clock: AccessClock,
    /// Where the LFU counter's coins come from: drawn anew for each operation, else equal operations would have equal luck.
    pub coin: u32,
    /// The keys whose use has been counted before the command changed them; see [`Space::find_to_write`].
    pub(crate) counted: [u64; 2],
    /// What was counted.
    pub stats: SpaceStats,
    /// Keys that were met after their time and deleted, in order; the engine propagates them in front of the operation.
    pub expired: Vec<(DbIndex, Box<[u8]>)>,
    /// Which notes are wanted: none, unless somebody listens to these events.
    pub wanted: Wanted,
    /// The notes of the command in progress, in order.
    pub notes: Vec<(Note, DbIndex, Box<[u8]>)>,
    /// Whether somebody wants to know of every key that changes, and not only of those that it has read.
    pub tells_all: bool,
    /// What has changed of that of which clients keep copies.
    pub changes: Option<Box<Changes>>,
    /// Removed values that are too big to be freed here.
    pub garbage: Vec<Value>,
    /// Whole databases that were emptied.
    pub detached: Vec<crate::Db>,
    /// What is needed to take this operation's changes back, if that may be asked for.
    pub undo: Option<Box<crate::Undo>>,
    /// The bytes of compressed strings that this operation's edits have left plain.
    pub(crate) expanded: u64,
}

impl Drop for Space<'_> {
    #[inline]
    fn drop(&mut self) {
        for (_, shard) in &mut self.shards {
            shard.publish_counts();
        }
    }
}

impl<'a> Space<'a> {
    /// A view of the given shards, which must be in ascending order.
    #[inline(always)]
    pub fn new(map: ShardMap, shards: SmallVec<(ShardId, &'a mut Shard), 4>, db: DbIndex, now: UnixMillis) -> Self {
        debug_assert!(shards.is_sorted_by(|a, b| a.0 < b.0), "shards are held in ascending order");
        Self::indexed(map, shards, &[], db, now)
    }

    /// The same with the position of each shard by its number. Only commands that visit every shard need them in order.
    #[inline(always)]
    pub fn indexed(
        map: ShardMap,
        shards: SmallVec<(ShardId, &'a mut Shard), 4>,
        places: &'a [u16],
        db: DbIndex,
        now: UnixMillis,
    ) -> Self {
        Space {
            shards,
            places,
            known: &[],
            next_known: Cell::new(0),
            map,
            db,
            now,
            on_expired: OnExpired::Delete,
            ends_keys: true,
            overwriting: Deletion::Lazy,
            lookup: Lookup::Touch,
            clock: AccessClock::at(now, false, 10, 1),
            coin: 1,
            counted: [0; 2],
            stats: SpaceStats::default(),
            expired: Vec::new(),
            wanted: Wanted::default(),
            notes: Vec::new(),
            tells_all: false,
            changes: None,
            garbage: Vec::new(),
            detached: Vec::new(),
            undo: None,
            expanded: 0,
        }
    }

    /// A command begins: what it changes counts as a use again. `keys` are all that it names, or none if they are not hashed yet.
    #[inline]
    pub fn begin_command(&mut self, keys: &'a [Key<'a>]) {
        (self.counted, self.known, self.next_known) = ([0; 2], keys, Cell::new(0));
    }

    /// The keys with which the command in progress began.
    #[inline]
    pub fn known_keys(&self) -> &'a [Key<'a>] {
        self.known
    }

    /// Selects another database and returns the former one.
    pub fn select(&mut self, db: DbIndex) -> DbIndex {
        std::mem::replace(&mut self.db, db)
    }

    /// How many databases there are.
    pub fn databases(&self) -> usize {
        self.shards.first().map_or(0, |(_, s)| s.databases())
    }

    /// Names a key. A command that goes through its known keys in order hashes none of them again.
    #[inline(always)]
    pub fn key<'k>(&self, bytes: &'k [u8]) -> Key<'k> {
        let next = self.next_known.get();
        match self.known.get(next) {
            Some(known) if std::ptr::eq(known.bytes, bytes) => {
                self.next_known.set(if next + 1 == self.known.len() { 0 } else { next + 1 });
                Key::hashed(bytes, known.hash)
            }
            _ => Key::hashed(bytes, self.hash(bytes)),
        }
    }

    #[inline(never)]
    fn hash(&self, bytes: &[u8]) -> u64 {
        self.map.hash(bytes)
    }

    /// The memory that the server's keyspace has declared.
    pub fn declared_memory(&self) -> u64 {
        let ledger = self.shards.first().and_then(|(_, shard)| shard.counts.ledger.as_ref());
        ledger.map_or(0, |ledger| ledger.bytes(crate::Account::Keyspace))
    }

    /// The map of keys to shards.
    pub fn map(&self) -> ShardMap {
        self.map
    }

    /// Whether the operation holds the shard of this key.
    pub fn holds(&self, key: &Key<'_>) -> bool {
        self.position(self.map.of(key.hash)).is_some()
    }

    #[inline(always)]
    fn position(&self, id: ShardId) -> Option<usize> {
        let at = self.places.get(id.index()).map_or(0, |at| usize::from(*at));
        if self.shards.get(at).is_some_and(|(held, _)| *held == id) { Some(at) } else { self.search(id) }
    }

    #[inline(never)]
    fn search(&self, id: ShardId) -> Option<usize> {
        if self.shards.len() == self.map.shards() {
            return Some(id.index());
        }
        // Shards are spread evenly, so each stands near the place that its number suggests.
        let held = &self.shards[..];
        let mut at = (id.index() * held.len()) >> self.map.bits();
        while held.get(at)?.0 < id {
            at += 1;
        }
        held[..=at].iter().rposition(|(held, _)| *held == id)
    }

    /// The place of a key's shard among those held. An operation that touches a key outside the shards it planned for has a
    /// wrong key specification: that is our fault, and going on could corrupt what another thread is changing.
    #[inline(always)]
    fn position_of(&self, key: &Key<'_>) -> usize {
        self.position(self.map.of(key.hash)).unwrap_or_else(|| not_named(key))
    }

    #[inline(always)]
    pub(crate) fn shard(&mut self, key: &Key<'_>) -> &mut Shard {
        let at = self.position_of(key);
        self.shards[at].1
    }

    /// Every shard held, for commands that work on the whole keyspace.
    #[inline]
    pub fn shards_mut(&mut self) -> impl Iterator<Item = (ShardId, &mut Shard)> {
        self.shards.iter_mut().map(|(id, shard)| (*id, &mut **shard))
    }

    /// The numbers of the shards held.
    pub fn shard_ids(&self) -> impl Iterator<Item = ShardId> {
        self.shards.iter().map(|(id, _)| *id)
    }

    /// One shard held, to be looked at.
    #[inline]
    pub fn shard_ref(&self, id: ShardId) -> Option<&Shard> {
        let at = self.position(id)?;
        Some(&*self.shards[at].1)
    }

    /// One shard held.
    #[inline]
    pub fn shard_mut(&mut self, id: ShardId) -> Option<&mut Shard> {
        let at = self.position(id)?;
        Some(self.shards[at].1)
    }

    /// Looks a key up for a client that reads it. An expired key is absent (see [`OnExpired`]); a hit moves the access
    /// clock, a miss is noted.
    #[inline]
    pub fn find(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.look_up(key, self.lookup == Lookup::Touch)
    }

    fn look_up(&mut self, key: &Key<'_>, touch: bool) -> Option<View<'_>> {
        match self.find_alive(key, touch, 1) {
            Ok(view) => Some(view),
            Err(space) => {
                space.stats.misses += 1;
                if unlikely(space.wanted.misses) {
                    space.notes.push((Note::Miss, space.db, key.bytes.into()));
                }
                None
            }
        }
    }

    /// Looks a key up for a client that reads it, but not its value (EXISTS, TTL, TYPE): counted, yet no access.
    pub fn find_untouched(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.look_up(key, false)
    }

    /// Looks a key up for a command that may change it: a use, whether or not it does, but neither a hit nor a miss. The
    /// change that follows is the same use.
    pub fn find_to_write(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.has_counted(key);
        self.find_alive(key, self.lookup == Lookup::Touch, 0).ok()
    }

    /// This key's use is counted: the command's change of it is the same use.
    pub(crate) fn has_counted(&mut self, key: &Key<'_>) {
        self.counted = [key.hash, self.counted[0]];
    }

    /// The string under a key as it is before a change: a use, like [`Space::find_to_write`].
    pub fn string_to_write(&mut self, key: &Key<'_>) -> Result<Option<StringRef<'_>>, Error> {
        self.find_to_write(key).map(|view| view.string()).transpose()
    }

    /// Looks a key up without a trace: no statistics, no access clock. An expired key is absent.
    pub fn peek(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.find_alive(key, false, 0).ok()
    }

    /// Looks a key up without a trace and without deleting anything, so that several values can be borrowed at once.
    pub fn glance(&self, key: &Key<'_>) -> Option<View<'_>> {
        let at = self.position_of(key);
        let view = View(self.shards[at].1.dbs[self.db.index()].tables.of(key.hash).find(key.hash, key.bytes)?);
        (self.on_expired == OnExpired::Obey || !view.is_expired(self.now)).then_some(view)
    }

    /// Whether the key is there and its time has not come. No trace.
    pub fn exists(&mut self, key: &Key<'_>) -> bool {
        self.alive(key)
    }

    /// Reads a string.
    pub fn read_string(&mut self, key: &Key<'_>) -> Result<Option<StringRef<'_>>, Error> {
        self.find(key).map(|view| view.string()).transpose()
    }

    /// Reads a collection.
    pub fn read<T: Typed>(&mut self, key: &Key<'_>) -> Result<Option<&T>, Error> {
        self.find(key).map(|view| view.collection::<T>()).transpose()
    }

    /// A collection that this operation has found under this key already. It needs no change of the keyspace, so that several can
    /// be borrowed at once; what became of an expired key was settled when it was found to be absent.
    pub fn read_again<T: Typed>(&self, key: &Key<'_>) -> Option<&T> {
        let at = self.position_of(key);
        match self.shards[at].1.dbs[self.db.index()].tables.of(key.hash).find(key.hash, key.bytes)?.payload() {
            Payload::Value(value) => T::of(value),
            _ => None,
        }
    }

    /// When a key expires; `None` for a key without expiry or no key.
    pub fn expire_of(&mut self, key: &Key<'_>) -> Option<UnixMillis> {
        self.peek(key)?.expire()
    }

    /// Whether the key can be seen; deletes it when its time has come and the policy says so.
    pub(crate) fn alive(&mut self, key: &Key<'_>) -> bool {
        self.peek(key).is_some()
    }

    /// The entry of a key if it can be seen, which counts as so many `hits` and, with `touch`, as an access. An expired key is
    /// deleted if the policy says so.
    #[inline(always)]
    fn find_alive(&mut self, key: &Key<'_>, touch: bool, hits: u64) -> Result<View<'_>, &mut Self> {
        let coin = if touch { self.toss() } else { 0 };
        let found = Found::within(
            self,
            #[inline(always)]
            |space| {
                let table = space.shards[space.position_of(key)].1.dbs[space.db.index()].tables.of(key.hash);
                let view = View(table.find_inline(key.hash, key.bytes).ok_or(false)?);
                if unlikely(view.is_expired(space.now)) && space.on_expired != OnExpired::Obey {
                    return Err(true);
                }
                space.stats.hits += hits;
                if touch
                    && let Some(former) = note_use(&view.0, space.clock, coin)
                    && let Some(undo) = &mut space.undo
                {
                    undo.save_access(space.db, key, former);
                }
                Ok(view.0)
            },
        );
        found.map(View).map_err(|(space, has_expired)| {
            if has_expired && space.on_expired == OnExpired::Delete {
                space.expire_now(key);
            }
            space
        })
    }

    /// `None`: the key's time has come, and it is absent for this operation; then it is deleted if the policy says so.
    #[inline(always)]
    pub(crate) fn drop_expired(&mut self, key: &Key<'_>) -> Option<()> {
        let (db, at) = (self.db, self.position_of(key));
        // Only a table with expiring keys pays for a look of its own; the second one then hits the cache.
        if self.shards[at].1.dbs[db.index()].tables.of(key.hash).flagged() == 0 || self.on_expired == OnExpired::Obey {
            return Some(());
        }
        self.drop_if_due(key)
    }

    #[inline(never)]
    fn drop_if_due(&mut self, key: &Key<'_>) -> Option<()> {
        let (db, now, policy) = (self.db, self.now, self.on_expired);
        let table = self.shard(key).dbs[db.index()].tables.of(key.hash);
        let Some(found) = table.find(key.hash, key.bytes) else { return Some(()) };
        if !found.flag() || found.expire().is_none_or(|at| !now.is_past(at)) {
            return Some(());
        }
        if policy == OnExpired::Delete {
            self.expire_now(key);
        }
        None
    }

    /// Whether the key is there but its time has come. Changes nothing.
    pub fn is_expired(&mut self, key: &Key<'_>) -> bool {
        let (db, now) = (self.db, self.now);
        let found = self.shard(key).dbs[db.index()].tables.of(key.hash).find(key.hash, key.bytes);
        found.is_some_and(|found| found.flag() && found.expire().is_some_and(|at| now.is_past(at)))
    }

    /// A coin for one access; nobody asks for its value under an LRU policy.
    #[inline]
    pub(crate) fn toss(&mut self) -> u32 {
        if !self.clock.lfu {
            return 0;
        }
        // xorshift32: only the LFU counter's coin, no one can gain from guessing it. It has no way out of zero.
        let mut x = self.coin.max(1);
        x ^= x << 13;
        x ^= x >> 17;
        x ^= x << 5;
        self.coin = x;
        x
    }
}
