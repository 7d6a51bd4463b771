//! The way of a command: one for clients, EXEC, scripts, our primary's stream and files that are loaded.
//!
//! ```text
//!   client ─ client.rs: which, may it, its shards ─┐
//!   EXEC ─── transaction.rs: all their shards ─────┤
//!   script ─ script.rs: judged one by one ─────────┼─► perform: handler, log, events, counters ─► commit, if it is an operation
//!   import ─ ../import: obeyed ────────────────────┘
//! ```
//!
//! | to see | look in |
//! |---|---|
//! | what a thread needs to run commands | `executor.rs` |
//! | the commands and key hashes of a pipeline | `plan.rs` |
//! | requests that share their locks and their commit | `group.rs` |
//! | whether a command may run | `admission.rs` |
//! | what may run beyond `maxclients` | `reserve.rs` |
//! | whether a write is accepted | `write_check.rs` |
//! | which shards it needs, and how it comes by them | `locks.rs` |
//! | the keys of the blocked clients that it may serve | `reach.rs` |
//! | when it waits for a long script or for eviction | `conflicts.rs` |
//! | what others get while an operation runs for long | `busy.rs` |
//! | the commands that a control command carries, as one operation | `batch.rs` |
//! | a primary's commands, divided between threads | `parallel.rs` |
//! | a feature's command, and how it runs in steps | `feature_call.rs`, `task.rs` |
//! | SCAN and RANDOMKEY, which go from shard to shard | `scan.rs` |
//!
//! Whoever begins an operation says what it is for (`Purpose`). All that differs between the five follows from that one word, here:
//! which surroundings a command has, whether its log is kept, and whether it ends the operation.

use command::binding::Class;
use command::context::{Env, Handler};
use command::registry::RowId;
use command::row::{Flags, Row};
use command::traits::Traits;
use engine::id::ShardId;
use engine::lease::{Scope, Taken};
use engine::operation::{Call as OperationCall, Committed, Hooks, Operation, Sink, expiry_policy};
use keyspace::{DbIndex, Deletion, Lookup as Trace, OnExpired, Space};
use resp::args::Args;
use session::{Client, Flag, Obstacle};
use smallvec::SmallVec;

use self::admission::narrowed;
use self::busy::Meanwhile;
use self::call::Call;
use self::group::Finished;
use self::plan::Cursor;
use crate::control::Control;
use crate::handlers::{Bound, Role};
use crate::run::hooks::NodeHooks;
use crate::server::Server;

mod accounts;
pub mod admission;
mod allowance;
mod batch;
mod blocking;
pub mod busy;
pub mod call;
mod client;
pub(crate) mod conflicts;
mod dataset;
pub mod denials;
pub mod durability;
pub mod eviction;
mod executor;
pub mod feature_call;
mod fieldsets;
mod file_input;
mod group;
pub mod hooks;
pub mod limits;
mod links;
mod locks;
mod lookup;
pub mod parallel;
mod pending;
pub(crate) mod plan;
pub mod publication;
mod reach;
pub(crate) mod reserve;
mod scan;
pub mod script;
mod sequence;
pub mod slot_keys;
pub mod subscriptions;
pub mod task;
mod throttle;
pub mod tracking;
pub mod transaction;
mod unpack;
pub mod watch;
pub(crate) mod write_check;

pub(crate) use self::client::show_command;
pub use self::executor::{Executor, OwnTask};
pub use self::pending::Pending;

/// What an operation runs for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Purpose {
    /// One command of a client.
    #[default]
    Client,
    /// The queue of a transaction.
    Exec,
    /// A script, within the operation of the command that has called it.
    Script {
        /// That command is obeyed.
        obeys: bool,
    },
    /// What our primary has sent. It is obeyed, and stands in our journal already.
    Stream,
    /// One command of a file. It is obeyed, and never logged.
    Replay,
    /// Commands for slots that move to this server. They are obeyed, and logged.
    Migration,
}

