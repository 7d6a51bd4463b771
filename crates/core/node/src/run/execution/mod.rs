//! Execution: runs a command that is admitted and has its locks. Clients, transactions, scripts and imports all come
//! here.
//!
//! ```text
//!   MONITOR ─► handler ─┬─► commit, unless it is part of a larger operation ─► tracking, statistics
//!                 ▲     │
//!                 └─────┘ its followers (`group.rs` and `sequence.rs` find them, `handover.rs` moves to the next)
//! ```
//!
//! The operation's [`Purpose`] decides all that differs: a command's environment, whether its log is kept, and whether
//! it commits.

mod batch;
pub mod busy;
pub mod call;
pub mod feature_call;
mod group;
mod handover;
mod sequence;
pub mod task;

use command::binding::Class;
use command::context::{Env, Handler};
use command::row::{Flags, Row};
use command::traits::Traits;
use engine::lease::Scope;
use engine::operation::{Operation, expiry_policy};
use keyspace::{Deletion, Key, Lookup as Trace, OnExpired, Space};
use resp::args::Args;
use session::{Client, Flag};
use structures::hint::{cold_path, unlikely, unlikely_some};

use self::busy::OtherClients;
use self::call::Call;
use self::handover::Finished;
use crate::control::Control;
use crate::handlers::{Bound, Role};
use crate::run::admission::narrowed;
use crate::run::effects::accounts::show_command;
use crate::run::effects::hooks::NodeHooks;
use crate::run::locking::plan::{Cursor, Planned};
use crate::run::waiting::blocking;
use crate::run::{Executor, Purpose, Ready};
use crate::server::Server;

/// The command in progress.
struct Running<'c> {
    ready: Ready<'c>,
    /// When it began, in nanoseconds.
    start: u64,
    /// Where its reply begins.
    from: usize,
}

