//! Dispatch: takes one request through command lookup, admission, locking and execution, like Redis's `processCommand`.
//! Any stage can reject or suspend the request.
//!
//! Admission and execution happen inside the *gate*, which works like the read side of a read-write lock: many commands
//! can be inside, and the global lock waits until all have left. Role, ACLs and configuration change only under the
//! global lock, so the checks still hold when the command runs (`engine::gate`, invariant 2). An executor holds the
//! gate and its locks through its `lease`.
//!
//! A request that cannot run yet is *parked*: its arguments are copied out of the query buffer, and it is dispatched
//! again from the start when it is resumed.

pub(crate) mod busy;
mod scan;

use std::sync::atomic::Ordering;

use command::binding::Class;
use command::registry::{Lookup, RowId};
use command::row::{Flags, Row};
use command::traits::Traits;
use keyspace::Key;
use resp::args::Args;
use resp::error::{self, Error};
use session::{Client, Flag, Obstacle, Wait};

use crate::cluster::route;
use crate::control::Control;
use crate::handlers::Bound;
use crate::run::admission::{Admission, Circumstances, is_on_data, judge, login, may_enter, reserve};
use crate::run::effects::accounts::{Cost, show_command};
use crate::run::effects::denials;
use crate::run::eviction;
use crate::run::execution::busy::OtherClients;
use crate::run::execution::task;
use crate::run::executor::fieldsets;
use crate::run::locking::plan::{Cursor, Plan, Planned};
use crate::run::waiting::behind_save;
use crate::run::{Executor, Outcome, Purpose, Ready, transaction};
use crate::server::{LogLevel, Server};
use stats::add;
use structures::hint::{cold_path, unlikely};

