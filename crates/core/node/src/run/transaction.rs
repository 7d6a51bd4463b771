//! `MULTI` and `EXEC`: queues the commands of a transaction, and runs them atomically. A transaction that arrives
//! complete in one pipeline may skip the queue (`execution/group.rs`).
//!
//! `EXEC` locks the keys of all queued commands *and* all watched keys. Otherwise two transactions that each watch what
//! the other writes could both commit. The same holds for the keys of its conditions, as in `EXEC IFEQ key value`.

use std::sync::atomic::Ordering;

use command::conditions::{self, Test};
use command::keyspec::Databases;
use command::row::{Flags, Row};
use command::traits::Traits;
use keyspace::DbIndex;
use resp::args::Args;
use resp::error::{self, Error};
use session::{Client, Flag, Multi};
use smallvec::SmallVec;
use structures::crc16;
use structures::hint::unlikely;

use crate::cluster::route;
use crate::control::Control;
use crate::run::admission::{limits, may_write, reveals_data};
use crate::run::execution::busy::OtherClients;
use crate::run::execution::prepare;
use crate::run::locking::watch::{self, unwatch};
use crate::run::locking::{ascending, needs_global_lock};
use crate::run::script::provisional;
use crate::run::{Executor, Outcome, Purpose, Ready};

/// Opens a transaction.
pub fn begin(client: &mut Client) {
    client.multi = Some(Box::new(Multi::begin(client.db)));
    client.info.set(Flag::Multi, true);
    show_queue(client);
}

/// Marks an open transaction as aborted after a rejected command, so that `EXEC` fails with `EXECABORT`.
pub(super) fn abort(client: &mut Client) {
    if let Some(multi) = &mut client.multi {
        multi.abort();
        show_queue(client);
    }
}

/// Makes admission and routing treat the conditions of `EXEC` like queued reads of their keys.
#[cold]
pub(super) fn include_conditions(client: &mut Client, control: &Control, args: &Args<'_>) {
    let Some(multi) = client.multi.as_mut().filter(|multi| !multi.is_aborted()) else { return };
    for (key, _) in conditions::parse(args).unwrap_or_default() {
        multi.include(Flags::READONLY, control.cluster.as_ref().map(|_| crc16::slot(args.at(key))));
        multi.reveals_data = true;
    }
}

/// Discards the open transaction, and unwatches all keys.
pub fn discard(executor: &mut Executor<'_>, client: &mut Client) {
    close(client);
    unwatch(executor, client);
}

fn close(client: &mut Client) -> Option<Box<Multi>> {
    let multi = client.multi.take();
    client.info.set(Flag::Multi, false);
    show_queue(client);
    multi
}

/// Publishes the queue's length and size, for `CLIENT LIST` and client memory accounting.
fn show_queue(client: &Client) {
    let multi = client.multi.as_deref();
    client.info.multi.store(multi.map_or(-1, |multi| multi.count().try_into().unwrap_or(i32::MAX)), Ordering::Relaxed);
    client.info.multi_bytes.store(multi.map_or(0, Multi::memory) as u64, Ordering::Relaxed);
}

/// Undoes [`close`], for an `EXEC` that will be retried.
fn reopen(client: &mut Client, multi: Box<Multi>) {
    client.multi = Some(multi);
    client.info.set(Flag::Multi, true);
    show_queue(client);
}

