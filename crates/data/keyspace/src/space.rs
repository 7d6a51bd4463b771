//! [`Space`]: one atomic operation's view of the keyspace, and key lookups.
//!
//! The engine locks the shards of an operation's keys, and gives it a [`Space`] over them. `now` is fixed for the whole
//! operation, including an `EXEC` or a script, so that a key cannot expire between two of its commands. Blocked clients
//! that the operation serves afterwards get a new time.
//!
//! Lookups expire keys lazily. A primary deletes an expired key, and propagates that before the command's own effects.
//! A replica only hides the key, and waits for the primary's `DEL`.

use std::cell::Cell;

use bytes::Bytes;
use resp::error::{self, Error};
use smallvec::SmallVec;
use structures::entry::{Entry, Payload};
use structures::hint::unlikely;
use structures::table::Found;
use value::{ItemText, StringRef, Typed, Value};

use crate::{Changes, DbIndex, Deletion, Key, Shard, ShardId, ShardMap, UnixMillis};

/// How a lookup treats an expired key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OnExpired {
    /// Delete it, and propagate the deletion. Used on a primary.
    #[default]
    Delete,
    /// Treat it as missing, but keep it. Used for clients of a replica, during a pause, and in import mode.
    Hide,
    /// Treat it as live. Used for commands from the primary, and while loading the AOF.
    Obey,
}

/// What a write does to the key's TTL.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expiry {
    /// Remove the TTL.
    None,
    /// Keep the current TTL (`KEEPTTL`).
    Keep,
    /// Expire the key at this time.
    At(UnixMillis),
}

/// The LRU or LFU clock. It interprets and updates the *access word*: the 24 bits that every key has for eviction,
/// `OBJECT IDLETIME` and `OBJECT FREQ`.
#[derive(Clone, Copy, Debug, Default)]
pub struct AccessClock {
    /// Whether the policy is LFU. The word then has a logarithmic counter and the minute of its last decay. Otherwise
    /// it has the second of the last access.
    pub lfu: bool,
    /// Whether the policy is LRM (least recently modified). Only writes then update the word.
    pub lrm: bool,
    /// The operation's time in seconds (LRU) or minutes (LFU), truncated to the width of its field.
    pub tick: u32,
    /// `lfu-log-factor`.
    pub log_factor: u32,
    /// `lfu-decay-time`, in minutes.
    pub decay_minutes: u32,
}

/// The initial LFU counter of a new key, so that it is not evicted at once.
pub const LFU_INITIAL: u32 = 5;

/// An access time up to this many seconds in the future counts as now. A snapshot or a long script keeps using its
/// start time while other clients access keys, and the system clock can be set back.
const MOST_AHEAD_SECONDS: u32 = 24 * 3600;

/// The longest idle times that an access word can represent. Longer ones wrap around, as in Redis.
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

    /// The access word of a new entry.
    pub fn fresh(&self) -> u32 {
        if self.lfu { self.tick << 8 | LFU_INITIAL } else { self.tick }
    }

    /// The access word after one more access. `random` decides whether an LFU counter is incremented.
    #[inline(always)]
    pub fn touched(&self, word: u32, random: u32) -> u32 {
        if !self.lfu {
            return if self.lrm { word } else { self.tick };
        }
        let count = self.frequency(word);
        let base = count.saturating_sub(LFU_INITIAL);
        // Increment with probability 1 / (base * factor + 1). With factor 10, about a million hits reach 255.
        let steps = u64::from(random) * (u64::from(base) * u64::from(self.log_factor) + 1) <= u64::from(u32::MAX);
        let count = if count < 255 && steps { count + 1 } else { count };
        self.tick << 8 | count
    }

    /// The LFU counter in an access word, after decay.
    pub fn frequency(&self, word: u32) -> u32 {
        let count = word & 0xff;
        if self.decay_minutes == 0 {
            return count;
        }
        let minutes = self.tick.wrapping_sub(word >> 8) & 0xffff;
        if minutes > MOST_IDLE_MINUTES { count } else { count.saturating_sub(minutes / self.decay_minutes) }
    }

    /// The access word of a key that has been idle for `seconds`, under an LRU policy.
    pub fn idle_since(&self, seconds: u64) -> u32 {
        self.tick.wrapping_sub(seconds.min(MOST_IDLE_SECONDS.into()) as u32) & 0xff_ffff
    }

    /// The access word of a key with this counter, under an LFU policy.
    pub fn counted(&self, frequency: u8) -> u32 {
        self.tick << 8 | u32::from(frequency)
    }

    /// The idle time in seconds of an access word written under an LRU policy.
    pub fn idle_seconds(&self, word: u32) -> u32 {
        let seconds = self.tick.wrapping_sub(word) & 0xff_ffff;
        if seconds > MOST_IDLE_SECONDS { 0 } else { seconds }
    }
}

