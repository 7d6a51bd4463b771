//! An operation of execution: what runs atomically.
//!
//! One command, one EXEC, one script or one served blocked client. An operation has its shards, one `now`, and one log;
//! it runs its commands, then commits: one append to the journal, the events to their subscribers, and the clients that
//! it has made ready. Each of those is an operation of its own, run under the same locks and journalled right behind,
//! never inside the frame of the operation that woke it.
//!
//! ```text
//!   locks held ─┬─ call ─┬─ call ─┬─ … ─┬─ commit: journal append ─┬─ events ─┬─ serve waiter ─┬─ … ─┬─ locks released
//!               │ expired DELs, then the command's own records     │          │  (its own append)
//! ```
//!
//! The commands of a pipelined group share one [`Operation`] and one append ([`Operation::end_command`]). For the
//! journal's readers and for subscribers each is an operation of its own.

mod blocked;
mod footprint;
mod messages;
mod part;
mod undo;

use std::sync::Arc;

use command::context::{Block, Context, Done, Env, Handler, Random, Stop};
use command::effects::{Effects, Event, Later, Propagate, class};
use command::row::Row;
use journal::{Journal, Kind};
use keyspace::{Changes, Db, DbIndex, Deletion, Key, OnExpired, Space, SpaceStats, Undo, UnixMillis, WaitEntry};
use resp::args::Args;
use resp::reply::Reply;
use structures::hint::{cold_path, unlikely, unlikely_some};
use structures::trim::Trim;
use value::Value;

use self::footprint::Footprint;
pub use self::messages::Published;
pub use self::part::{Failure, Part, RunningPart};

/// What an operation gathers until it commits. An executor lends it to its operations, one after the other; between the
/// commands of an EXEC it stays open.
#[derive(Default, Debug)]
pub struct Scratch {
    effects: Effects,
    events: Vec<Event>,
    messages: messages::Queue,
    ready: Vec<(DbIndex, Box<[u8]>)>,
    dirty: u64,
    footprint: Footprint,
    /// Bytes that this operation has appended.
    logged: u64,
    /// The end of what earlier commands of the group have appended.
    appended: Option<u64>,
    /// The reply of the last command, if it is not there yet.
    later: Option<Later>,
    /// What is needed to take back what the operation has done since `mark`, if that may be asked for.
    undo: Option<Box<Undo>>,
    mark: undo::Mark,
    /// Serves the next operation.
    spare_undo: Option<Box<Undo>>,
    /// What clients who keep copies have to hear.
    changes: Option<Box<Changes>>,
}

impl Scratch {
    /// Begins an operation.
    #[inline(always)]
    pub fn begin(&mut self) {
        self.effects.operation.clear();
        self.dirty = 0;
        (self.logged, self.appended) = (0, None);
        self.footprint.begin();
        if self.has_notifications() || !self.ready.is_empty() || self.later.is_some() {
            self.forget();
        }
    }

    #[cold]
    fn forget(&mut self) {
        self.events.clear();
        self.messages.truncate(0);
        self.ready.clear();
        self.later = None;
    }

    /// Releases the memory that large operations have needed. No operation is in progress.
    #[inline]
    pub fn trim(&mut self) {
        self.events.trim();
        self.ready.trim();
        self.footprint.trim();
        self.effects.events.trim();
        self.effects.ready.trim();
        self.effects.operation.clear();
    }

    /// What is left of the last command's reply. It needs no shard.
    #[inline]
    pub fn take_later(&mut self) -> Option<Later> {
        self.later.take()
    }

