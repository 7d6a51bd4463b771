//! What an operation did, as data.
//!
//! Journal, AOF, replicas, WATCH, keyspace notifications and blocked clients all read this one record, so they cannot
//! disagree. A handler says three things: *that* it changed something ([`Context::changed`](crate::context::Context::changed)),
//! *what to propagate* when that is not the command as it was typed, and nothing else; the rest follows.
//!
//! ```text
//!   before: DEL of keys that had expired      (the keyspace notes them, the engine puts them first)
//!   main:   the command verbatim | rewritten as one or more commands | nothing
//! ```
//!
//! An operation without a change propagates nothing, unless it is forced to (`FLUSHALL` of an empty server).
//!
//! What is propagated is written straight into the operation's log ([`journal::Operation`]), which the journal takes as it is.

use bytes::Bytes;
use journal::{Kind, Operation};
use keyspace::DbIndex;
use resp::args::Args;
use resp::reply::Reply;
use structures::hint::{unlikely, unlikely_some};

use crate::row::Row;

mod channels;

/// Classes of keyspace events, with the bits of `notify-keyspace-events`.
pub mod class {
    /// `K`: events go to `__keyspace@<db>__` channels.
    pub const KEYSPACE: u32 = 1 << 0;
    /// `E`: events go to `__keyevent@<db>__` channels.
    pub const KEYEVENT: u32 = 1 << 1;
    /// `g`: DEL, EXPIRE, RENAME and the like.
    pub const GENERIC: u32 = 1 << 2;
    /// `$`
    pub const STRING: u32 = 1 << 3;
    /// `l`
    pub const LIST: u32 = 1 << 4;
    /// `s`
    pub const SET: u32 = 1 << 5;
    /// `h`
    pub const HASH: u32 = 1 << 6;
    /// `z`
    pub const ZSET: u32 = 1 << 7;
    /// `x`
    pub const EXPIRED: u32 = 1 << 8;
    /// `e`
    pub const EVICTED: u32 = 1 << 9;
    /// `t`
    pub const STREAM: u32 = 1 << 10;
    /// `a`
    pub const ARRAY: u32 = 1 << 23;
    /// `m`
    pub const KEY_MISS: u32 = 1 << 11;
    /// `d`
    pub const MODULE: u32 = 1 << 12;
    /// `n`
    pub const NEW: u32 = 1 << 13;
    /// `o`: a value took the place of another.
    pub const OVERWRITTEN: u32 = 1 << 16;
    /// `c`: one of another type did.
    pub const TYPE_CHANGED: u32 = 1 << 17;
    /// `S`: fields are told on the key's channel.
    pub const SUBKEYSPACE: u32 = 1 << 18;
    /// `T`: on the event's.
    pub const SUBKEYEVENT: u32 = 1 << 19;
    /// `I`: on a channel for each field.
    pub const SUBKEYSPACE_ITEM: u32 = 1 << 20;
    /// `V`: on that of event and key.
    pub const SUBKEYSPACE_EVENT: u32 = 1 << 21;
    /// All channels that name fields.
    pub const SUBKEYS: u32 = SUBKEYSPACE | SUBKEYEVENT | SUBKEYSPACE_ITEM | SUBKEYSPACE_EVENT;
}

/// What takes the command's place in the journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Propagate {
    /// The command as it was typed, if anything changed.
    #[default]
    Verbatim,
    /// The commands given to [`Effects::rewrite`].
    Rewritten,
    /// Nothing, whatever changed.
    Nothing,
}

/// A keyspace event to be published.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// One of [`class`].
    pub class: u32,
    /// Its name, e.g. `lpush`.
    pub name: &'static str,
    /// The database of the key.
    pub db: DbIndex,
    /// The key.
    pub key: Box<[u8]>,
    /// The fields of a hash that it is about, if they are wanted.
    pub fields: Vec<Vec<u8>>,
}