/// Whether lookups update a key's LRU or LFU data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Lookup {
    /// Update it.
    #[default]
    Touch,
    /// Leave it unchanged (`CLIENT NO-TOUCH`).
    Peek,
}

/// Which kinds of [`Note`] an operation records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Wanted {
    /// Record [`Note::New`].
    pub new: bool,
    /// Record [`Note::Miss`].
    pub misses: bool,
}

/// A keyspace notification that the keyspace detects itself, because command handlers do not report it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Note {
    /// A key was created (`new`).
    New,
    /// A read found no key (`keymiss`).
    Miss,
}

/// An operation's statistics, which are added to the thread's counters when it ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceStats {
    /// Lookups that found a key (`keyspace_hits`).
    pub hits: u64,
    /// Lookups that found no key (`keyspace_misses`).
    pub misses: u64,
    /// Keys deleted because they had expired (`expired_keys`).
    pub expired: u64,
    /// Hash fields and set members removed or overwritten because they had expired.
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

/// A read-only view of an entry: its key, value, expiry time and LRU or LFU data.
pub struct View<'s>(pub(crate) Found<'s, Entry<Value>>);

impl<'s> View<'s> {
    /// The key's name. A packed one is written to the stack on each call.
    #[inline]
    pub fn key(&self) -> ItemText<'s> {
        self.0.key()
    }

    /// Where the entry is. It stays there as long as its value is changed in place.
    pub fn address(&self) -> *const u8 {
        self.0.address()
    }

    /// Whether the key has expired at `now`.
    #[inline(always)]
    pub fn is_expired(&self, now: UnixMillis) -> bool {
        self.0.flag() && self.0.expire().is_some_and(|at| now.is_past(at))
    }

    /// The value in its stored representation.
    #[inline(always)]
    pub fn payload(&self) -> Payload<'s, Value> {
        self.0.payload()
    }

    /// The expiry time, if the key has a TTL.
    pub fn expire(&self) -> Option<UnixMillis> {
        self.0.expire().map(UnixMillis)
    }

    /// The 24 bits of LRU or LFU data (see [`AccessClock`]).
    pub fn access(&self) -> u32 {
        word_of(&self.0)
    }

    /// The type's name, as `TYPE` reports it.
    pub fn type_name(&self) -> &'static str {
        match self.payload() {
            Payload::Int(_) | Payload::Bytes { .. } | Payload::Id(_) => "string",
            Payload::Value(v) => v.type_name(),
        }
    }

    /// The encoding's name, as `OBJECT ENCODING` reports it.
    pub fn encoding(&self) -> &'static str {
        let of = |string, changed| value::string_encoding(self.key().len(), self.expire().is_some(), string, changed);
        match self.payload() {
            Payload::Int(n) => of(StringRef::Int(n), false),
            Payload::Bytes { bytes, raw } => of(StringRef::Bytes(bytes), raw),
            Payload::Id(id) => of(StringRef::Id(id), false),
            Payload::Value(Value::Raw(raw)) => of(raw.string(), !raw.is_compressed()),
            Payload::Value(value) => value.encoding(),
        }
    }

    /// The value as a string, or a `WRONGTYPE` error.
    #[inline(always)]
    pub fn string(&self) -> Result<StringRef<'s>, Error> {
        string_of(self.payload())
    }

    /// The buffer of a long string, which a reply can share instead of copying it.
    pub fn shared_string(&self) -> Option<&'s Bytes> {
        match self.payload() {
            Payload::Value(Value::Raw(raw)) => raw.shared(),
            _ => None,
        }
    }

    /// The value as a collection of type `T`, or a `WRONGTYPE` error.
    pub fn collection<T: Typed + 's>(&self) -> Result<&'s T, Error> {
        match self.payload() {
            Payload::Value(v) => T::of(v).ok_or(error::common::WRONGTYPE),
            _ => Err(error::common::WRONGTYPE),
        }
    }

    /// The size in bytes of the entry's own allocation.
    pub fn allocation_size(&self) -> usize {
        self.0.allocation_size()
    }
}

