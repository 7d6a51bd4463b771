//! An atomic operation: one command, one `EXEC`, one script, or serving one blocked client.
//!
//! An operation has a set of locked shards, a fixed time (`now`), and a buffer of commands to propagate. It runs its
//! commands and then commits: it appends the buffer to the journal, publishes keyspace notifications, and serves the
//! clients that are blocked on the keys it changed. Serving each of them is a separate operation under the same locks.
//! It is journalled right afterwards, never inside the `MULTI`/`EXEC` of the operation that unblocked the client.
//!
//! ```text
//!   locks held ─┬─ call ─┬─ call ─┬─ … ─┬─ commit: journal append ─┬─ events ─┬─ serve waiter ─┬─ … ─┬─ locks released
//! ```
//!
//! Each call runs one command. It buffers a `DEL` for each expired key that it finds, then what the command propagates.
//!
//! Pipelined commands that are locked together (a *group*) share one [`Operation`] and one append
//! ([`Operation::end_command`]). Journal readers and subscribers still see each as a separate operation.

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

/// The effects that an operation accumulates until it commits. An executor reuses one `Scratch` for all its operations.
/// It keeps its contents between the commands of an `EXEC`.
#[derive(Default, Debug)]
pub struct Scratch {
    effects: Effects,
    events: Vec<Event>,
    messages: messages::Queue,
    ready: Vec<(DbIndex, Box<[u8]>)>,
    dirty: u64,
    /// The keys that the operation has read and written. Its reply waits until the last writes to those keys are
    /// durable, even if it has only read them and another client wrote them.
    footprint: Footprint,
    /// Bytes that this operation has appended to the journal.
    logged: u64,
    /// The journal offset after the records that earlier commands of the pipelined group have appended.
    appended: Option<u64>,
    /// The last command's deferred reply, if any.
    later: Option<Later>,
    /// The undo log for the changes since `mark`. Only set if the operation can be rolled back, as a script can.
    undo: Option<Box<Undo>>,
    mark: undo::Mark,
    /// An undo log allocation, kept for the next operation.
    spare_undo: Option<Box<Undo>>,
    /// Pending invalidations for client-side caching (`CLIENT TRACKING`).
    changes: Option<Box<Changes>>,
}

impl Scratch {
    /// Resets the state for a new operation.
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

    /// Releases the excess capacity that large operations have left. Call it only between operations.
    #[inline]
    pub fn trim(&mut self) {
        self.events.trim();
        self.ready.trim();
        self.footprint.trim();
        self.effects.events.trim();
        self.effects.ready.trim();
        self.effects.operation.clear();
    }

    /// Takes the last command's deferred reply, which can be computed without locks.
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

    /// Propagates a command that has no data handler (`PUBLISH`, `SWAPDB`). The caller must check that the journal has
    /// readers.
    pub fn log(&mut self, db: DbIndex, args: &[&[u8]], stream_only: bool) {
        let kind = if stream_only { Kind::StreamOnly } else { Kind::Command };
        self.effects.operation.command(db, kind, args, None);
        self.cover_shards();
    }

    /// Declares that the operation may access any key of its shards, not only those that its commands name. Its reply
    /// then waits until all writes to those shards are durable.
    pub fn cover_shards(&mut self) {
        self.footprint.cover_shards();
    }

    /// How many records the operation has buffered for the journal.
    pub fn records(&self) -> usize {
        self.effects.operation.len()
    }

    /// Discards all but the first `records` buffered records, so that they are not propagated.
    pub fn withhold(&mut self, records: usize) {
        self.effects.operation.truncate(records);
    }

    /// Adds changes made outside a handler to the dirty counter.
    pub fn count_dirty(&mut self, by: u64) {
        self.dirty += by;
    }

    /// The keys whose blocked clients the commit will serve.
    pub fn ready(&self) -> impl Iterator<Item = (DbIndex, &[u8])> {
        self.ready.iter().map(|(db, key)| (*db, &**key))
    }

    /// Makes the commit serve the clients that are blocked on this key, although no command has changed it.
    pub fn mark_ready(&mut self, db: DbIndex, key: &[u8]) {
        self.ready.push((db, key.into()));
    }
}