impl Purpose {
    /// Whether each command is an operation of its own.
    fn is_one_command(self) -> bool {
        matches!(self, Purpose::Client | Purpose::Replay)
    }

    /// Whether commands are executed as they stand, whatever the rules of this server are.
    fn obeys(self) -> bool {
        matches!(self, Purpose::Stream | Purpose::Replay | Purpose::Migration | Purpose::Script { obeys: true })
    }

    /// Whether the effects of commands are appended to the journal of a primary.
    fn is_logged(self) -> bool {
        !self.obeys() || self == Purpose::Migration
    }
}

/// The result of one try to run a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It has its reply, or has blocked.
    Done,
    /// Something has changed: it starts again at once, with its checks.
    Retry,
    /// It was rolled back, and starts again as its [`Rerun`](session::Rerun) says.
    Restart,
    /// It is suspended, and starts again when the obstacle may be gone.
    Park(Obstacle),
}

impl Outcome {
    /// What becomes of a request unless it has got its locks.
    #[inline(always)]
    pub(crate) fn unless_taken(taken: Taken, client: &Client) -> Result<(), Outcome> {
        match taken {
            Taken::Yes => Ok(()),
            Taken::Again => Err(Outcome::Retry),
            Taken::Parked if client.request.attempt.is_waiting() => Err(Outcome::Park(Obstacle::Lock)),
            // Only keys that `MIGRATE` has frozen have no queue.
            Taken::Parked => Err(Outcome::Park(Obstacle::Migration)),
        }
    }
}

/// A command with all that is known of it. Who performs it has judged it, and holds its shards.
#[derive(Clone, Copy)]
pub struct Ready<'c> {
    pub id: RowId,
    pub row: &'static Row,
    pub args: Args<'c>,
    pub bound: Bound,
}

/// The command in progress.
struct Running<'c> {
    ready: Ready<'c>,
    /// When it began, in nanoseconds.
    start: u64,
    /// Where its reply begins.
    from: usize,
}

pub(crate) type Shards = SmallVec<[ShardId; 8]>;

impl<'s> Executor<'s> {
    /// Begins an operation of several commands; [`Executor::commit`] ends it.
    pub fn begin(&mut self, purpose: Purpose) {
        self.op.purpose = purpose;
        self.op.told_time = None;
        self.scratch.begin();
    }

    /// Whether the command in progress is one of several that run as one: there is no later for it.
    pub fn in_exec(&self) -> bool {
        matches!(self.op.purpose, Purpose::Exec | Purpose::Script { .. })
    }

    /// Whether the command in progress is followed by a commit that is not its own.
    pub(crate) fn commits_later(&self) -> bool {
        !self.op.purpose.is_one_command()
    }

    /// Whether the command in progress is executed as it stands: our primary has sent it, or a file holds it.
    pub fn obeys(&self) -> bool {
        self.op.purpose.obeys()
    }

    /// Runs a command. Its reply, or its error, is in the client's output, unless the client waits now.
    pub(crate) fn perform(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
        meanwhile: &mut dyn Meanwhile,
    ) {
        self.perform_for(self.op.purpose, client, control, ready, &mut Cursor::default(), meanwhile);
    }