/// Sets the access word of an entry that is read.
#[inline(always)]
fn set_word(found: &Found<'_, Entry<Value>>, word: u32) {
    found.set_access(word as u16);
    let high = (word >> 16) as u8;
    // The low 16 bits are in the hash table's bucket. The high byte is in the entry, and changes only about every 18
    // hours (LRU) or 4 hours (LFU).
    if found.mark() != high {
        found.touch_mark(high);
    }
}

/// Counts a read under an LFU policy. Returns the old access word if it has changed, so that a script that is rolled back
/// and retried does not count the access twice.
#[inline(never)]
fn count_use(found: &Found<'_, Entry<Value>>, clock: &AccessClock, coin: &mut u32) -> Option<u32> {
    let former = word_of(found);
    let word = clock.touched(former, toss(coin));
    set_word(found, word);
    (word != former).then_some(former)
}

/// The random number for one LFU increment.
#[inline]
pub(crate) fn toss(coin: &mut u32) -> u32 {
    // xorshift32 suffices, because predicting it gains nothing. Its state must not be zero, or it would stay zero.
    let mut x = (*coin).max(1);
    x ^= x << 13;
    x ^= x >> 17;
    x ^= x << 5;
    *coin = x;
    x
}

fn word_of(found: &Found<'_, Entry<Value>>) -> u32 {
    u32::from(found.mark()) << 16 | u32::from(found.access())
}

#[inline(always)]
fn string_of(payload: Payload<'_, Value>) -> Result<StringRef<'_>, Error> {
    match payload {
        Payload::Int(n) => Ok(StringRef::Int(n)),
        Payload::Bytes { bytes, .. } => Ok(StringRef::Bytes(bytes)),
        Payload::Id(id) => Ok(StringRef::Id(id)),
        Payload::Value(Value::Raw(raw)) => Ok(raw.string()),
        Payload::Value(_) => Err(error::common::WRONGTYPE),
    }
}

/// The locked shards of a [`Space`].
type Locked<'a> = [(ShardId, &'a mut Shard)];

/// The index of a shard, if `places` has it.
#[inline(always)]
fn listed(shards: &Locked<'_>, places: &[u16], id: ShardId) -> Option<usize> {
    let at = places.get(id.index()).map_or(0, |at| usize::from(*at));
    shards.get(at).is_some_and(|(held, _)| *held == id).then_some(at)
}

#[inline(never)]
fn search(shards: &Locked<'_>, map: ShardMap, id: ShardId) -> Option<usize> {
    if shards.len() == map.shards() {
        return Some(id.index());
    }
    // Locked shards are spread evenly, so start searching at the interpolated position.
    let mut at = (id.index() * shards.len()) >> map.bits();
    while shards.get(at)?.0 < id {
        at += 1;
    }
    shards[..=at].iter().rposition(|(held, _)| *held == id)
}

#[inline(always)]
fn locked<'s>(shards: &'s mut Locked<'_>, places: &[u16], map: ShardMap, id: ShardId) -> Option<&'s mut Shard> {
    match listed(shards, places, id) {
        Some(at) => Some(shards[at].1),
        None => search_mut(shards, map, id),
    }
}

#[inline(never)]
fn search_mut<'s>(shards: &'s mut Locked<'_>, map: ShardMap, id: ShardId) -> Option<&'s mut Shard> {
    Some(shards[search(shards, map, id)?].1)
}

/// The shard of a key is not locked: the command's key specification is wrong, and continuing could corrupt data that
/// another thread is changing.
#[cold]
fn not_named(key: &Key<'_>) -> ! {
    panic!("a command touched \"{}\", which its key specification does not name", key.bytes.escape_ascii())
}

