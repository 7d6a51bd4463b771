//! What a command sees while it runs.
//!
//! A command is a function of the keys it declared, its arguments, the time and some randomness, giving a reply and
//! effects. It never sees a client, a socket, a thread, a lock, a clock or a file; what it may depend on besides its keys
//! is in [`Env`].
//!
//! ```ignore
//! pub fn lpush(ctx: &mut Context) -> Done {
//!     let key = ctx.key(1);
//!     let limits = ctx.env.limits;
//!     let list = ctx.space.edit_or_create::<List>(&key)?;
//!     for element in ctx.args.from(2) {
//!         list.push_front(element, &limits);
//!     }
//!     let len = list.len();
//!     ctx.changed(&key, class::LIST, "lpush", added);
//!     ctx.reply.integer(len as i64);
//!     Ok(())
//! }
//! ```
//!
//! A handler that answers an error has changed nothing: it looks before it changes.

mod cursor;
mod defaults;
mod extension;

use std::sync::Arc;

use keyspace::{DbIndex, Deletion, Expiry, Key, Note, Space, Typed, UnixMillis, Wanted};
use resp::args::Args;
use resp::error::Error;
use resp::reply::Reply;
pub use structures::random::Random;
use value::{Limits, SHARED_MIN, StringRef};

pub use self::cursor::CursorMark;
pub use self::defaults::{DefaultRule, Defaults, FilterDefaults, SeriesDefaults};
pub use self::extension::{Gather, Readable, RepetitionLimit};
use crate::effects::{Effects, Event, class};
use crate::row::Row;
use crate::unpacked::Unpacked;

/// Why a handler stopped without a reply of its own.
#[derive(Debug)]
pub enum Stop {
    /// The client gets this error.
    Error(Error),
    /// The client waits; the command will be run again from the start when one of the keys has changed.
    Block(Block),
}

impl From<Error> for Stop {
    fn from(e: Error) -> Self {
        Stop::Error(e)
    }
}

/// What a handler answers: its reply is in [`Context::reply`], or there is a reason to stop.
pub type Done = Result<(), Stop>;

/// The handler of a data command.
pub type Handler = fn(&mut Context<'_, '_>) -> Done;

/// Runs the handlers of a server's clients, and may refuse a command or add to its effects. An active-active site records its
/// metadata this way.
pub trait Interceptor: std::fmt::Debug + Send + Sync {
    /// Takes the place of `handler(context)`.
    fn call(&self, handler: Handler, context: &mut Context<'_, '_>) -> Done;

    /// The first sequence number from `least` on that a generated stream ID may have.
    fn stream_sequence(&self, least: u64) -> Option<u64>;
}

/// A wait for keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Block {
    /// Indexes of the awaited keys in the command's arguments, in the order in which they are looked at.
    pub keys: std::ops::Range<usize>,
    /// When to give up; `None` waits for ever.
    pub deadline: Option<UnixMillis>,
    /// Arguments that mean something else later, with what takes their places when the command is run again: the `$` of XREAD.
    pub replaced: Vec<(usize, Box<[u8]>)>,
    /// At the deadline the command is run again, instead of having waited in vain: XREADGROUP with CLAIM.
    pub begins_again: bool,
}

/// What a command answers at once where it may not wait. (A wait in vain is a null array, whatever the command.)
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Instead {
    /// `*-1` (BLPOP, BLMPOP, BZPOPMIN …), `_` in RESP3.
    NullArray,
    /// `$-1` (BLMOVE, BRPOPLPUSH), `_` in RESP3.
    Null,
}