    /// The same with its followers. Leaves the cursor at the last command that has run, and returns where its reply begins.
    /// It is inlined, so that a caller with a constant purpose or cursor gets only its own steps.
    #[inline(always)]
    fn perform_for<'c>(
        &mut self,
        purpose: Purpose,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'c>,
        cursor: &mut Cursor<'c>,
        meanwhile: &mut dyn Meanwhile,
    ) -> usize {
        debug_assert_eq!(purpose, self.op.purpose);
        let Ready { row, bound, .. } = *ready;
        if !control.monitors.is_empty() && purpose != Purpose::Replay && task::began(client).is_none() {
            self.feed_monitors(control, client, row, ready.args);
        }
        let start = if purpose == Purpose::Replay { 0 } else { self.start_clock() };
        let mut last = Running { ready: *ready, start, from: client.out.len() };
        let failed = match bound {
            Bound::Data(handler, _) => {
                self.run_data(purpose, client, control, &mut last, handler, cursor);
                self.answer_later(client);
                self.note_failure(client, last.from)
            }
            Bound::Control(id, _) => {
                let handler = self.controls[id.0].handler;
                if purpose.is_one_command() {
                    self.scratch.begin();
                } else {
                    self.scratch.cover_shards();
                }
                let mark = client.out.mark();
                last.start = task::began(client).unwrap_or(start);
                let result = handler.run(Call { executor: self, client, args: ready.args, row, meanwhile });
                if self.op.interruption.is_some() {
                    client.out.truncate(mark);
                    return last.from;
                }
                if let Err(e) = &result {
                    client.out.truncate(mark);
                    client.out.error(e);
                    self.report_error(e.code());
                }
                if purpose.is_one_command() {
                    self.commit_control(client, row);
                }
                result.is_err() || client.out.error_at(last.from).is_some()
            }
            // Nothing leads here: a command that this server does not have is not found.
            Bound::Absent => false,
        };
        if !failed && matches!(bound, Bound::Data(_, Class::Global)) {
            self.flush_catalog(control, row, client.db);
        }
        if purpose == Purpose::Replay {
            return last.from;
        }
        if let Some(tracks) = &client.tracks
            && row.has(Flags::READONLY)
        {
            self.remember(client, tracks, row, &ready.args);
        }
        // One that waits is counted when its wait ends.
        if !client.waits_for_keys() {
            self.account(client, &last.ready, last.start, last.from, failed);
        }
        if !failed && matches!(bound, Bound::Data(_, Class::Global)) {
            let alone = purpose == Purpose::Client && !control.is_replica();
            self.follow_flush(control, row, client.db, alone);
        }
        last.from
    }

    /// Runs a data command and its followers, and commits unless it is part of a larger operation.
    #[inline(always)]
    fn run_data<'c>(
        &mut self,
        purpose: Purpose,
        client: &mut Client,
        control: &Control,
        running: &mut Running<'c>,
        mut handler: Handler,
        cursor: &mut Cursor<'c>,
    ) {
        let (ready, Ready { row, args, .. }) = (&running.ready, running.ready);
        let obeys = purpose.obeys();
        let usual = match purpose {
            _ if obeys => &control.env_obeying,
            Purpose::Client => &control.env,
            _ => &control.env_no_block,
        };
        let is_usual = client.request.progress().is_none() && (obeys || !row.is(Traits::READS_BY_PATTERN));
        let own = if is_usual { None } else { own_env(control, client, ready, usual) };
        let env: &Env = own.as_deref().unwrap_or(usual);
        let mut writes = row.has(Flags::WRITE);
        let sink = self.sink(control);
        // A command that ends its operation needs all shards of it, for blocked clients.
        let is_part = !purpose.is_one_command() && ready.bound.class() == Class::Keys && !row.is(Traits::FOLLOWS_LINKS);
        let scope = match row.only_key(args) {
            _ if cursor.followers > 0 && purpose == Purpose::Client => Scope::Group,
            _ if cursor.followers > 0 => Scope::Operation,
            Some(key) if is_part => Scope::Key(key),
            _ => Scope::Operation,
        };
        if purpose.is_one_command() {
            self.scratch.begin();
        }
        let mut operation =
            Operation::resume(self.lease.space_for(client.db, scope), sink, &mut self.scratch, &mut self.random);
        prepare(&mut operation.space, control, env, client, writes);
        let mut hooks = NodeHooks { server: self.server, control, counters: self.counters, actor: self.op.actor };
        let mut finished = (cursor.followers > 0).then(|| Finished::new(control, running.from));
        if let Some(finished) = &mut finished
            && purpose == Purpose::Client
        {
            running.open_transaction(client, &hooks, cursor, finished);
        }
        let result = loop {
            let Ready { row, args, .. } = running.ready;
            let env =
                if finished.as_ref().is_some_and(Finished::is_in_transaction) { &*control.env_no_block } else { env };
            let call = OperationCall { row, handler, args, env };
            let result = operation.call_with(&call, cursor.current_keys(), &mut client.out);
            if writes && !obeys && control.is_replica() {
                note_local_write(self.server, &operation.space, row, args);
            }
            let (Some(finished), 1.., Ok(())) = (&mut finished, cursor.followers, &result) else { break result };
            let has_next = match purpose {
                Purpose::Client => {
                    running.hand_over(&mut operation, client, &mut hooks, &self.allowance, cursor, finished)
                }
                _ => running.hand_over_part(&mut operation, client, &hooks, cursor, finished),
            };
            let (true, Role::Data(row, next_handler)) = (has_next, cursor.requests[0].role) else { break result };
            handler = next_handler;
            if writes != row.has(Flags::WRITE) {
                writes = !writes;
                prepare(&mut operation.space, control, env, client, writes);
            }
        };
        if !purpose.is_one_command() {
            debug_assert!(result.is_ok(), "{} blocked inside a unit of several commands", row.fullname);
            if self.scripts.withheld.is_on {
                self.scripts.withheld.lookups += std::mem::take(&mut operation.space.stats);
            }
            operation.suspend(&mut hooks);
            drop(operation);
            return finished.iter().for_each(|finished| self.count_finished(client, finished));
        }
        if row.has(Flags::TOUCHES_ARBITRARY_KEYS) {
            operation.unframed();
        }
        let mut committed = match result {
            Ok(()) => operation.commit_in_place(&mut hooks),
            Err(block) => {
                let entry = blocking::entry(client, self.me, &running.ready, &block, &operation.space);
                blocking::begin_wait(client, entry, &mut operation, &mut hooks)
            }
        };
        drop(operation);
        if let Some(finished) = &finished {
            show_command(client, running.ready.id, &running.ready.args);
            self.settle_group(client, finished, std::mem::take(&mut committed.hold));
        }
        self.settle(client, committed);
    }

    /// Works out a reply that a command has left for later. Nobody waits for shards meanwhile that are not needed any more.
    #[inline(always)]
    fn answer_later(&mut self, client: &mut Client) {
        if let Some(later) = self.scratch.take_later() {
            if self.op.purpose.is_one_command() && self.lease.global().is_none() {
                self.lease.drop_shards();
            }
            later.answer(&mut client.out);
        }
    }

    /// Works on the keyspace as part of the operation in progress.
    pub fn within<R>(&mut self, control: &Control, db: DbIndex, work: impl FnOnce(&mut Operation<'_>) -> R) -> R {
        let sink = self.sink(control);
        self.scratch.cover_shards();
        let mut operation = Operation::resume(self.lease.space(db), sink, &mut self.scratch, &mut self.random);
        let result = work(&mut operation);
        operation.suspend(&mut NodeHooks {
            server: self.server,
            control,
            counters: self.counters,
            actor: self.op.actor,
        });
        result
    }

    /// Ends an operation: one append, the events, and those who waited for what it has made ready.
    pub fn commit(&mut self, db: DbIndex) -> Committed {
        // A command of it may have published another value.
        let control = self.control();
        let sink = self.sink(&control);
        let mut operation = Operation::resume(self.lease.space(db), sink, &mut self.scratch, &mut self.random);
        let hooks: &mut dyn Hooks =
            &mut NodeHooks { server: self.server, control: &control, counters: self.counters, actor: self.op.actor };
        let committed = operation.commit_in_place(hooks);
        self.op.purpose = Purpose::Client;
        committed
    }

    /// Ends the operation of a control command, which has touched no data unless it has said so. A script has read some, and what it
    /// tells must be durable.
    pub fn commit_control(&mut self, client: &mut Client, row: &Row) {
        if !self.scratch.is_empty() || row.is(Traits::RUNS_SCRIPT) {
            let mut committed = self.commit(client.db);
            if row.has(command::row::Flags::PUBSUB) && !self.seen.latest().authority.awaits_commits() {
                // The AOF does not store a message. Its writer only has to step over it.
                self.flush_up_to(std::mem::take(&mut committed.hold));
            }
            self.settle(client, committed);
        } else if self.seen.latest().authority.awaits_commits() && admission::reveals_data(row) {
            let reads_only_keys = row.has(command::row::Flags::READONLY) && self.lease.holds_all();
            let offset = if reads_only_keys { self.last_write() } else { self.server.journal.end().0 };
            self.hold(offset);
        }
    }

    /// Adds a command to the log of the operation in progress (PUBLISH, FUNCTION LOAD …).
    pub fn log(&mut self, db: DbIndex, args: &[&[u8]], stream_only: bool) {
        if self.server.journal.is_awake() && self.op.purpose.is_logged() && !self.seen.latest().is_replica() {
            self.scratch.log(db, args, stream_only);
        }
    }

    /// Where the log of the operation in progress goes: a replica's journal is its primary's, and what is obeyed stands in one.
    #[inline]
    pub(crate) fn sink(&self, control: &Control) -> &'s dyn Sink {
        match !self.op.purpose.is_logged() || control.is_replica() {
            true => &self.server.quiet,
            false => &*self.server.journal,
        }
    }

    /// Takes note of what a committed operation means for its client: what must be durable before its reply leaves, and
    /// what WAIT waits for.
    #[inline]
    pub fn settle(&mut self, client: &mut Client, committed: Committed) {
        self.hold(committed.hold);
        self.op.cost.logged += committed.logged;
        if let Some(end) = committed.end {
            client.write_offset = end;
        }
    }

    /// Whether what a command has answered from `start` on is an error; then it is counted.
    #[inline(always)]
    pub fn note_failure(&mut self, client: &Client, start: usize) -> bool {
        let text = client.out.error_at(start);
        if let Some(text) = text {
            self.report_error(stats::code_of(text));
        }
        text.is_some()
    }
}