/// One atomic operation's view of the keyspace: its locked shards, its time and its lookup settings.
pub struct Space<'a> {
    pub(crate) shards: SmallVec<(ShardId, &'a mut Shard), 4>,
    /// Maps a shard ID to its index in `shards`. For a shard that is not locked, the entry is missing or stale.
    pub(crate) places: &'a [u16],
    /// The current command's keys, if they are already hashed.
    known: &'a [Key<'a>],
    /// The index in `known` of the key that the command will probably use next.
    next_known: Cell<usize>,
    pub(crate) map: ShardMap,
    /// The selected database, in which all keys are looked up.
    pub db: DbIndex,
    /// The operation's fixed time.
    pub now: UnixMillis,
    /// How lookups treat expired keys.
    pub on_expired: OnExpired,
    /// Whether this server expires keys itself: it is a primary, and not in import mode. Setting an expiry time in the
    /// past then deletes the key at once. Otherwise the time is stored, and the deletion arrives as a command.
    pub ends_keys: bool,
    /// How an overwritten value is freed (`lazyfree-lazy-server-del`).
    pub overwriting: Deletion,
    /// Whether lookups update LRU or LFU data. `CLIENT NO-TOUCH` turns that off.
    pub lookup: Lookup,
    /// The LRU or LFU clock.
    pub clock: AccessClock,
    /// The random state for LFU increments. It is seeded for each operation, or identical operations would always get
    /// the same outcome.
    pub coin: u32,
    /// Hashes of the last two keys whose LRU or LFU data this command has already updated. See
    /// [`Space::find_to_write`].
    pub(crate) counted: [u64; 2],
    /// Hits, misses and expirations so far.
    pub stats: SpaceStats,
    /// Keys that were lazily expired, in order. The engine propagates their deletion before the command.
    pub expired: Vec<(DbIndex, Box<[u8]>)>,
    /// Which notes to record: only those whose keyspace notifications are enabled.
    pub wanted: Wanted,
    /// The `new` and `keymiss` events of the current command, in order.
    pub notes: Vec<(Note, DbIndex, Box<[u8]>)>,
    /// Whether every changed key must be reported, not only tracked ones (`CLIENT TRACKING ... BCAST`).
    pub tells_all: bool,
    /// Pending invalidations for client-side caching.
    pub changes: Option<Box<Changes>>,
    /// Removed values that are large enough to be freed in the background.
    pub garbage: Vec<Value>,
    /// Flushed databases that are still to be freed.
    pub detached: Vec<crate::Db>,
    /// The undo log, if the operation can be rolled back.
    pub undo: Option<Box<crate::Undo>>,
    /// The memory, in bytes, of the strings that this operation has decompressed to edit them, and left uncompressed.
    /// It counts towards the limit above which further edited strings are compressed again at once.
    pub(crate) expanded: u64,
    /// Whether new keys come from a payload or a file, although the operation is not obeyed.
    pub(crate) is_restoring: bool,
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
    /// Creates a view of the given shards, which must be in ascending order.
    #[inline(always)]
    pub fn new(map: ShardMap, shards: SmallVec<(ShardId, &'a mut Shard), 4>, db: DbIndex, now: UnixMillis) -> Self {
        debug_assert!(shards.is_sorted_by(|a, b| a.0 < b.0), "shards are held in ascending order");
        Self::indexed(map, shards, &[], db, now)
    }

    /// Like [`Space::new`], with `places` mapping each shard ID to its index. The shards must be in order only for
    /// commands that visit all of them.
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
            is_restoring: false,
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

    /// Starts a command, and forgets which accesses the previous one has counted. `keys` are all its keys, or empty if
    /// they are not hashed yet.
    #[inline]
    pub fn begin_command(&mut self, keys: &'a [Key<'a>]) {
        (self.counted, self.known, self.next_known) = ([0; 2], keys, Cell::new(0));
    }

    /// The keys that were passed to [`Space::begin_command`].
    #[inline]
    pub fn known_keys(&self) -> &'a [Key<'a>] {
        self.known
    }

    /// Selects a database, and returns the previous one.
    pub fn select(&mut self, db: DbIndex) -> DbIndex {
        std::mem::replace(&mut self.db, db)
    }

    /// The number of databases.
    pub fn databases(&self) -> usize {
        self.shards.first().map_or(0, |(_, s)| s.databases())
    }

    /// Pairs a key name with its hash. A command that uses its known keys in order reuses their hashes.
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

    /// The keyspace's memory usage in bytes, as counted for `maxmemory`.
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
        self.shard_ref(self.map.of(key.hash)).is_some()
    }

    /// The shard of a key. Panics if it is not locked.
    #[inline(always)]
    pub(crate) fn shard(&mut self, key: &Key<'_>) -> &mut Shard {
        self.shard_mut(self.map.of(key.hash)).unwrap_or_else(|| not_named(key))
    }

    /// Like [`Space::stored`], but panics if the shard is not locked.
    fn named(&self, key: &Key<'_>) -> Option<View<'_>> {
        self.shard_ref(self.map.of(key.hash)).unwrap_or_else(|| not_named(key)).db(self.db).get(key)
    }

    /// Calls `f` with the shard of each key that was passed to [`Space::begin_command`].
    #[inline(always)]
    pub fn for_shards_of_command(&mut self, mut f: impl FnMut(&mut Shard)) {
        for key in self.known {
            self.shard_mut(self.map.of(key.hash)).into_iter().for_each(&mut f);
        }
    }

    /// All locked shards, for commands that work on the whole keyspace.
    #[inline]
    pub fn shards_mut(&mut self) -> impl Iterator<Item = (ShardId, &mut Shard)> {
        self.shards.iter_mut().map(|(id, shard)| (*id, &mut **shard))
    }

    /// The IDs of the locked shards.
    pub fn shard_ids(&self) -> impl Iterator<Item = ShardId> {
        self.shards.iter().map(|(id, _)| *id)
    }

    /// The shard with this ID, if the operation has locked it.
    #[inline]
    pub fn shard_ref(&self, id: ShardId) -> Option<&Shard> {
        let shards = &self.shards[..];
        Some(shards[listed(shards, self.places, id).or_else(|| search(shards, self.map, id))?].1)
    }

    /// Like [`Space::shard_ref`], but returns a mutable reference.
    #[inline(always)]
    pub fn shard_mut(&mut self, id: ShardId) -> Option<&mut Shard> {
        locked(&mut self.shards, self.places, self.map, id)
    }

    /// Looks up a key for a read, like Redis's `lookupKeyRead`. Counts a hit or a miss, and updates the LRU or LFU
    /// data. An expired key is treated as missing (see [`OnExpired`]).
    #[inline]
    pub fn find(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.look_up(key, self.lookup == Lookup::Touch)
    }

    fn look_up(&mut self, key: &Key<'_>, touch: bool) -> Option<View<'_>> {
        match self.find_alive(key, touch, 1) {
            Ok(view) => Some(view),
            Err(space) => {
                space.stats.misses += 1;
                if space.wanted.misses {
                    space.note(Note::Miss, key);
                }
                None
            }
        }
    }

    #[cold]
    pub(crate) fn note(&mut self, note: Note, key: &Key<'_>) {
        self.notes.push((note, self.db, key.bytes.into()));
    }

    /// Like [`Space::find`], but leaves the LRU or LFU data unchanged (`EXISTS`, `TTL`, `TYPE`).
    pub fn find_untouched(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.look_up(key, false)
    }

    /// Looks up a key for a write, like Redis's `lookupKeyWrite`. Updates the LRU or LFU data, but counts neither a hit
    /// nor a miss. A write that follows is not counted as a second access.
    pub fn find_to_write(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.has_counted(key);
        self.find_alive(key, self.lookup == Lookup::Touch, 0).ok()
    }

    /// Records that this key's access was counted, so that the command's write does not count it again.
    pub(crate) fn has_counted(&mut self, key: &Key<'_>) {
        self.counted = [key.hash, self.counted[0]];
    }

    /// Reads a string before a write, with the side effects of [`Space::find_to_write`].
    pub fn string_to_write(&mut self, key: &Key<'_>) -> Result<Option<StringRef<'_>>, Error> {
        self.find_to_write(key).map(|view| view.string()).transpose()
    }

    /// Looks up a key without updating hits, misses, or LRU or LFU data. An expired key is treated as missing, and
    /// expired lazily.
    pub fn peek(&mut self, key: &Key<'_>) -> Option<View<'_>> {
        self.find_alive(key, false, 0).ok()
    }

    /// Like [`Space::peek`], but never deletes an expired key, so that several values can be borrowed at once.
    pub fn glance(&self, key: &Key<'_>) -> Option<View<'_>> {
        self.named(key).filter(|view| self.on_expired == OnExpired::Obey || !view.is_expired(self.now))
    }

    /// Whether the key exists and has not expired. Like [`Space::peek`], it does not count as an access, but does
    /// expire the key lazily.
    pub fn exists(&mut self, key: &Key<'_>) -> bool {
        self.alive(key)
    }

    /// Looks up a string for a read. Fails with `WRONGTYPE` for another type.
    pub fn read_string(&mut self, key: &Key<'_>) -> Result<Option<StringRef<'_>>, Error> {
        self.find(key).map(|view| view.string()).transpose()
    }

    /// Looks up a collection for a read. Fails with `WRONGTYPE` for another type.
    pub fn read<T: Typed>(&mut self, key: &Key<'_>) -> Result<Option<&T>, Error> {
        self.find(key).map(|view| view.collection::<T>()).transpose()
    }

    /// Returns a collection that this operation has already looked up. It takes `&self`, so that several can be
    /// borrowed at once. It does not check the TTL, because the first lookup has handled expiration.
    pub fn read_again<T: Typed>(&self, key: &Key<'_>) -> Option<&T> {
        match self.named(key)?.payload() {
            Payload::Value(value) => T::of(value),
            _ => None,
        }
    }

    /// A key's expiry time. `None` if it has no TTL or does not exist.
    pub fn expire_of(&mut self, key: &Key<'_>) -> Option<UnixMillis> {
        self.peek(key)?.expire()
    }

    /// Whether the key is live. Deletes an expired key if `on_expired` says so.
    pub(crate) fn alive(&mut self, key: &Key<'_>) -> bool {
        self.peek(key).is_some()
    }

    /// Looks up a live key. On success, adds `hits` to the statistics and, with `touch`, updates the LRU or LFU data.
    /// Deletes an expired key if `on_expired` says so.
    #[inline(always)]
    fn find_alive(&mut self, key: &Key<'_>, touch: bool, hits: u64) -> Result<View<'_>, &mut Self> {
        let found = Found::within(
            self,
            #[inline(always)]
            |space| {
                let shard = locked(&mut space.shards, space.places, space.map, space.map.of(key.hash));
                let table = shard.unwrap_or_else(|| not_named(key)).dbs[space.db.index()].tables.of(key.hash);
                let view = View(table.find_inline(key.hash, key.bytes).ok_or(false)?);
                if unlikely(view.is_expired(space.now)) && space.on_expired != OnExpired::Obey {
                    return Err(true);
                }
                space.stats.hits += hits;
                if touch && !(space.clock.lfu | space.clock.lrm) {
                    set_word(&view.0, space.clock.tick);
                } else if touch
                    && space.clock.lfu
                    && let Some(former) = count_use(&view.0, &space.clock, &mut space.coin)
                    && let Some(undo) = &mut space.undo
                {
                    undo.save_access(space.db, key, former);
                }
                Ok(view.0)
            },
        );
        found.map(View).map_err(|(space, has_expired)| space.after_miss(key, has_expired))
    }

    /// A lookup has found no live key. Deletes an expired one if `on_expired` says so, like Redis's `expireIfNeeded`.
    #[inline(always)]
    pub(crate) fn after_miss(&mut self, key: &Key<'_>, has_expired: bool) -> &mut Self {
        if unlikely(has_expired) && self.on_expired == OnExpired::Delete {
            self.expire_now(key);
        }
        self
    }

    /// Returns `None` if the key has expired for this operation, and then deletes it if `on_expired` says so.
    #[inline]
    pub(crate) fn drop_expired(&mut self, key: &Key<'_>) -> Option<()> {
        let (db, is_obeyed) = (self.db, self.on_expired == OnExpired::Obey);
        // Only a table with TTLs needs this extra lookup. The caller's own lookup then hits the CPU cache.
        if is_obeyed || self.shard(key).db(db).tables.of(key.hash).flagged() == 0 || !self.is_expired(key) {
            return Some(());
        }
        self.after_miss(key, true);
        None
    }

    /// Whether the key is stored but has expired. Changes nothing.
    pub fn is_expired(&mut self, key: &Key<'_>) -> bool {
        self.named(key).is_some_and(|view| view.is_expired(self.now))
    }
}
