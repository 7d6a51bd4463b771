//! The effects of a command: what it changed, what to propagate, and which keyspace notifications to send.
//!
//! The journal, the AOF, replicas, keyspace notifications and blocked clients are all driven by these effects, so they
//! cannot disagree. Most handlers only report that they changed a key
//! ([`Context::changed`](crate::context::Context::changed)), and what to propagate if that differs from the command as
//! received. The propagated commands are, in order:
//!
//! ```text
//!   first: DEL for each key found expired     (recorded by the keyspace, moved to the front by the engine)
//!   then:  the command verbatim | rewritten as one or more commands | nothing
//! ```
//!
//! A command that changes nothing is not propagated verbatim, unless that is forced (`FLUSHALL` on an empty server). A
//! rewrite is propagated even if nothing changed.
//!
//! Propagated commands are encoded directly into the operation's buffer ([`journal::Operation`]), which is appended to
//! the journal unchanged.

use bytes::Bytes;
use journal::{Kind, Operation};
use keyspace::DbIndex;
use resp::args::Args;
use resp::reply::Reply;
use structures::hint::{unlikely, unlikely_some};

use crate::row::Row;

mod channels;

/// Keyspace notification classes: the flags of `notify-keyspace-events`.
pub mod class {
    /// `K`: publish to `__keyspace@<db>__` channels.
    pub const KEYSPACE: u32 = 1 << 0;
    /// `E`: publish to `__keyevent@<db>__` channels.
    pub const KEYEVENT: u32 = 1 << 1;
    /// `g`: generic commands, such as `DEL`, `EXPIRE` and `RENAME`.
    pub const GENERIC: u32 = 1 << 2;
    /// `$`: string commands.
    pub const STRING: u32 = 1 << 3;
    /// `l`: list commands.
    pub const LIST: u32 = 1 << 4;
    /// `s`: set commands.
    pub const SET: u32 = 1 << 5;
    /// `h`: hash commands.
    pub const HASH: u32 = 1 << 6;
    /// `z`: sorted set commands.
    pub const ZSET: u32 = 1 << 7;
    /// `x`: a key has expired.
    pub const EXPIRED: u32 = 1 << 8;
    /// `e`: a key was evicted.
    pub const EVICTED: u32 = 1 << 9;
    /// `t`: stream commands.
    pub const STREAM: u32 = 1 << 10;
    /// `a`: array commands.
    pub const ARRAY: u32 = 1 << 23;
    /// `m`: a read found no key.
    pub const KEY_MISS: u32 = 1 << 11;
    /// `d`: commands of module types.
    pub const MODULE: u32 = 1 << 12;
    /// `n`: a key was created.
    pub const NEW: u32 = 1 << 13;
    /// `o`: a key's value was overwritten.
    pub const OVERWRITTEN: u32 = 1 << 16;
    /// `c`: a key's value was replaced with one of another type.
    pub const TYPE_CHANGED: u32 = 1 << 17;
    /// `S`: publish the affected hash fields to `__subkeyspace@<db>__`, with one channel per key.
    pub const SUBKEYSPACE: u32 = 1 << 18;
    /// `T`: publish them to `__subkeyevent@<db>__`, with one channel per event.
    pub const SUBKEYEVENT: u32 = 1 << 19;
    /// `I`: publish to `__subkeyspaceitem@<db>__`, with one channel per field.
    pub const SUBKEYSPACE_ITEM: u32 = 1 << 20;
    /// `V`: publish the fields to `__subkeyspaceevent@<db>__`, with one channel per event and key.
    pub const SUBKEYSPACE_EVENT: u32 = 1 << 21;
    /// All flags for field-level notifications.
    pub const SUBKEYS: u32 = SUBKEYSPACE | SUBKEYEVENT | SUBKEYSPACE_ITEM | SUBKEYSPACE_EVENT;
}

/// What is propagated to the AOF and the replicas for a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Propagate {
    /// The command as received, if it changed anything.
    #[default]
    Verbatim,
    /// The commands given to [`Effects::rewrite`].
    Rewritten,
    /// Nothing, even if the command changed data.
    Nothing,
}

/// A keyspace notification to be published.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// One of [`class`].
    pub class: u32,
    /// The event name, such as `lpush`.
    pub name: &'static str,
    /// The database of the key.
    pub db: DbIndex,
    /// The affected key.
    pub key: Box<[u8]>,
    /// The affected hash fields or set members, if field-level notifications are enabled.
    pub fields: Vec<Vec<u8>>,
}

impl Event {
    /// Creates an event without fields.
    pub fn new(class: u32, name: &'static str, db: DbIndex, key: Box<[u8]>) -> Self {
        Event { class, name, db, key, fields: Vec::new() }
    }
}

/// A deferred reply, which is computed after the shards are unlocked. An expensive read (`VSIM`) captures the data that
/// it needs in the closure.
pub struct Later(Box<dyn FnOnce(&mut Reply) + Send>);

impl Later {
    /// Computes the reply, and writes it to `reply`.
    pub fn answer(self, reply: &mut Reply) {
        (self.0)(reply);
    }
}

impl std::fmt::Debug for Later {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Later")
    }
}