/// A client has written to a writable replica: remembers that, and the keys that it has given an expiry.
#[cold]
fn note_local_write(server: &Server, space: &Space<'_>, row: &Row, args: Args<'_>) {
    server.replication.note_local_write();
    for at in row.keys_of(&args).into_iter().flatten() {
        let name = args.at(at.index as usize);
        if space.glance(&space.key(name)).is_some_and(|view| view.expire().is_some()) {
            server.replication.add_local_expiry(space.db, name);
        }
    }
}

/// The surroundings of a command for which the usual ones may not do.
#[cold]
fn own_env(control: &Control, client: &mut Client, ready: &Ready<'_>, usual: &Env) -> Option<Box<Env>> {
    let own = match client.request.take(|progress| &mut progress.unpacked) {
        Some(unpacked) => Some(Env { unpacked: Some(unpacked), ..usual.clone() }),
        None if usual.obey => None,
        None => narrowed(control, client, ready.id, ready.row, ready.args, usual),
    };
    own.map(Box::new)
}

/// Puts the policies of the control value into an operation's view of the keyspace.
#[inline(always)]
pub fn prepare(space: &mut Space<'_>, control: &Control, env: &Env, client: &Client, writes: bool) {
    let replica = control.is_replica();
    let imports = !replica && control.config.replication.import_mode;
    // Expired keys of which another server decides are hidden, until a command writes to them here. During the handover of
    // slots, the target would not learn of a deletion.
    let others = !writes && (replica || imports || env.interceptor.is_some() || control.holds_slots());
    space.on_expired = match imports && client.info.is(Flag::ImportSource) {
        true => OnExpired::Obey,
        false => expiry_policy(env, others, control.keeps_still()),
    };
    space.ends_keys = !replica && !imports;
    space.overwriting = if env.lazy_server_del { Deletion::Lazy } else { Deletion::Sync };
    if client.info.is(Flag::NoTouch) {
        space.lookup = Trace::Peek;
    }
}