    /// Whether the operation has nothing to commit so far.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.effects.operation.is_empty()
            && !self.has_notifications()
            && self.ready.is_empty()
            && self.dirty == 0
            && self.changes.is_none()
    }

    /// Adds a command that no handler has run (PUBLISH, SWAPDB). The caller has asked whether the log is read.
    pub fn log(&mut self, db: DbIndex, args: &[&[u8]], stream_only: bool) {
        let kind = if stream_only { Kind::StreamOnly } else { Kind::Command };
        self.effects.operation.command(db, kind, args, None);
        self.cover_shards();
    }

    /// The operation may read or write any key of its shards, not only those that its commands name.
    pub fn cover_shards(&mut self) {
        self.footprint.cover_shards();
    }

    /// How many records the operation has so far.
    pub fn records(&self) -> usize {
        self.effects.operation.len()
    }

    /// Nobody gets what was logged after so many records.
    pub fn withhold(&mut self, records: usize) {
        self.effects.operation.truncate(records);
    }

    /// Counts changes that no handler has counted.
    pub fn count_dirty(&mut self, by: u64) {
        self.dirty += by;
    }

    /// The keys whose blocked clients the commit will serve.
    pub fn ready(&self) -> impl Iterator<Item = (DbIndex, &[u8])> {
        self.ready.iter().map(|(db, key)| (*db, &**key))
    }

    /// The commit serves the clients that are blocked on this key, though no command has changed it.
    pub fn mark_ready(&mut self, db: DbIndex, key: &[u8]) {
        self.ready.push((db, key.into()));
    }
}

/// Where an operation's log goes. The journal implements it; so does a test that wants to look.
pub trait Sink {
    /// Whether anybody reads the log; if not, nothing is encoded.
    fn is_awake(&self) -> bool;
    /// Appends what one operation logs and returns the offset of its end.
    fn append(&self, operation: &journal::Operation) -> u64;
    /// The offset of the end of the newest operation.
    fn end(&self) -> u64;
}

impl Sink for Journal {
    fn is_awake(&self) -> bool {
        Journal::is_awake(self)
    }

    fn append(&self, operation: &journal::Operation) -> u64 {
        Journal::append(self, operation).1.0
    }

    fn end(&self) -> u64 {
        Journal::end(self).0
    }
}

/// What an operation needs from its surroundings when it commits.
pub trait Hooks {
    /// The time of this moment, for those who are served.
    fn now(&mut self) -> UnixMillis;
    /// Publishes keyspace events.
    fn publish(&mut self, events: &[Event], offset: u64);
    /// Delivers a message that the operation has published.
    fn deliver(&mut self, _message: &Published, _offset: u64) {}
    /// The latest time, in microseconds, that any client has been given.
    fn latest_micros(&self) -> i64 {
        0
    }
    /// Counts changes (`rdb_changes_since_last_save`).
    fn dirty(&mut self, changes: u64);
    /// Whether the command of a blocked client may run now, and how. `None`: it goes on waiting.
    fn admit(&mut self, waiter: &WaitEntry) -> Option<Admitted>;
    /// Whether a blocked client has closed its connection, although its thread has not noticed yet.
    fn has_hung_up(&self, _waiter: &WaitEntry) -> bool {
        false
    }
    /// The environment in which the commands of blocked clients run.
    fn env(&self) -> &Env;
    /// A blocked client could be served, but not now: its command is to be run again from the start.
    fn put_off(&mut self, _waiter: &WaitEntry) {}
    /// Whether a missing key of a blocked client may have been migrated to another node.
    fn may_have_migrated(&self, _key: &[u8]) -> bool {
        false
    }
    /// A blocked client has its reply.
    fn served(&mut self, waiter: &Arc<WaitEntry>, reply: Reply, offset: u64);
    /// A blocked client has read keys.
    fn has_read(&mut self, _waiter: &WaitEntry, _space: &mut Space<'_>) {}
    /// Tells clients who keep copies what has changed. `by`: the blocked client that was served; without one it was the
    /// operation itself.
    fn changed(&mut self, _changes: Changes, _offset: u64, _by: Option<&WaitEntry>) {}
    /// Frees values in the background.
    fn free(&mut self, garbage: Vec<Value>);
    /// Frees emptied databases in the background.
    fn free_dbs(&mut self, detached: Vec<Db>);
    /// Writes a line to the log.
    fn log(&mut self, _line: &str) {}
    /// Adds an operation's lookups to the thread's counters.
    fn count(&mut self, stats: SpaceStats);
}

/// The command of a blocked client, ready to be run again.
pub struct Admitted {
    /// Its row.
    pub row: &'static Row,
    /// Its handler.
    pub handler: Handler,
}

/// How one command is to be run.
pub struct Call<'c> {
    /// Its row.
    pub row: &'static Row,
    /// Its handler.
    pub handler: Handler,
    /// Its arguments.
    pub args: Args<'c>,
    /// Its surroundings.
    pub env: &'c Env,
}