/// The destination of propagated commands: the journal, or a recorder in tests.
pub trait Sink {
    /// Whether the log has readers. If not, nothing is encoded.
    fn is_awake(&self) -> bool;
    /// Appends one operation's records, and returns the offset after them.
    fn append(&self, operation: &journal::Operation) -> u64;
    /// The offset after the newest operation.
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

/// The callbacks through which an operation reaches the rest of the server when it commits.
pub trait Hooks {
    /// The current time, for the commands of blocked clients.
    fn now(&mut self) -> UnixMillis;
    /// Publishes keyspace notifications.
    fn publish(&mut self, events: &[Event], offset: u64);
    /// Delivers a Pub/Sub message that the operation has published.
    fn deliver(&mut self, _message: &Published, _offset: u64) {}
    /// The latest clock reading, in microseconds, that any command may have seen, as through `TIME`. A commit stores it
    /// in its shards, and a script with an earlier time restarts if it finds it there. Otherwise the script would run
    /// after that command, but see an earlier time.
    fn latest_micros(&self) -> i64 {
        0
    }
    /// Adds to the dirty counter (`rdb_changes_since_last_save`).
    fn dirty(&mut self, changes: u64);
    /// Checks whether a blocked client's command may run now, and returns its handler. With `None` it stays blocked.
    fn admit(&mut self, waiter: &WaitEntry) -> Option<Admitted>;
    /// Whether a blocked client has disconnected, although its thread has not noticed yet.
    fn has_hung_up(&self, _waiter: &WaitEntry) -> bool {
        false
    }
    /// The environment in which the commands of blocked clients run.
    fn env(&self) -> &Env;
    /// Makes a blocked client retry its command from the start, because this operation cannot serve it.
    fn put_off(&mut self, _waiter: &WaitEntry) {}
    /// Whether a missing key of a blocked client may have been migrated to another node.
    fn may_have_migrated(&self, _key: &[u8]) -> bool {
        false
    }
    /// Delivers the reply to a blocked client that was served.
    fn served(&mut self, waiter: &Arc<WaitEntry>, reply: Reply, offset: u64);
    /// Records the keys that a blocked client's command has read, for `CLIENT TRACKING`.
    fn has_read(&mut self, _waiter: &WaitEntry, _space: &mut Space<'_>) {}
    /// Sends invalidations for client-side caching. `by` is the blocked client whose command made the changes, or
    /// `None` if the operation itself did.
    fn changed(&mut self, _changes: Changes, _offset: u64, _by: Option<&WaitEntry>) {}
    /// Frees values in the background (lazy free).
    fn free(&mut self, garbage: Vec<Value>);
    /// Frees flushed databases in the background.
    fn free_dbs(&mut self, detached: Vec<Db>);
    /// Writes a line to the server log.
    fn log(&mut self, _line: &str) {}
    /// Adds an operation's hits, misses and expirations to the thread's counters.
    fn count(&mut self, stats: SpaceStats);
}

/// The command of a blocked client that may run again.
pub struct Admitted {
    /// The command's entry in the command table.
    pub row: &'static Row,
    /// The function that implements the command.
    pub handler: Handler,
}

/// One command invocation.
pub struct Call<'c> {
    /// The command's entry in the command table.
    pub row: &'static Row,
    /// The function that implements the command.
    pub handler: Handler,
    /// The arguments, starting with the command name.
    pub args: Args<'c>,
    /// The settings that the handler runs with.
    pub env: &'c Env,
}

/// The result of a commit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Committed {
    /// Replies that depend on this operation's reads or writes are held until the journal is durable up to this offset.
    pub hold: u64,
    /// The journal offset after the operation's own records. `None` if it appended nothing.
    pub end: Option<u64>,
    /// Bytes appended to the journal, including those for served blocked clients, but not a `SELECT` that the journal
    /// inserts.
    pub logged: u64,
}

/// A running atomic operation.
pub struct Operation<'u> {
    /// The operation's view of the keyspace: its locked shards.
    pub space: Space<'u>,
    sink: &'u dyn Sink,
    /// The cached result of `sink.is_awake()`, which changes only between operations.
    is_logged: bool,
    scratch: &'u mut Scratch,
    random: &'u mut Random,
}