impl Executor<'_> {
    /// Executes the request at the cursor, and the pipelined requests that share its locks (its *followers*). Their
    /// replies are appended to the client's output buffer. The last request may be suspended instead of answered.
    #[inline]
    pub(crate) fn execute(&mut self, client: &mut Client, cursor: &mut Cursor<'_>, meanwhile: &mut dyn OtherClients) {
        if unlikely(client.debugs || client.fieldsets.is_some()) {
            self.rewrite_and_execute(client, cursor, meanwhile);
        } else {
            self.execute_planned(client, cursor, meanwhile);
        }
    }

    #[inline(never)]
    fn rewrite_and_execute(&mut self, client: &mut Client, cursor: &mut Cursor<'_>, meanwhile: &mut dyn OtherClients) {
        let args = cursor.requests[0].args;
        let debugged = if client.debugs { self.give_to_debugger(client, &args) } else { None };
        match debugged.or_else(|| fieldsets::with_names(client.fieldsets.as_deref()?, &args)) {
            None => self.execute_planned(client, cursor, meanwhile),
            Some(rewritten) => {
                let mut plan = Plan::default();
                plan.add(self.server, rewritten.as_args());
                self.execute_planned(client, &mut plan.cursor(), meanwhile);
            }
        }
    }

    fn execute_planned(&mut self, client: &mut Client, cursor: &mut Cursor<'_>, meanwhile: &mut dyn OtherClients) {
        let args = cursor.requests[0].args;
        let start = client.out.len();
        let was_replica = client.info.is(Flag::Replica);

        let asked = client.asking;
        let slot = self.slot_to_charge(client, &args);
        (self.op.cost, self.op.reply_offset, self.op.skips_commit) = (Cost::default(), 0, false);
        self.op.needs_committed_data = None;
        self.op.actor = client.id();
        let outcome = self.dispatch(client, cursor, meanwhile);
        self.op.actor = 0;
        if let Outcome::Park(obstacle) = outcome {
            cold_path();
            return client.suspend(Wait::Parked(obstacle, args.to_owned_args()));
        }
        self.queue_reply(client, start);

        if let Some((slot, is_exec)) = slot.or_else(|| self.slot_of_script()) {
            cold_path();
            self.charge(client, slot, &args, is_exec, client.out.len().saturating_sub(start));
        }
        if unlikely(asked) && client.multi.is_none() {
            // ASKING applies to one command, or to one transaction.
            let last = client.info.last_command.load(Ordering::Relaxed) as usize;
            client.asking = self.server.registry.row(RowId(last as u16)).name() == "asking";
        }
        if was_replica && client.out.len() > start {
            self.close_replica(client, start, &args);
        }
        client.end_request(start);
        if unlikely(client.tracks.is_some()) {
            self.end_tracked(client);
        }
    }

    /// Closes a replica's connection after one of its commands has produced a reply. That connection may carry only the
    /// replication stream.
    #[cold]
    fn close_replica(&mut self, client: &mut Client, start: usize, args: &Args<'_>) {
        let name = match self.server.registry.lookup(args) {
            Lookup::Found(id) => self.server.registry.row(id).fullname,
            _ => "<unknown>",
        };
        if let Some(text) = client.out.error_at(start) {
            // An error may quote the command's arguments.
            let is_hidden = self.control().config.general.hide_user_data_from_log;
            let text = String::from_utf8_lossy(if is_hidden { b"*redacted*" } else { text });
            add(&self.counters.unexpected_errors, 1);
            self.server.host.log(LogLevel::Warning, &log_text::primary::error_to_replica(&text, name));
        }
        client.out.bytes.cut(start);
        client.close_asap = true;
        client.info.set(Flag::CloseAsap, true);
        let who = self.server.describe(&client.info);
        self.server.host.log(LogLevel::Warning, &log_text::primary::replied_to_replica(name, &who));
    }

    #[inline(always)]
    fn dispatch(&mut self, client: &mut Client, cursor: &mut Cursor<'_>, meanwhile: &mut dyn OtherClients) -> Outcome {
        let Planned { id, args, .. } = cursor.requests[0];
        let id = match self.identify(client, id, &args) {
            Ok(id) => id,
            Err(outcome) => return outcome,
        };
        let ready = self.ready(id, args);
        loop {
            let outcome = match self.try_request(client, &ready, cursor, meanwhile) {
                Err(Outcome::Restart) => self.restart(client),
                result => result.err().unwrap_or(Outcome::Done),
            };
            if outcome != Outcome::Retry {
                self.lease.end_operation();
                return outcome;
            }
        }
    }

    /// Makes one attempt to run a request: enters the gate, checks admission, locks the shards and executes.
    #[inline(always)]
    fn try_request<'c>(
        &mut self,
        client: &mut Client,
        ready: &Ready<'c>,
        cursor: &mut Cursor<'c>,
        meanwhile: &mut dyn OtherClients,
    ) -> Result<(), Outcome> {
        let Ready { row, args, .. } = *ready;
        let queues = unlikely(client.multi.is_some()) && !runs_in_multi(row);
        let runs_queue = row.is(Traits::RUNS_QUEUE);
        let class = match () {
            () if queues => Class::Free,
            () if client.request.rerun().is_some_and(|rerun| rerun.alone) => Class::Global,
            () if runs_queue && self.exec_needs_global_lock(client) => Class::Global,
            () if row.is(Traits::RUNS_SCRIPT) && self.script_needs_global_lock(client, row, &args) => Class::Global,
            () if runs_queue || row.is(Traits::RUNS_SCRIPT) => Class::Keys,
            () => commands::class_of(ready.bound.class(), &args),
        };
        // The global lock is expensive to take, so consecutive requests that need it keep it (a *batch*). MULTI and
        // queued commands do not need it, but they are quick, so they keep it too.
        let stays = unlikely(self.lease.has_open_batch()) && (queues || row.fullname == "multi");
        let taken = if !unlikely(class == Class::Global || stays) {
            self.lease.enter(&mut client.request.attempt)
        } else if stays || uses_only_data(client, row) || Server::skips_pin(row.fullname) {
            self.lease.take_global_lock_for_data(&mut client.request.attempt)
        } else {
            self.lease.take_global_lock(&mut client.request.attempt)
        };
        Outcome::unless_taken(taken, client)?;
        let control = self.control();
        if unlikely(runs_queue && args.len() > 1) {
            transaction::include_conditions(client, &control, &args);
        }
        self.admit(client, &control, ready)?;
        // With synchronous replication, the reply to a request that accesses no data does not wait for the replicas.
        self.op.skips_commit = self.server.durability.is_on() && !self.await_fresh_data(client, row)?;
        if queues {
            self.form_group(client, &control, cursor);
            self.enqueue(client, &control, ready);
            return Ok(());
        }
        if !self.is_unpacked(client, row, &args, &control.env)
            || unlikely(class == Class::Global || row.has(Flags::ADMIN))
                && behind_save::must_wait(self.server, row, &args)
            || class == Class::Global && !self.has_file_input(client, row, &args)
        {
            client.request.attempt.reset();
            return Err(Outcome::Park(Obstacle::Preparation));
        }
        match class {
            _ if runs_queue => self.run_exec(client, &control, ready, meanwhile),
            Class::Cursor if self::scan::is_walk(ready) => self.run_scan(client, &control, ready),
            _ => self.run_alone(client, &control, ready, class, cursor, meanwhile),
        }
    }

    /// Returns whether a request accesses data, and parks it if it could read stale data. With synchronous replication
    /// (`durability replicated`), a replica may acknowledge writes before it applies them. A request must see every
    /// write that the replica had received before the request arrived.
    #[inline]
    fn await_fresh_data(&self, client: &mut Client, row: &Row) -> Result<bool, Outcome> {
        let (is_on_data, offset) = (is_on_data(self.server, client, row), client.input.unapplied_offset);
        // MULTI waits too: the rest of a pipelined transaction can run right after it, without this check.
        if (offset != 0 || client.request.attempt.waits_for_lag()) && (is_on_data || row.fullname == "multi") {
            Outcome::unless_taken(self.lease.await_applied(offset, &mut client.request.attempt), client)?;
        }
        Ok(is_on_data)
    }

    /// Looks up a request's command. Rejects unknown commands, unauthenticated clients and a wrong arity.
    ///
    /// A full server accepts a few connections beyond `maxclients`, for replicas, Sentinels and administrators
    /// (`admission/reserve.rs`). Commands such as `GET` are rejected on those while the server is full.
    fn identify(&mut self, client: &mut Client, row: Option<RowId>, args: &Args<'_>) -> Result<RowId, Outcome> {
        let id = match row.map_or_else(|| self.find(args), Ok) {
            Ok(id) => id,
            Err(_) if is_browser(args.at(0)) => {
                self.server.host.log(LogLevel::Warning, log_text::client::BROWSER);
                client.close_asap = true;
                return Err(Outcome::Done);
            }
            // Do not reveal to an unauthenticated client which commands exist.
            Err(_) if !may_enter(&self.control(), client) => {
                return Err(self.refuse(client, None, error::common::NOAUTH));
            }
            Err(e) => return Err(self.refuse(client, None, e)),
        };
        let row = self.server.registry.row(id);
        if client.info.is(Flag::Surplus)
            && let Err(e) = reserve::check(self, client, id, *args)
        {
            return Err(self.refuse(client, Some(id), e));
        }
        if !row.has(Flags::NO_AUTH) && !may_enter(self.present(), client) {
            let error = login::required(self.present(), client);
            return Err(self.refuse(client, Some(id), error));
        }
        if unlikely(!row.accepts(args.len())) {
            return Err(self.refuse(client, Some(id), error::common::wrong_arity(row.fullname)));
        }
        show_command(client, id, args);
        Ok(id)
    }

    /// Evicts keys if necessary, and decides whether a command may run now. The caller must have entered the gate.
    fn admit(&mut self, client: &mut Client, control: &Control, ready: &Ready<'_>) -> Result<(), Outcome> {
        let Ready { id, row, args, .. } = *ready;
        let room = self.make_room(control);
        let how = Circumstances {
            out_of_memory: room == eviction::Room::None,
            lease_has_expired: (row.has(Flags::WRITE) || client.multi.is_some())
                && self.server.lease_has_expired(control),
            in_exec: false,
            flags: row.is(Traits::RUNS_SCRIPT).then(|| self.flags_of(row, &args)),
        };
        self.op.lacks_memory = how.out_of_memory;
        if unlikely(client.tracks.is_some()) && self.server.clients.owed(self.counters).has_any() {
            // Send the tracking invalidations for evicted keys before this command's reply.
            crate::run::effects::subscriptions::hear_last(self, client);
        }
        // A paused or throttled request leaves any lock queue that an earlier attempt has joined.
        let postpone = |client: &mut Client, obstacle| {
            client.request.attempt.reset();
            Err(Outcome::Park(obstacle))
        };
        match judge(self.server, control, client, id, row, args, &how) {
            Admission::Run => {
                if let Some(at) = self.wait_for_memory(room, client, row, how.flags) {
                    return Err(Outcome::Park(Obstacle::Memory(at)));
                }
                match crate::run::admission::throttle::retry_at(self.server, client, row, args, how.flags) {
                    None => Ok(()),
                    Some(at) => postpone(client, Obstacle::Throttle(at)),
                }
            }
            Admission::Pause => postpone(client, Obstacle::Pause),
            Admission::ReadCommitted(reason) => {
                self.op.needs_committed_data = Some((client.out.len(), reason));
                Ok(())
            }
            Admission::Refuse(e) => Err(self.refuse(client, Some(id), e)),
            // With `shared-config`, an `ACL` command changes users on all nodes. It runs in several steps, and passes
            // admission before each. An earlier step may have revoked the caller's own permissions, so the command
            // checks them itself.
            Admission::Deny(_) if task::is_changing_config(client, row) => Ok(()),
            Admission::Deny(denied) => {
                let e = denials::note(self, client, row, &args, denied);
                Err(self.refuse(client, Some(id), e))
            }
            Admission::Redirect(e) => Err(self.redirect(client, id, &e)),
        }
    }

    /// Locks a request's shards and runs it. Pipelined requests that can share those locks run with it, as can the rest
    /// of a transaction whose `MULTI` this is. `EXEC` has its own path.
    pub(super) fn run_alone<'c>(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'c>,
        class: Class,
        cursor: &mut Cursor<'c>,
        meanwhile: &mut dyn OtherClients,
    ) -> Result<(), Outcome> {
        let Ready { row, bound, .. } = *ready;
        if row.is(Traits::RUNS_SCRIPT)
            && let Some(conflict) = self.long_script_conflict(client, ready)
        {
            self.wait(client, conflict);
            return Err(Outcome::Park(Obstacle::Lock));
        }
        let touches_keys = matches!(bound, Bound::Data(..)) || row.is(Traits::RUNS_SCRIPT);
        if touches_keys || matches!(class, Class::Keys | Class::Slot) {
            self.take_shards(client, control, ready, class, cursor.current_keys())?;
        }
        self.form_group(client, control, cursor);
        let first = if unlikely(cursor.followers > 0) { self.lead_transaction(client, cursor) } else { None };
        self.perform_for(Purpose::Client, client, control, first.as_ref().unwrap_or(ready), cursor, meanwhile);
        self.op.interruption.take().map_or(Ok(()), Err)
    }

    /// Handles a script or transaction that was rolled back, for example because it needed a shard that was locked. The
    /// client does not notice: the request is retried at once, or parked until the conflict in its `Rerun` ends.
    #[cold]
    fn restart(&mut self, client: &mut Client) -> Outcome {
        self.lease.release();
        // Take a new timestamp, or it could run after another client's command on its keys, but with an earlier time.
        self.lease.renew_now();
        self.turn.last_end = None;
        let rerun = client.request.progress_mut().rerun.as_mut();
        let Some(conflict) = rerun.and_then(|rerun| rerun.conflict.take()) else { return Outcome::Retry };
        self.wait(client, conflict);
        Outcome::Park(Obstacle::Lock)
    }

    /// Locks the shards of a single command. In a slot that is being migrated, it then checks for `ASK` and `TRYAGAIN`.
    #[inline(always)]
    fn take_shards(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
        class: Class,
        keys: &[Key<'_>],
    ) -> Result<(), Outcome> {
        let commands = [(ready.row, ready.args)];
        let mut shards = self.plan_hashed(ready.row, class, ready.args, keys);
        if let Some(rerun) = client.request.rerun() {
            shards.extend(rerun.shards.iter().copied());
            shards.sort_unstable();
            shards.dedup();
        }
        Outcome::unless_taken(self.take(client, &mut shards, &commands), client)?;
        if unlikely(control.cluster.is_some())
            && let Err(e) =
                route::open_slot(&mut self.lease, control, client, &commands, &mut self.pending.rests_on_nodes)
        {
            // ASK and TRYAGAIN reveal that a key was migrated, so the reply waits until its deletion is durable.
            self.hold(self.server.journal.end().0);
            if e == error::common::BUSYKEY {
                // This is a RESTORE-ASKING for an existing key, in a slot that this node already owns. An interrupted
                // MIGRATE left the key on both nodes, and clients have used this copy since. Keep it, and reply OK so
                // that the sender deletes its own.
                client.out.ok();
                return Err(Outcome::Done);
            }
            return Err(self.redirect(client, ready.id, &e));
        }
        Ok(())
    }

    /// Rejects a command with an error, counts the rejection, and aborts an open transaction.
    #[cold]
    pub(crate) fn refuse(&mut self, client: &mut Client, id: Option<RowId>, mut e: Error) -> Outcome {
        if let Some(id) = id {
            if task::is_changing_config(client, self.server.registry.row(id)) {
                e = error::config::shared::unknown_outcome(&e);
            }
            add(&self.counters.commands[id.index()].rejected, 1);
        }
        if e.code() == b"OOM" {
            eviction::tell_refusal(self.server, &self.control());
        }
        let is_exec = id.is_some_and(|id| self.server.registry.row(id).is(Traits::RUNS_QUEUE));
        self.note_error(if is_exec && e.code() != b"REDIRECT" { &b"EXECABORT"[..] } else { e.code() });
        if is_exec {
            // EXEC itself was rejected: discard the transaction, and give the reason in the error.
            transaction::discard(self, client);
            if e.code() == b"REDIRECT" {
                client.out.error(&e);
                return Outcome::Done;
            }
            let text = e.text();
            let text = text.trim_prefix(b"ERR ");
            client.out.error(&error::multi::execabort_because(text));
            return Outcome::Done;
        }
        transaction::abort(client);
        client.out.error(&e);
        Outcome::Done
    }

    /// Replies with a cluster redirection. A redirected `EXEC` discards its transaction. Any other redirected command
    /// marks an open transaction as aborted.
    #[cold]
    pub(crate) fn redirect(&mut self, client: &mut Client, id: RowId, e: &Error) -> Outcome {
        add(&self.counters.commands[id.index()].rejected, 1);
        self.note_error(e.code());
        if self.server.registry.row(id).is(Traits::RUNS_QUEUE) {
            transaction::discard(self, client);
        } else {
            transaction::abort(client);
        }
        client.out.error(e);
        Outcome::Done
    }
}

/// Whether a request may take the global lock while journaled writes are not applied yet, which happens only on a
/// replica. True for reads, scripts and read-only transactions, except for admin commands. Any other request might
/// start a snapshot or change the role, and so normally waits until those writes are applied.
fn uses_only_data(client: &Client, row: &Row) -> bool {
    match &client.multi {
        Some(multi) if row.is(Traits::RUNS_QUEUE) => !multi.flags.intersects(Flags::ADMIN.union(Flags::WRITE)),
        _ => (row.has(Flags::READONLY) || row.is(Traits::RUNS_SCRIPT)) && !row.has(Flags::ADMIN),
    }
}

/// Whether this is an HTTP request. Closing it prevents cross-protocol scripting from a web page.
fn is_browser(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

/// Whether a command runs at once inside `MULTI`, instead of being queued.
fn runs_in_multi(row: &Row) -> bool {
    matches!(row.fullname, "exec" | "discard" | "multi" | "watch" | "quit" | "reset")
}