/// What a committed operation leaves behind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Committed {
    /// Replies to what this operation has read or written may leave when the journal has reached this offset.
    pub hold: u64,
    /// The end of the operation's own records; `None` when it appended nothing.
    pub end: Option<u64>,
    /// Bytes of the log, of those who were served too; a SELECT that the journal puts before them is not counted.
    pub logged: u64,
}

/// An operation at work.
pub struct Operation<'u> {
    /// The keyspace as it sees it.
    pub space: Space<'u>,
    sink: &'u dyn Sink,
    /// What `sink` said of itself; that changes only between operations.
    is_logged: bool,
    scratch: &'u mut Scratch,
    random: &'u mut Random,
}

impl<'u> Operation<'u> {
    /// Begins an operation over the shards of `space`.
    pub fn begin(space: Space<'u>, sink: &'u dyn Sink, scratch: &'u mut Scratch, random: &'u mut Random) -> Self {
        scratch.begin();
        Self::resume(space, sink, scratch, random)
    }

    /// Goes on with the operation that `scratch` holds.
    #[inline(always)]
    pub fn resume(mut space: Space<'u>, sink: &'u dyn Sink, scratch: &'u mut Scratch, random: &'u mut Random) -> Self {
        // The result is built last, because changing it afterwards would copy it.
        if unlikely(space.clock.lfu) {
            space.coin = random.draw() as u32;
        }
        if scratch.undo.is_some() {
            std::mem::swap(&mut space.undo, &mut scratch.undo);
        }
        Operation { is_logged: sink.is_awake(), space, sink, scratch, random }
    }

    /// Interrupts the operation: what it has gathered stays in its scratch.
    #[inline(always)]
    pub fn suspend(&mut self, hooks: &mut dyn Hooks) {
        if let Some(changes) = self.space.changes.take() {
            self.scratch.changes.get_or_insert_default().join(*changes);
        }
        self.tidy(hooks);
    }

    /// Runs one command. A command that fails leaves its error in the reply; one that has to wait says so.
    #[inline(always)]
    pub fn call(&mut self, call: &Call<'_>, reply: &mut Reply) -> Result<(), Block> {
        self.call_with(call, &[], reply)
    }