impl<'u> Operation<'u> {
    /// Begins an operation on the shards of `space`.
    pub fn begin(space: Space<'u>, sink: &'u dyn Sink, scratch: &'u mut Scratch, random: &'u mut Random) -> Self {
        scratch.begin();
        Self::resume(space, sink, scratch, random)
    }

    /// Continues the operation whose state is in `scratch`.
    #[inline(always)]
    pub fn resume(mut space: Space<'u>, sink: &'u dyn Sink, scratch: &'u mut Scratch, random: &'u mut Random) -> Self {
        // Update `space` before moving it into the result. Otherwise the compiler makes an extra copy of this large
        // struct.
        if unlikely(space.clock.lfu) {
            space.coin = random.draw() as u32;
        }
        if scratch.undo.is_some() {
            std::mem::swap(&mut space.undo, &mut scratch.undo);
        }
        Operation { is_logged: sink.is_awake(), space, sink, scratch, random }
    }

    /// Suspends the operation. Its accumulated effects stay in its [`Scratch`].
    #[inline(always)]
    pub fn suspend(&mut self, hooks: &mut dyn Hooks) {
        if let Some(changes) = self.space.changes.take() {
            self.scratch.changes.get_or_insert_default().join(*changes);
        }
        self.tidy(hooks);
    }

    /// Runs one command. A command error is written to `reply`. `Err` means that the command blocks.
    #[inline(always)]
    pub fn call(&mut self, call: &Call<'_>, reply: &mut Reply) -> Result<(), Block> {
        self.call_with((call.row, call.handler), &call.args, &[], call.env, reply)
    }