/// Settings and circumstances on which a command's result may depend.
#[derive(Clone, Debug)]
pub struct Env {
    /// Thresholds between encodings.
    pub limits: Limits,
    /// Longest string, in bytes (`proto-max-bulk-len`).
    pub max_string: usize,
    /// `maxmemory`, or 0.
    pub max_memory: u64,
    /// Whether the eviction policy makes room at that limit.
    pub evicts: bool,
    /// `stream-idmp-duration` and `stream-idmp-maxsize`.
    pub idmp_limits: (u32, u32),
    /// What new time series and filters get.
    pub defaults: Arc<Defaults>,
    /// Enabled keyspace events, as bits of [`class`].
    pub notify: u32,
    /// Number of databases.
    pub databases: u16,
    /// Whether hash slots restrict commands.
    pub cluster: bool,
    /// What identifies the cursors of scans.
    pub cursor_mark: CursorMark,
    /// Whether journal offsets are tracked per key. It pays when replies wait for a slow level, such as an fsync.
    pub offsets_by_key: bool,
    /// Whether the command comes from our primary or from the AOF: it is obeyed, not judged.
    pub obey: bool,
    /// The command is obeyed, and Rubellite has written it. It means what it did in every release, whatever the defaults are here.
    pub is_canonical: bool,
    /// The command comes from a primary that is a Redis after 8.8, for which it may mean more than it does here.
    pub is_from_later_redis: bool,
    /// Whether only keys may be read that the arguments name (SORT's BY and GET): the user may not read every key.
    pub named_keys_only: bool,
    /// With `named_keys_only`: the keys that the user may read.
    pub readable: Option<Readable>,
    /// The phase of a command with `Traits::GATHERS` in a cluster.
    pub gather: Option<Gather>,
    /// Whether a command that would block answers as after its timeout (MULTI, scripts, replication).
    pub deny_blocking: bool,
    /// Whether accesses are counted for an LFU policy (OBJECT FREQ) or an LRU one (OBJECT IDLETIME).
    pub lfu: bool,
    /// `lazyfree-lazy-user-del`: DEL acts as UNLINK.
    pub lazy_user_del: bool,
    /// `lazyfree-lazy-server-del`: values replaced by a command are freed in the background.
    pub lazy_server_del: bool,
    /// `lazyfree-lazy-expire`: expired keys are propagated as UNLINK.
    pub lazy_expire: bool,
    /// `lazyfree-lazy-user-flush`: FLUSHALL acts as FLUSHALL ASYNC.
    pub lazy_user_flush: bool,
    /// `sanitize-dump-payload` for this client: RESTORE walks the payload in depth.
    pub sanitize: bool,
    /// The newest RDB version that DUMP may write.
    pub rdb_version: u32,
    /// `rdb-compatible-with redis-8.8` or later: each reader of the journal knows that version's commands for streams.
    pub for_redis_8_8: bool,
    /// `rdb-version-check relaxed`: RESTORE reads payloads of versions that are not known.
    pub rdb_relaxed: bool,
    /// `rdbcompression`: DUMP and MIGRATE compress strings.
    pub rdb_compression: bool,
    /// DEBUG SET-SKIP-CHECKSUM-VALIDATION: RESTORE believes payloads without their checksum.
    pub skip_checksum: bool,
    /// What RESTORE would make of its payload, if that has been done already.
    pub unpacked: Option<Unpacked>,
    /// What runs the handler, if it is not called directly.
    pub interceptor: Option<Arc<dyn Interceptor>>,
}

impl Default for Env {
    fn default() -> Self {
        Env {
            limits: Limits::default(),
            max_string: 512 << 20,
            max_memory: 0,
            evicts: false,
            readable: None,
            gather: None,
            idmp_limits: (100, 100),
            defaults: Arc::default(),
            notify: 0,
            databases: 16,
            cluster: false,
            cursor_mark: CursorMark::default(),
            offsets_by_key: false,
            obey: false,
            is_canonical: false,
            is_from_later_redis: false,
            named_keys_only: false,
            deny_blocking: false,
            lfu: false,
            lazy_user_del: true,
            lazy_server_del: true,
            lazy_expire: true,
            lazy_user_flush: true,
            sanitize: false,
            rdb_version: 80,
            for_redis_8_8: false,
            rdb_relaxed: false,
            rdb_compression: true,
            skip_checksum: false,
            unpacked: None,
            interceptor: None,
        }
    }
}

impl Env {
    /// Whether events of hashes are to name their fields.
    #[inline]
    pub fn tells_fields(&self) -> bool {
        self.tells_elements(class::HASH)
    }

    /// Whether events of this class are to name their fields or members.
    #[inline]
    pub fn tells_elements(&self, class: u32) -> bool {
        self.notify & class::SUBKEYS != 0 && self.notify & class != 0
    }

    /// What the keyspace has to note for these events.
    pub fn wanted(&self) -> Wanted {
        Wanted { new: self.notify & class::NEW != 0, misses: self.notify & class::KEY_MISS != 0 }
    }
}