    /// The same with the keys that the command names, hashed already.
    #[inline(always)]
    pub fn call_with(&mut self, call: &Call<'_>, keys: &'u [Key<'u>], reply: &mut Reply) -> Result<(), Block> {
        let Scratch { effects, events, ready, dirty, later, footprint, .. } = &mut *self.scratch;
        let records = effects.operation.len();
        let mark = reply.mark();
        effects.begin(&call.args, self.is_logged);
        self.space.wanted = call.env.wanted();
        self.space.begin_command(keys);
        let mut context = Context {
            row: call.row,
            args: call.args,
            space: &mut self.space,
            reply,
            effects,
            env: call.env,
            random: self.random,
        };
        let done: Done = match unlikely_some(call.env.interceptor.as_ref()) {
            None => (call.handler)(&mut context),
            Some(interceptor) => interceptor.call(call.handler, &mut context),
        };
        context.gather_notes();
        let first = effects.settle(self.space.db, call.row, &call.args);
        if unlikely(!self.space.expired.is_empty()) {
            // Keys whose time had come: their end comes before what the command has done.
            let own = effects.operation.len();
            note_expired(&mut self.space, &mut effects.operation, events, ready, call.env, self.is_logged);
            effects.operation.bring_forward(own, first);
        }
        if call.env.offsets_by_key {
            footprint.trace_call(&self.space, call, effects.operation.len() != records);
        }
        let result = match done {
            Ok(()) => Ok(()),
            Err(Stop::Error(error)) => {
                debug_assert!(effects.dirty == 0, "{} answered an error after a change", call.row.fullname);
                cold_path();
                reply.truncate(mark);
                reply.error(&error);
                Ok(())
            }
            Err(Stop::Block(block)) => {
                cold_path();
                debug_assert!(
                    effects.dirty == 0 || effects.propagate != Propagate::Verbatim,
                    "{} blocked after a change that nobody is told of",
                    call.row.fullname
                );
                reply.truncate(mark);
                Err(block)
            }
        };
        if unlikely(later.is_some() || effects.later.is_some()) {
            *later = effects.later.take();
        }
        if !effects.is_empty() {
            *dirty += effects.dirty;
            if unlikely(!effects.events.is_empty() || !effects.ready.is_empty()) {
                events.append(&mut effects.events);
                ready.append(&mut effects.ready);
            }
            effects.clear();
        }
        result
    }

    /// Ends the last command as an atomic operation, so that another one can follow under the same locks. Its records
    /// wait for the commit, unless subscribers, client-side caches or indexes must learn of it first. Returns false,
    /// and changes nothing, if it has blocked clients to serve or a reply to finish.
    #[inline(always)]
    pub fn end_command(&mut self, writes: bool, hooks: &mut dyn Hooks) -> bool {
        if !self.scratch.ready.is_empty() || self.scratch.later.is_some() {
            return false;
        }
        self.scratch.effects.operation.seal();
        let mut has_changes = false;
        for key in if writes { self.space.known_keys() } else { &[] } {
            if let Some(shard) = self.space.shard_mut(self.space.map().of(key.hash)) {
                shard.publish_counts();
                has_changes |= shard.has_unpublished_changes();
            }
        }
        if has_changes || self.space.changes.is_some() || self.scratch.has_notifications() {
            self.publish_command(has_changes, hooks);
        }
        true
    }

    #[inline(never)]
    fn publish_command(&mut self, has_changes: bool, hooks: &mut dyn Hooks) {
        let end = self.append(hooks);
        self.tell_changes(hooks, end, None);
        self.notify(hooks, end);
        if has_changes {
            self.space.publish_changes();
        }
        self.scratch.appended = end.or(self.scratch.appended);
    }

    /// The journal offset that the replies so far reveal; `None` if that is only known at the commit.
    #[inline(always)]
    pub fn revealed(&self) -> Option<u64> {
        let has_logged = !self.scratch.effects.operation.is_empty() || self.scratch.appended.is_some();
        self.scratch.footprint.read().filter(|_| !has_logged)
    }

    /// What is left of the last command's reply.
    #[inline]
    pub fn take_later(&mut self) -> Option<Later> {
        self.scratch.take_later()
    }

    /// The log is a run of independent commands, not a transaction.
    pub fn unframed(&mut self) {
        self.scratch.effects.operation.unframed = true;
    }

    /// Deletes the key if its time has come (the active expiry cycle).
    pub fn expire(&mut self, key: &Key<'_>, env: &Env) -> bool {
        let gone = !self.space.exists(key);
        if !self.space.expired.is_empty() {
            self.scratch.footprint.trace_removal(&self.space, key, env);
            let awake = self.is_logged;
            let Scratch { effects, events, ready, dirty, .. } = &mut *self.scratch;
            *dirty += 1;
            note_expired(&mut self.space, &mut effects.operation, events, ready, env, awake);
        }
        gone
    }

    /// Removes fields of a hash whose time has come, at most `left`, which gets less by them, and the key with the last
    /// one (the active expiry cycle). Replicas are told which fields; for them, too, the key goes with the last. True
    /// if more may be due.
    pub fn expire_fields(&mut self, key: &Key<'_>, env: &Env, left: &mut usize) -> bool {
        if self.expire(key, env) {
            return false;
        }
        let gone = self.space.expire_fields(key, *left);
        *left -= gone.names.len();
        if !gone.names.is_empty() {
            self.scratch.footprint.trace_removal(&self.space, key, env);
            let db = self.space.db;
            let Scratch { effects, events, dirty, .. } = &mut *self.scratch;
            *dirty += gone.names.len() as u64;
            if self.is_logged {
                let head = [&b"HDEL"[..], key.bytes];
                let words: Vec<&[u8]> = head.into_iter().chain(gone.names.iter().map(Vec::as_slice)).collect();
                effects.operation.command(db, Kind::Command, &words, None);
            }
            if env.notify & class::EXPIRED != 0 || env.tells_fields() {
                let fields = if env.tells_fields() { gone.names } else { Vec::new() };
                events.push(Event { fields, ..Event::new(class::EXPIRED, "hexpired", db, key.bytes.into()) });
            }
            if gone.key_gone && env.notify & class::GENERIC != 0 {
                events.push(Event::new(class::GENERIC, "del", db, key.bytes.into()));
            }
        }
        *left == 0
    }

    /// Removes a key because memory is short; false when there is none. Its deletion is propagated, but no change of
    /// the data set is counted.
    pub fn evict(&mut self, key: &Key<'_>, env: &Env, lazy: bool) -> bool {
        self.drop_key(key, env, lazy, (class::EVICTED, "evicted"))
    }

    /// Deletes a key as DEL would, because its slot is no longer served.
    pub fn delete(&mut self, key: &Key<'_>, env: &Env) {
        if self.drop_key(key, env, env.lazy_server_del, (class::GENERIC, "del")) {
            self.scratch.dirty += 1;
        }
    }

    fn drop_key(&mut self, key: &Key<'_>, env: &Env, lazy: bool, event: (u32, &'static str)) -> bool {
        let deletion = if lazy { Deletion::Lazy } else { Deletion::Sync };
        let removed = self.space.remove(key, deletion);
        self.scratch.footprint.trace_removal(&self.space, key, env);
        let awake = self.is_logged;
        let Scratch { effects, events, ready, .. } = &mut *self.scratch;
        note_expired(&mut self.space, &mut effects.operation, events, ready, env, awake);
        if removed {
            self.space.touch(key);
            let db = self.space.db;
            if self.space.awaited(key) {
                ready.push((db, key.bytes.into()));
            }
            if awake {
                let verb: &[u8] = if lazy { b"UNLINK" } else { b"DEL" };
                effects.operation.command(db, Kind::Command, &[verb, key.bytes], None);
            }
            let (class, name) = event;
            if env.notify & class != 0 {
                events.push(Event::new(class, name, db, key.bytes.into()));
            }
        }
        removed
    }