    /// Like [`Operation::call`], with the command's keys already hashed. It takes the parts of a [`Call`] where they are.
    #[inline(always)]
    pub fn call_with(
        &mut self,
        (row, handler): (&'static Row, Handler),
        args: &Args<'_>,
        keys: &'u [Key<'u>],
        env: &Env,
        reply: &mut Reply,
    ) -> Result<(), Block> {
        let Scratch { effects, events, ready, dirty, later, footprint, .. } = &mut *self.scratch;
        let records = effects.operation.len();
        let mark = reply.mark();
        effects.begin(args, self.is_logged);
        self.space.wanted = env.wanted();
        self.space.begin_command(keys);
        let mut context =
            Context { row, args: *args, space: &mut self.space, reply, effects, env, random: self.random };
        let done: Done = match unlikely_some(env.interceptor.as_ref()) {
            None => handler(&mut context),
            Some(interceptor) => interceptor.call(handler, &mut context),
        };
        context.gather_notes();
        let first = effects.settle(self.space.db, row, args);
        if unlikely(!self.space.expired.is_empty()) {
            // Propagate the deletion of expired keys before the command's own records.
            let own = effects.operation.len();
            note_expired(&mut self.space, &mut effects.operation, events, ready, env, self.is_logged);
            effects.operation.bring_forward(own, first);
        }
        if env.offsets_by_key {
            footprint.trace_call(&self.space, row, args, effects.operation.len() != records);
        }
        let result = match done {
            Ok(()) => Ok(()),
            Err(Stop::Error(error)) => {
                debug_assert!(effects.dirty == 0, "{} answered an error after a change", row.fullname);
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
                    row.fullname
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

    /// Ends one command of a pipelined group without unlocking, so that the next can follow. `writes` is whether the
    /// command is a write. Its records form an atomic operation of their own. They are appended at the commit, or now
    /// if subscribers, client-side caches or search indexes must be notified.
    ///
    /// Returns false, and changes nothing, if there are blocked clients to serve or a deferred reply. The caller must
    /// then end the group and commit.
    #[inline(always)]
    pub fn end_command(&mut self, writes: bool, hooks: &mut dyn Hooks) -> bool {
        if !self.scratch.ready.is_empty() || self.scratch.later.is_some() {
            return false;
        }
        self.scratch.effects.operation.seal();
        let mut has_changes = false;
        if writes {
            self.space.for_shards_of_command(|shard| has_changes |= shard.has_unpublished_changes());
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

    /// The journal offset that must be durable before the replies so far are sent. `None` if that is known only at the
    /// commit, as when the operation has something to propagate.
    #[inline(always)]
    pub fn revealed(&self) -> Option<u64> {
        let has_logged = !self.scratch.effects.operation.is_empty() || self.scratch.appended.is_some();
        self.scratch.footprint.read().filter(|_| !has_logged)
    }

    /// Takes the last command's deferred reply.
    #[inline]
    pub fn take_later(&mut self) -> Option<Later> {
        self.scratch.take_later()
    }

    /// Propagates the records as independent commands, without `MULTI` and `EXEC` around them.
    pub fn unframed(&mut self) {
        self.scratch.effects.operation.unframed = true;
    }

    /// Deletes the key if it has expired, for active expiration. Returns whether the key is gone.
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

    /// Removes up to `left` expired fields or members of a key, for active expiration, and subtracts their number from `left`.
    /// They are propagated as `HDEL` or `SREM`. Removing the last one deletes the key, on replicas too. Returns true if more
    /// fields may have expired.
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
                let head = [gone.kind.remove_command(), key.bytes];
                let words: Vec<&[u8]> = head.into_iter().chain(gone.names.iter().map(Vec::as_slice)).collect();
                effects.operation.command(db, Kind::Command, &words, None);
            }
            let (class, name) = gone.kind.choose((class::EXPIRED, "hexpired"), (class::SET, "sexpired"));
            let names_them = env.tells_elements(gone.kind.choose(class::HASH, class::SET));
            if env.notify & class != 0 || names_them {
                let fields = if names_them { gone.names } else { Vec::new() };
                events.push(Event { fields, ..Event::new(class, name, db, key.bytes.into()) });
            }
            if gone.key_gone && env.notify & class::GENERIC != 0 {
                events.push(Event::new(class::GENERIC, "del", db, key.bytes.into()));
            }
        }
        *left == 0
    }

    /// Evicts a key for `maxmemory`. Returns false if it does not exist. The deletion is propagated, but does not count
    /// as dirty.
    pub fn evict(&mut self, key: &Key<'_>, env: &Env, lazy: bool) -> bool {
        self.drop_key(key, env, lazy, (class::EVICTED, "evicted"))
    }

    /// Deletes a key as `DEL` would, because this node no longer serves its slot.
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

    /// Blocks a client on each of its keys. This happens under the same locks as the read that found nothing, so no
    /// write is missed.
    pub fn wait(&mut self, entry: &Arc<WaitEntry>) {
        for key in entry.awaited() {
            if let Some(waiting) = self.waiting(&key) {
                waiting.wait(&key, entry);
            }
        }
    }

    /// Commits the operation: appends to the journal, sends notifications, and serves blocked clients.
    #[inline]
    pub fn commit(mut self, hooks: &mut dyn Hooks) -> Committed {
        self.commit_in_place(hooks)
    }

    /// Like [`Operation::commit`], but avoids moving the operation. Its resources are released when it is dropped.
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
            // Write only on a change, so that reads keep the cache line shared between cores.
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

    /// Sends the client-side caching invalidations that have accumulated since the last call.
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

    /// Passes on what `space` has accumulated: the undo log, values to free and statistics. Also writes pending log
    /// lines.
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

    /// Sends the keyspace notifications and Pub/Sub messages for the records appended up to `end`.
    #[inline(always)]
    fn notify(&mut self, hooks: &mut dyn Hooks, end: Option<u64>) {
        if unlikely(self.scratch.has_notifications()) {
            self.scratch.send_notifications(hooks, end.unwrap_or_else(|| self.sink.end()));
        }
    }
}

/// Records a `DEL` or `UNLINK` and an `expired` event for each key that a lookup has found expired. If a command made
/// the lookup, the caller moves them before the command's own records. The keys are also marked as ready, so that a
/// client blocked in `XREADGROUP` learns that its stream is gone.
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

/// How an operation treats expired keys, given the command's origin, the server's role and any pause.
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