impl Executor<'_> {
    /// Runs a command. Its reply, or its error, is in the client's output, unless the client waits now.
    pub(crate) fn perform(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
        meanwhile: &mut dyn OtherClients,
    ) {
        self.perform_for(self.op.purpose, client, control, ready, &mut Cursor::default(), meanwhile);
    }

    /// The same for a call of a script, with the keys that it names.
    #[inline(always)]
    pub(super) fn perform_call(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
        keys: &[Key<'_>],
        meanwhile: &mut dyn OtherClients,
    ) {
        let request = [Planned { args: ready.args, id: Some(ready.id), role: Role::Alone, keys: (0, keys.len()) }];
        let purpose = Purpose::Script { obeys: self.obeys() };
        self.perform_for(purpose, client, control, ready, &mut Cursor::new(&request, keys), meanwhile);
    }

    /// The same with its followers. Leaves the cursor at the last command that has run, and returns where its reply
    /// begins. It is inlined, so that a caller with a constant purpose or cursor gets only its own steps.
    #[inline(always)]
    pub(super) fn perform_for<'c>(
        &mut self,
        purpose: Purpose,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'c>,
        cursor: &mut Cursor<'c>,
        meanwhile: &mut dyn OtherClients,
    ) -> usize {
        debug_assert_eq!(purpose, self.op.purpose);
        let Ready { row, bound, .. } = *ready;
        if unlikely(!control.monitors.is_empty()) && purpose != Purpose::Replay && task::began(client).is_none() {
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
            // Unreachable: the lookup does not find a command without a handler.
            Bound::Absent => false,
        };
        if !failed && unlikely(matches!(bound, Bound::Data(_, Class::Global))) {
            self.flush_catalog(control, row, client.db);
        }
        if purpose == Purpose::Replay {
            return last.from;
        }
        if let Some(tracks) = unlikely_some(client.tracks.as_ref())
            && row.has(Flags::READONLY)
        {
            self.remember(client, tracks, row, &ready.args);
        }
        // One that waits is counted when its wait ends.
        if !client.waits_for_keys() {
            self.account(client, &last.ready, last.start, last.from, failed);
        }
        if !failed && unlikely(matches!(bound, Bound::Data(_, Class::Global))) {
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
        let scope = match cursor.current_keys() {
            _ if cursor.followers > 0 && purpose == Purpose::Client => Scope::Group,
            _ if cursor.followers > 0 || !is_part => Scope::Operation,
            [key] => Scope::Shard(self.server.engine.map.of(key.hash)),
            _ => row.only_key(args).map_or(Scope::Operation, Scope::Key),
        };
        if purpose.is_one_command() {
            self.scratch.begin();
        }
        let mut finished = (cursor.followers > 0).then(|| Finished::new(control, running.from));
        // The operation ends with this block, because `drop` would copy all of it first.
        let committed = 'operation: {
            let mut operation =
                Operation::resume(self.lease.space_for(client.db, scope), sink, &mut self.scratch, &mut self.random);
            prepare(&mut operation.space, control, env, client, writes);
            let mut hooks = NodeHooks { server: self.server, control, counters: self.counters, actor: self.op.actor };
            if let Some(finished) = &mut finished
                && matches!(cursor.requests[0].role, Role::Multi(_))
            {
                running.open_transaction(client, &hooks, cursor, finished);
            }
            let result = loop {
                let Ready { row, ref args, .. } = running.ready;
                let env = if finished.as_ref().is_some_and(Finished::is_in_transaction) {
                    &*control.env_no_block
                } else {
                    env
                };
                let result = operation.call_with((row, handler), args, cursor.current_keys(), env, &mut client.out);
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
                break 'operation None;
            }
            if unlikely(row.has(Flags::TOUCHES_ARBITRARY_KEYS)) {
                operation.unframed();
            }
            Some(match result {
                Ok(()) => operation.commit_in_place(&mut hooks),
                Err(block) => {
                    cold_path();
                    let entry = blocking::entry(client, self.me, &running.ready, &block, &operation.space);
                    blocking::begin_wait(client, entry, &mut operation, &mut hooks)
                }
            })
        };
        let Some(mut committed) = committed else {
            return finished.iter().for_each(|finished| self.count_finished(client, finished));
        };
        if let Some(finished) = &finished {
            show_command(client, running.ready.id, &running.ready.args);
            self.settle_group(client, finished, std::mem::take(&mut committed.hold));
        }
        self.settle(client, committed);
    }

    /// Completes a reply that a command has left for later, after unlocking the shards that are no longer needed.
    #[inline(always)]
    fn answer_later(&mut self, client: &mut Client) {
        if let Some(later) = unlikely_some(self.scratch.take_later()) {
            if self.op.purpose.is_one_command() && self.lease.global().is_none() {
                self.lease.drop_shards();
            }
            later.answer(&mut client.out);
        }
    }
}

/// A client has written to a writable replica: remembers that, and the keys that it has given an expiry.
#[cold]
fn note_local_write(server: &Server, space: &Space<'_>, row: &Row, args: &Args<'_>) {
    server.replication.note_local_write();
    server.persistence.recovery.end(persistence::recovery::Cause::Unjournaled);
    for at in row.keys_of(args).into_iter().flatten() {
        let name = args.at(at.index as usize);
        if space.glance(&space.key(name)).is_some_and(|view| view.expire().is_some()) {
            server.replication.add_local_expiry(space.db, name);
        }
    }
}

/// The environment of a command that has a decoded payload, or may read only some keys.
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
    let imports = !replica && control.config.replication.is_importing();
    // Expired keys of which another server decides are hidden, until a command writes to them here. During the handover of
    // slots, the target would not learn of a deletion.
    let others = !writes && (replica || imports || env.interceptor.is_some() || control.holds_slots());
    space.on_expired = match control.holds_expiry || imports && client.info.is(Flag::ImportSource) {
        true => OnExpired::Obey,
        false => expiry_policy(env, others, control.keeps_still()),
    };
    space.ends_keys = !replica && !imports;
    space.overwriting = if env.lazy_server_del { Deletion::Lazy } else { Deletion::Sync };
    if client.info.is(Flag::NoTouch) {
        space.lookup = Trace::Peek;
    }
}