impl Executor<'_> {
    /// Queues a command that has passed admission, and replies `QUEUED`.
    #[inline(never)]
    pub(super) fn enqueue(&mut self, client: &mut Client, control: &Control, ready: &Ready<'_>) {
        let Ready { id, row, args, .. } = *ready;
        let flags = self.flags_of(row, &args);
        let Some(multi) = &mut client.multi else { return };
        // `slot_of` cannot fail: admission has checked that the command's keys are in one slot.
        let slot = control.cluster.as_ref().and_then(|_| route::slot_of(row, &args).ok().flatten());
        multi.push(id, args, flags, slot);
        multi.may_write |= may_write(row, flags);
        multi.reveals_data = multi.reveals_data || reveals_data(row);
        if row.databases == Databases::Select
            && let Some(db) = row.databases.among(&args, u32::from(control.env.databases)).first()
        {
            multi.db = DbIndex(*db as u16);
        }
        show_queue(client);
        client.out.queued();
        limits::check_input(self, control, client);
    }

    /// Whether `EXEC` needs the global lock, instead of only the shards of its keys.
    pub(super) fn exec_needs_global_lock(&mut self, client: &Client) -> bool {
        let (server, mut can_roll_back) = (self.server, true);
        client.multi.iter().flat_map(|multi| multi.commands()).any(|(id, args)| {
            let row = server.registry.row(id);
            if row.is(Traits::RUNS_SCRIPT) {
                return !can_roll_back || self.script_needs_global_lock(client, row, &args);
            }
            can_roll_back &= provisional::can_roll_back(row, server.handlers.bound[id.index()]);
            needs_global_lock(server, id, args)
        })
    }

    /// Runs `EXEC`, feeds it to `MONITOR` clients, and updates the command statistics.
    #[inline(never)]
    pub(crate) fn run_exec(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
        meanwhile: &mut dyn OtherClients,
    ) -> Result<(), Outcome> {
        let (start, from) = (self.start_clock(), client.out.len());
        match client.multi.take() {
            None => client.out.error(&error::multi::EXEC_WITHOUT_MULTI),
            Some(multi) => {
                if let Err(outcome) = self.run_queue(client, control, ready, &multi, meanwhile) {
                    reopen(client, multi);
                    return Err(outcome);
                }
            }
        }
        let failed = self.note_failure(client, from);
        if !control.monitors.is_empty() {
            self.feed_monitors(control, client, ready.row, ready.args);
        }
        self.account(client, ready, start, from, failed);
        Ok(())
    }

    fn run_queue(
        &mut self,
        client: &mut Client,
        control: &Control,
        exec: &Ready<'_>,
        multi: &Multi,
        meanwhile: &mut dyn OtherClients,
    ) -> Result<(), Outcome> {
        if multi.is_aborted() {
            discard(self, client);
            client.out.error(&error::multi::EXECABORT);
            return Ok(());
        }
        let (registry, map) = (&self.server.registry, self.server.engine.map);
        let mut commands: SmallVec<(&Row, Args<'_>), 8> =
            multi.commands().map(|(id, args)| (registry.row(id), args)).collect();
        // Locking and routing find the keys of the conditions as those of a first command.
        let has_conditions = exec.args.len() > 1;
        if unlikely(has_conditions) {
            commands.insert(0, (exec.row, exec.args));
        }
        let mut shards = watch::shards(map, client);
        for (row, args) in &commands {
            match row.only_key(*args) {
                Some(key) => shards.push(map.of_key(key)),
                None => shards
                    .extend(row.keys_of(args).into_iter().flatten().map(|at| map.of_key(args.at(at.index as usize)))),
            }
        }
        if let Some(rerun) = client.request.rerun() {
            shards.extend_from_slice_copy(&rerun.shards);
        }
        Outcome::unless_taken(self.take(client, &mut ascending(shards.iter().copied()), &commands), client)?;
        let routed = route::open_slot(&mut self.lease, control, client, &commands, &mut self.pending.rests_on_nodes);
        let mut may_run = routed.map(|()| !watch::has_changed(self, client));
        if unlikely(has_conditions) && matches!(may_run, Ok(true)) {
            commands.remove(0);
            may_run = self.check_conditions(client, control, &exec.args);
        }
        if !matches!(may_run, Ok(true)) {
            discard(self, client);
            // The reply reveals that a key was migrated or written, so it waits until the journal is durable.
            self.hold(self.server.journal.end().0);
            match may_run {
                Ok(_) => client.out.null_array(),
                Err(error) => client.out.error(&error),
            }
            return Ok(());
        }
        close(client);
        self.begin(Purpose::Exec);
        let (db, mark, mut queued) = (client.db, client.out.mark(), multi.commands());
        client.out.array(commands.len());
        let last_script = commands.iter().rposition(|(row, _)| row.is(Traits::RUNS_SCRIPT));
        // Without the global lock, a script may have to be rolled back and retried (`session::Rerun`). The commands
        // before it must then be undone too, so everything up to the last script runs with an undo log.
        if let Some(last_script) = last_script.filter(|_| self.lease.global().is_none()) {
            self.begin_provisional();
            self.perform_all(client, &mut queued.by_ref().take(last_script + 1), meanwhile, &mut cut_overflow);
            if let Some(outcome) = self.op.interruption.take() {
                self.roll_back_provisional(db);
                self.op.purpose = Purpose::Client;
                client.out.truncate(mark);
                client.db = db;
                client.info.db.store(u32::from(db.0), Ordering::Relaxed);
                return Err(outcome);
            }
            self.confirm_provisional(client);
        }
        unwatch(self, client);
        self.perform_all(client, &mut queued, meanwhile, &mut cut_overflow);
        let committed = self.commit(client.db);
        self.settle(client, committed);
        Ok(())
    }

    /// Whether all conditions of `EXEC` hold. Their shards are locked. This is no access to the keys, and deletes none.
    #[cold]
    fn check_conditions(&mut self, client: &Client, control: &Control, args: &Args<'_>) -> Result<bool, Error> {
        let abort = |why: Error| error::multi::execabort_because(why.text().trim_prefix(b"ERR "));
        let conditions = conditions::parse(args).ok_or_else(|| abort(error::multi::CONDITION_SYNTAX))?;
        // A transaction that runs reveals these keys too.
        self.hold(self.server.journal.end().0);
        let mut space = self.lease.space(client.db);
        prepare(&mut space, control, &control.env_no_block, client, false);
        for (at, test) in conditions {
            let view = space.glance(&space.key(args.at(at)));
            let equals = |value: &[u8]| -> Result<bool, Error> {
                let string = view.as_ref().map(|view| view.string()).transpose().map_err(abort)?;
                Ok(string.is_some_and(|it| it.len() == value.len() && it.with_bytes(|bytes| bytes == value)))
            };
            let holds = match test {
                Test::Equals(value) => equals(value)?,
                Test::Differs(value) => !equals(value)?,
                Test::IsMissing => view.is_none(),
                Test::Exists => view.is_some(),
            };
            if !holds {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Drops a reply that exceeds the output buffer limit. The transaction still completes, and then the client is closed.
fn cut_overflow(_: &mut Executor<'_>, client: &mut Client, _: usize, from: usize) {
    if client.out.overflows() {
        client.out.bytes.cut(from);
    }
}