/// A command at work.
pub struct Context<'a, 's> {
    /// The command's row in the table.
    pub row: &'static Row,
    /// The arguments, the command's name first.
    pub args: Args<'a>,
    /// The shards it holds.
    pub space: &'a mut Space<'s>,
    /// Where its reply goes.
    pub reply: &'a mut Reply,
    /// Where its effects go.
    pub effects: &'a mut Effects,
    /// What else its result depends on.
    pub env: &'a Env,
    /// Where its randomness comes from.
    pub random: &'a mut Random,
}

impl<'a> Context<'a, '_> {
    /// The key at an index of the arguments.
    #[inline]
    pub fn key(&self, index: usize) -> Key<'a> {
        self.space.key(self.args.at(index))
    }

    /// The command's name for [`Effects::rewrite`]: as typed, or the original name if `rename-command` has changed it.
    pub fn logged_name(&self) -> &'a [u8] {
        let (typed, original) = (self.args.at(0), self.row.parent().unwrap_or(self.row.fullname).as_bytes());
        if typed.eq_ignore_ascii_case(original) { typed } else { original }
    }

    /// The operation's time.
    pub fn now(&self) -> UnixMillis {
        self.space.now
    }

    /// Says that a key has changed, `by` so many changes, and with which event: watchers, blocked clients,
    /// notifications, `dirty` and the journal follow from it.
    pub fn changed(&mut self, key: &Key<'_>, class: u32, event: &'static str, by: u64) {
        self.effects.dirty += by;
        if self.space.is_observed(key) || self.env.notify != 0 {
            self.report_change(key, class, event);
        }
    }

    #[inline(never)]
    fn report_change(&mut self, key: &Key<'_>, class: u32, event: &'static str) {
        self.space.touch(key);
        self.notify(key, class, event);
        self.awaken(key);
    }

    /// Counts changes of which neither watchers nor subscribers are told: those of a stream's groups and producers.
    pub fn changed_quietly(&mut self, key: &Key<'_>, by: u64) {
        if by > 0 {
            self.effects.dirty += by;
            self.space.date_change(key);
        }
    }

    /// Records a keyspace event without a change of its own.
    #[inline]
    pub fn notify(&mut self, key: &Key<'_>, class: u32, event: &'static str) {
        self.gather_notes();
        if self.env.notify & class != 0 {
            let db = self.space.db;
            self.effects.events.push(Event::new(class, event, db, key.bytes.into()));
        }
    }

    /// Names the fields that the event of a hash is about which has just been recorded.
    #[inline]
    pub fn name_fields(&mut self, fields: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        self.name_elements(class::HASH, fields);
    }

    /// The same for an event of any class.
    #[inline]
    pub fn name_elements(&mut self, class: u32, fields: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        if self.env.tells_elements(class)
            && let Some(event) = self.effects.events.last_mut()
        {
            event.fields.extend(fields.into_iter().map(|field| field.as_ref().to_vec()));
        }
    }

    /// Lets `store` put a whole value under a key. If it takes the place of another, the events `overwritten` and `type_changed`
    /// follow those that `store` records.
    #[inline(always)]
    pub fn overwrite(&mut self, key: &Key<'_>, store: impl FnOnce(&mut Self)) {
        let is_told = self.env.notify & (class::OVERWRITTEN | class::TYPE_CHANGED) != 0;
        let former = if is_told { self.type_of(key) } else { None };
        store(self);
        if former.is_some() {
            self.notify(key, class::OVERWRITTEN, "overwritten");
            if former != self.type_of(key) {
                self.notify(key, class::TYPE_CHANGED, "type_changed");
            }
        }
    }

    #[cold]
    fn type_of(&self, key: &Key<'_>) -> Option<&'static str> {
        self.space.glance(key).map(|view| view.type_name())
    }

    /// Makes events of what the keyspace has noted since the last one: keys that are new, keys that were missed.
    #[inline]
    pub fn gather_notes(&mut self) {
        if !self.space.notes.is_empty() {
            self.make_events_of_notes();
        }
    }

    #[cold]
    fn make_events_of_notes(&mut self) {
        for (note, db, key) in self.space.notes.drain(..) {
            let (class, name) = match note {
                Note::New => (class::NEW, "new"),
                Note::Miss => (class::KEY_MISS, "keymiss"),
            };
            self.effects.events.push(Event::new(class, name, db, key));
        }
    }

    /// Notes that a key for which clients wait may be served now.
    #[inline]
    pub fn awaken(&mut self, key: &Key<'_>) {
        if self.space.awaited(key) {
            self.effects.ready.push((self.space.db, key.bytes.into()));
        }
    }

    /// Removes a key and records the `del` event; false when there was none.
    pub fn delete(&mut self, key: &Key<'_>) -> bool {
        let removed = self.space.remove(key, self.deletion());
        if removed {
            self.changed(key, class::GENERIC, "del", 1);
        }
        removed
    }

    /// Deletes a key that a command has given an expiry in the past: it ends as if its time had just come. The deletion
    /// takes the command's place in the journal. False when there was no key.
    pub fn expire(&mut self, key: &Key<'_>) -> bool {
        let deletion = if self.env.lazy_expire { Deletion::Lazy } else { Deletion::Sync };
        let removed = self.space.remove(key, deletion);
        if removed {
            self.space.stats.expired += 1;
            self.changed(key, class::EXPIRED, "expired", 1);
            let verb: &[u8] = if self.env.lazy_expire { b"UNLINK" } else { b"DEL" };
            self.effects.rewrite(self.space.db, &[verb, key.bytes]);
        }
        removed
    }

    /// Removes the key when its collection has become empty, with its `del` event but no further change counted.
    pub fn delete_if_empty<T: Typed>(&mut self, key: &Key<'_>) -> bool {
        let removed = self.space.remove_if_empty::<T>(key);
        if removed {
            self.notify(key, class::GENERIC, "del");
        }
        removed
    }

    /// How replaced and deleted values are freed.
    pub fn deletion(&self) -> Deletion {
        if self.env.lazy_server_del { Deletion::Lazy } else { Deletion::Sync }
    }

    /// Answers with a wait, or with `instead` where waiting is forbidden.
    pub fn block(&mut self, keys: std::ops::Range<usize>, deadline: Option<UnixMillis>, instead: Instead) -> Done {
        if self.env.deny_blocking {
            match instead {
                Instead::NullArray => self.reply.null_array(),
                Instead::Null => self.reply.null(),
            }
            return Ok(());
        }
        Err(Stop::Block(Block { keys, deadline, replaced: Vec::new(), begins_again: false }))
    }

    /// Stores an argument as a string. A long one is not copied.
    #[inline]
    pub fn store_string(&mut self, key: &Key<'_>, argument: &[u8], expiry: Expiry) {
        self.overwrite(key, |ctx| match ctx.args.share(argument) {
            Some(shared) => ctx.space.set_shared(key, shared, expiry),
            None => ctx.space.set_string(key, argument, expiry),
        });
    }

    /// Answers the string under a key, or null. A long or compressed one is not copied.
    #[inline(always)]
    pub fn answer_string(&mut self, key: &Key<'_>) -> Result<bool, Error> {
        let Some(view) = self.space.find(key) else {
            self.reply.null();
            return Ok(false);
        };
        match view.string()? {
            StringRef::Bytes(bytes) if bytes.len() >= SHARED_MIN => match view.shared_string() {
                Some(shared) => self.reply.bulk_shared(shared),
                None => self.reply.bulk(bytes),
            },
            StringRef::Bytes(bytes) => self.reply.bulk(bytes),
            StringRef::Int(n) => self.reply.bulk_int(n),
            StringRef::Id(id) => answer_id(self.reply, id),
            StringRef::Compressed(string) => answer_compressed(self.reply, string),
            StringRef::Sparse(string) => answer_sparse(self.reply, string),
        }
        Ok(true)
    }

    /// Runs `f` with another database selected.
    pub fn in_db<R>(&mut self, db: DbIndex, f: impl FnOnce(&mut Self) -> R) -> R {
        let former = self.space.select(db);
        let result = f(self);
        self.space.select(former);
        result
    }
}

/// Out of line, so that reading a plain string does not pay for it.
#[cold]
#[inline(never)]
fn answer_compressed(reply: &mut Reply, string: &std::sync::Arc<value::compression::Compressed>) {
    string.note_read();
    reply.bulk_packed(string.clone());
}

#[inline(never)]
fn answer_id(reply: &mut Reply, id: structures::codec::IdRef<'_>) {
    id.item().with_bytes(|text| reply.bulk(text));
}

#[cold]
#[inline(never)]
fn answer_sparse(reply: &mut Reply, string: &std::sync::Arc<value::Sparse>) {
    reply.bulk_packed(string.clone());
}