    /// Registers a client that has to wait with each of its keys, under the locks under which it found nothing.
    pub fn wait(&mut self, entry: &Arc<WaitEntry>) {
        for key in entry.awaited() {
            if let Some(waiting) = self.waiting(&key) {
                waiting.wait(&key, entry);
            }
        }
    }

    /// Ends the operation: one append, its events, and those who waited for what it has made ready.
    #[inline]
    pub fn commit(mut self, hooks: &mut dyn Hooks) -> Committed {
        self.commit_in_place(hooks)
    }

    /// The same for an operation that is not to be moved; what it holds goes with it.
    #[inline(always)]
    pub fn commit_in_place(&mut self, hooks: &mut dyn Hooks) -> Committed {
        if unlikely(self.space.undo.is_some()) {
            self.keep();
        }
        // As in Redis, a client's cached copy is invalidated before the client gets the events and messages about the
        // change.
        let mut end = self.append(hooks);
        self.tell_changes(hooks, end, None);
        self.notify(hooks, end);
        if unlikely(!self.scratch.ready.is_empty()) {
            self.serve(hooks, &mut end);
        }
        self.tidy(hooks);
        let (mut last, time) = (0, hooks.latest_micros().max(self.space.now.0.saturating_mul(1000)));
        let mut has_changes = false;
        for (_, shard) in self.space.shards_mut() {
            last = last.max(shard.last_offset);
            // Reads leave the cache line shared between cores.
            if shard.last_time != time {
                shard.last_time = time;
            }
            has_changes |= shard.has_unpublished_changes();
        }
        if has_changes {
            self.space.publish_changes();
        }
        let end = end.or(self.scratch.appended.take());
        let hold = self.scratch.footprint.offset(last).max(end.unwrap_or(0));
        Committed { hold, end, logged: self.scratch.logged }
    }