impl Event {
    /// An event about a whole key.
    pub fn new(class: u32, name: &'static str, db: DbIndex, key: Box<[u8]>) -> Self {
        Event { class, name, db, key, fields: Vec::new() }
    }
}

/// A reply that is worked out when the operation has given its shards back: by a command that reads, and has taken along what it needs.
pub struct Later(Box<dyn FnOnce(&mut Reply) + Send>);

impl Later {
    /// Works the reply out.
    pub fn answer(self, reply: &mut Reply) {
        (self.0)(reply);
    }
}

impl std::fmt::Debug for Later {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Later")
    }
}

/// The record of one command's effects, behind those that its operation has logged before. Reused from command to command.
#[derive(Default, Debug)]
pub struct Effects {
    /// How many changes there were: what `rdb_changes_since_last_save` counts.
    pub dirty: u64,
    /// What to journal in the place of the command.
    pub propagate: Propagate,
    /// Whether to journal even though nothing changed.
    pub forced: bool,
    /// Keyspace events in the order in which they happened.
    pub events: Vec<Event>,
    /// Keys for which a blocked client waits and that have changed, in order.
    pub ready: Vec<(DbIndex, Box<[u8]>)>,
    /// Lines for the log, of commands that have failed too.
    pub log: Vec<String>,
    /// The reply, if it is not there yet.
    pub later: Option<Later>,
    /// What the operation logs: its commands write into it, one after the other.
    pub operation: Operation,
    /// Where the records of the command in progress begin.
    first: usize,
    /// Nobody reads the journal: nothing is written.
    asleep: bool,
    /// The memory of the command's arguments, if they are long.
    memory: Option<Bytes>,
}

impl Effects {
    /// A command begins, with these arguments; `awake` is whether anybody reads the journal.
    #[inline(always)]
    pub fn begin(&mut self, args: &Args<'_>, awake: bool) {
        self.first = self.operation.len();
        self.asleep = !awake;
        if let Some(memory) = unlikely_some(args.memory()) {
            self.memory = Some(memory.clone());
        }
    }

    /// Forgets everything but what the operation logs, keeping the memory.
    #[inline(always)]
    pub fn clear(&mut self) {
        self.dirty = 0;
        self.propagate = Propagate::Verbatim;
        self.forced = false;
        self.events.clear();
        self.ready.clear();
        self.memory = None;
    }

    /// Whether the command left no trace, not even a wish that would befall the next one.
    #[inline(always)]
    pub fn is_empty(&self) -> bool {
        self.dirty == 0
            && self.propagate == Propagate::Verbatim
            && !self.forced
            && self.events.is_empty()
            && self.ready.is_empty()
            && self.memory.is_none()
    }

    /// Leaves the reply for later; the handler has written none.
    pub fn reply_later(&mut self, answer: impl FnOnce(&mut Reply) + Send + 'static) {
        self.later = Some(Later(Box::new(answer)));
    }

    /// Whether anybody reads the journal. Who has to make words for [`Effects::rewrite`] asks first.
    pub fn is_logged(&self) -> bool {
        !self.asleep
    }

    /// Puts a command in the place of the typed one. Called again, it adds a further one behind.
    pub fn rewrite(&mut self, db: DbIndex, args: &[&[u8]]) {
        self.propagate = Propagate::Rewritten;
        self.record(db, args, false);
    }

    /// Adds a command that only replicas get, not the AOF (PUBLISH).
    pub fn replicate(&mut self, db: DbIndex, args: &[&[u8]]) {
        self.propagate = Propagate::Rewritten;
        self.forced = true;
        self.record(db, args, true);
    }

    /// Propagates nothing for this command.
    pub fn nothing(&mut self) {
        self.propagate = Propagate::Nothing;
    }

    /// The command has ended: the operation's log has what it propagates. Answers where that begins.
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
        // It was renamed here, which a replica, and the next start, may not know.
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