/// The effects of the current command, and the propagated commands of its whole atomic operation. Reused for each
/// command.
#[derive(Default, Debug)]
pub struct Effects {
    /// The number of changes, for `rdb_changes_since_last_save`.
    pub dirty: u64,
    /// What to propagate for the command.
    pub propagate: Propagate,
    /// Whether to propagate even if nothing changed.
    pub forced: bool,
    /// Keyspace notifications, in order.
    pub events: Vec<Event>,
    /// Changed keys that clients are blocked on, in order.
    pub ready: Vec<(DbIndex, Box<[u8]>)>,
    /// Lines for the server log. They are written even if the command fails.
    pub log: Vec<String>,
    /// The deferred reply, if any.
    pub later: Option<Later>,
    /// The commands to propagate for the whole atomic operation. Each command appends its own.
    pub operation: Operation,
    /// The index in `operation` of the first command that the current one propagates.
    first: usize,
    /// The journal has no readers, such as an AOF or a replica, so nothing is encoded.
    asleep: bool,
    /// The buffer that holds the command's arguments if they are large, so that the journal can share it.
    memory: Option<Bytes>,
}

impl Effects {
    /// Starts recording a command. `awake` is whether the journal has readers.
    #[inline(always)]
    pub fn begin(&mut self, args: &Args<'_>, awake: bool) {
        self.first = self.operation.len();
        self.asleep = !awake;
        if let Some(memory) = unlikely_some(args.memory()) {
            self.memory = Some(memory.clone());
        }
    }

    /// Resets the per-command state, except for `log` and `later`, which the engine takes. Keeps `operation` and the
    /// allocated capacity.
    #[inline(always)]
    pub fn clear(&mut self) {
        self.dirty = 0;
        self.propagate = Propagate::Verbatim;
        self.forced = false;
        self.events.clear();
        self.ready.clear();
        self.memory = None;
    }

    /// Whether [`Effects::clear`] has nothing to reset. A changed `propagate` counts, or it would affect the next
    /// command.
    #[inline(always)]
    pub fn is_empty(&self) -> bool {
        self.dirty == 0
            && self.propagate == Propagate::Verbatim
            && !self.forced
            && self.events.is_empty()
            && self.ready.is_empty()
            && self.memory.is_none()
    }

    /// Defers the reply until the shards are unlocked. The handler must not have written one.
    pub fn reply_later(&mut self, answer: impl FnOnce(&mut Reply) + Send + 'static) {
        self.later = Some(Later(Box::new(answer)));
    }

    /// Whether the journal has readers. Check this before building costly arguments for [`Effects::rewrite`].
    pub fn is_logged(&self) -> bool {
        !self.asleep
    }

    /// Propagates this command instead of the received one. Each further call appends another command.
    pub fn rewrite(&mut self, db: DbIndex, args: &[&[u8]]) {
        self.propagate = Propagate::Rewritten;
        self.record(db, args, false);
    }

    /// Propagates a command to the replicas only, not to the AOF (`PUBLISH`).
    pub fn replicate(&mut self, db: DbIndex, args: &[&[u8]]) {
        self.propagate = Propagate::Rewritten;
        self.forced = true;
        self.record(db, args, true);
    }

    /// Propagates nothing for this command.
    pub fn nothing(&mut self) {
        self.propagate = Propagate::Nothing;
    }

    /// Finishes the command: updates `operation` according to `propagate`. Returns the index of the command's first
    /// record.
    #[inline(always)]
    pub fn settle(&mut self, db: DbIndex, row: &Row, args: &Args<'_>) -> usize {
        match self.propagate {
            _ if self.asleep => {}
            Propagate::Nothing => self.operation.truncate(self.first),
            Propagate::Rewritten => {}
            Propagate::Verbatim if self.dirty > 0 || self.forced => self.record_verbatim(db, row, args),
            Propagate::Verbatim => {}
        }
        if unlikely(self.memory.is_some()) {
            self.memory = None;
        }
        self.first
    }

    #[inline(never)]
    fn record_verbatim(&mut self, db: DbIndex, row: &Row, args: &Args<'_>) {
        let is_called = |name: &str| args.at(0).eq_ignore_ascii_case(name.as_bytes());
        if is_called(row.fullname) || row.parent().is_some_and(is_called) {
            return self.operation.request(db, args);
        }
        // Propagate the built-in name: a replica, or this server after a restart, may lack the `rename-command`.
        let name = row.parent().unwrap_or(row.fullname).as_bytes();
        let words: Vec<&[u8]> = std::iter::once(name).chain(args.from(1).iter()).collect();
        self.operation.command(db, Kind::Command, &words, self.memory.as_ref());
    }

    fn record(&mut self, db: DbIndex, args: &[&[u8]], stream_only: bool) {
        if !self.asleep {
            let kind = if stream_only { Kind::StreamOnly } else { Kind::Command };
            self.operation.command(db, kind, args, self.memory.as_ref());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wish_about_the_journal_is_a_trace() {
        let mut effects = Effects::default();
        assert!(effects.is_empty());
        effects.nothing();
        assert!(!effects.is_empty(), "it would befall the next command");
        effects.clear();
        assert!(effects.is_empty() && effects.propagate == Propagate::Verbatim);
    }
}