    /// Tells what has changed since the last time.
    #[inline(always)]
    fn tell_changes(&mut self, hooks: &mut dyn Hooks, end: Option<u64>, by: Option<&WaitEntry>) {
        if self.space.changes.is_some() || self.scratch.changes.is_some() {
            self.hand_changes_over(hooks, end, by);
        }
    }

    #[cold]
    fn hand_changes_over(&mut self, hooks: &mut dyn Hooks, end: Option<u64>, by: Option<&WaitEntry>) {
        let mut changes = self.scratch.changes.take().unwrap_or_default();
        if let Some(latest) = self.space.changes.take() {
            changes.join(*latest);
        }
        hooks.changed(*changes, end.unwrap_or_else(|| self.sink.end()), by);
    }

    /// Gives away what the operation's view of the keyspace has gathered.
    #[inline(always)]
    fn tidy(&mut self, hooks: &mut dyn Hooks) {
        if self.space.undo.is_some() {
            std::mem::swap(&mut self.scratch.undo, &mut self.space.undo);
        }
        if !self.space.garbage.is_empty() || !self.space.detached.is_empty() || !self.scratch.effects.log.is_empty() {
            self.hand_leftovers_over(hooks);
        }
        hooks.count(std::mem::take(&mut self.space.stats));
    }

    #[cold]
    fn hand_leftovers_over(&mut self, hooks: &mut dyn Hooks) {
        if !self.space.garbage.is_empty() {
            hooks.free(std::mem::take(&mut self.space.garbage));
        }
        if !self.space.detached.is_empty() {
            hooks.free_dbs(std::mem::take(&mut self.space.detached));
        }
        self.scratch.effects.log.drain(..).for_each(|line| hooks.log(&line));
    }

    #[inline(always)]
    fn append(&mut self, hooks: &mut dyn Hooks) -> Option<u64> {
        if self.scratch.dirty > 0 {
            hooks.dirty(std::mem::take(&mut self.scratch.dirty));
        }
        if self.scratch.effects.operation.is_empty() { None } else { Some(self.append_records()) }
    }

    #[inline(never)]
    fn append_records(&mut self) -> u64 {
        let operation = &mut self.scratch.effects.operation;
        let end = self.sink.append(operation);
        self.scratch.logged += operation.byte_len();
        operation.clear();
        self.scratch.footprint.record(&mut self.space, end);
        end
    }

    /// Sends the events and messages of what has been appended up to `end`.
    #[inline(always)]
    fn notify(&mut self, hooks: &mut dyn Hooks, end: Option<u64>) {
        if unlikely(self.scratch.has_notifications()) {
            self.scratch.send_notifications(hooks, end.unwrap_or_else(|| self.sink.end()));
        }
    }
}

/// Puts the deletion of keys that had expired in front of what the command itself records. Who waits in a group of such
/// a stream is told that it is gone.
#[cold]
fn note_expired(
    space: &mut Space<'_>,
    operation: &mut journal::Operation,
    events: &mut Vec<Event>,
    ready: &mut Vec<(DbIndex, Box<[u8]>)>,
    env: &Env,
    awake: bool,
) {
    let verb: &[u8] = if env.lazy_expire { b"UNLINK" } else { b"DEL" };
    let mut expired = std::mem::take(&mut space.expired);
    for (db, key) in expired.drain(..) {
        if awake {
            operation.command(db, Kind::Command, &[verb, &key], None);
        }
        let former = space.select(db);
        if space.awaited(&space.key(&key)) {
            ready.push((db, key.clone()));
        }
        space.select(former);
        if env.notify & class::EXPIRED != 0 {
            events.push(Event::new(class::EXPIRED, "expired", db, key));
        }
    }
    space.expired = expired;
}

/// The policy for expired keys of an operation with these surroundings.
#[inline]
pub fn expiry_policy(env: &Env, replica: bool, paused: bool) -> OnExpired {
    if env.obey {
        OnExpired::Obey
    } else if replica || paused {
        OnExpired::Hide
    } else {
        OnExpired::Delete
    }
}
