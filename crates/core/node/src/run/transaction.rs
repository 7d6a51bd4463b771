//! MULTI, EXEC, DISCARD, WATCH.
//!
//! EXEC locks the keys of all queued commands *and* all watched keys: two transactions that each watch what the other
//! writes must not both commit. The flags of WATCH are read under those locks.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use command::traits::Traits;

use keyspace::{DbIndex, WatchFlag, Watched};
use resp::error;
use session::{Client, Flag, Multi, Queued, WatchSet};
use structures::packed::size_class;

use crate::cluster::route;
use crate::control::Control;
use crate::run::admission::{Admission, Circumstances, judge};
use crate::run::busy::Meanwhile;
use crate::run::denials;
use crate::run::script::provisional;
use crate::run::{Executor, Outcome, Purpose, Ready, Shards};

/// Ends the open transaction and forgets the watched keys.
pub fn discard(executor: &mut Executor<'_>, client: &mut Client) {
    client.multi = None;
    show_multi(client, None);
    unwatch(executor, client);
}

/// Shows the open transaction, or that there is none, in `CLIENT LIST`.
fn show_multi(client: &Client, multi: Option<&Multi>) {
    client.info.multi.store(multi.map_or(-1, |multi| multi.queue.len() as i64), Ordering::Relaxed);
    client.info.multi_bytes.store(multi.map_or(0, |multi| multi.bytes as u64), Ordering::Relaxed);
    client.info.set(Flag::Multi, multi.is_some());
}

/// Registers a key with the client's flag. The operation holds the key's shard.
pub fn watch(executor: &mut Executor<'_>, client: &mut Client, name: &[u8]) {
    let key = executor.server.engine.map.key(name);
    let db = client.db;
    let set = client
        .watch
        .get_or_insert_with(|| Box::new(WatchSet { flag: Arc::new(WatchFlag::default()), keys: Vec::new() }));
    let expired = executor.lease.space(db).is_expired(&key);
    let id = executor.server.engine.map.of(key.hash);
    if executor.lease.shard_mut(id).is_some_and(|shard| !shard.watched.watch(db, name, &set.flag, expired)) {
        return;
    }
    set.keys.push((db, name.into()));
    client.info.register(watch_bytes(name));
    client.info.watched.store(set.keys.len() as u32, Ordering::Relaxed);
}

/// Forgets the watched keys. Registrations in shards that this executor cannot have at once are left to fall with the
/// flag: nobody reads it any more.
pub fn unwatch(executor: &mut Executor<'_>, client: &mut Client) {
    let Some(set) = client.watch.take() else { return };
    end_watch(client, &set);
    executor.forget_watches(*set);
}

/// What it costs a client to watch a key.
fn watch_bytes(name: &[u8]) -> usize {
    Watched::bytes_of(name) + size_class(name.len()) + size_of::<(DbIndex, Box<[u8]>)>()
}

fn end_watch(client: &Client, set: &WatchSet) {
    client.info.watched.store(0, Ordering::Relaxed);
    client.info.deregister(set.keys.iter().map(|(_, name)| watch_bytes(name)).sum());
}

impl Executor<'_> {
    /// Whether EXEC starts under the global lock, and not just with the shards of its keys.
    pub(super) fn exec_needs_global_lock(&mut self, client: &Client) -> bool {
        let server = self.server;
        let mut precedes_script = false;
        client.multi.iter().flat_map(|multi| multi.queue.iter().rev()).any(|queued| {
            let (row, args) = (server.registry.row(queued.row), queued.args.as_args());
            if row.is(Traits::RUNS_SCRIPT) {
                precedes_script = true;
                return self.script_needs_global_lock(client, row, &args);
            }
            super::locks::needs_global_lock(server, queued.row, args)
                || precedes_script && !provisional::can_roll_back(row, server.handlers.bound[queued.row.index()])
        })
    }

    /// Runs EXEC.
    pub(crate) fn run_exec(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
        meanwhile: &mut dyn Meanwhile,
    ) -> Result<(), Outcome> {
        let (start, from) = (self.start_clock(), client.out.len());
        self.run_queue(client, meanwhile)?;
        let failed = self.note_failure(client, from);
        if !control.monitors.is_empty() {
            self.feed_monitors(control, client, ready.row, ready.args);
        }
        self.account(client, ready, start, from, failed);
        Ok(())
    }

    fn run_queue(&mut self, client: &mut Client, meanwhile: &mut dyn Meanwhile) -> Result<(), Outcome> {
        let Some(multi) = &client.multi else {
            client.out.error(&error::multi::EXEC_WITHOUT_MULTI);
            return Ok(());
        };
        if multi.aborted {
            discard(self, client);
            client.out.error(&error::multi::EXECABORT);
            return Ok(());
        }
        let Some(multi) = client.multi.take() else { return Ok(()) };
        let map = self.server.engine.map;
        let mut shards = Shards::new();
        let commands: Vec<_> =
            multi.queue.iter().map(|q| (self.server.registry.row(q.row), q.args.as_args())).collect();
        for (row, args) in &commands {
            for at in row.keys_of(args).into_iter().flatten() {
                shards.push(map.of_key(args.at(at.index as usize)));
            }
        }
        for (_, key) in client.watch.iter().flat_map(|set| &set.keys) {
            shards.push(map.of_key(key));
        }
        shards.extend(client.request.rerun().into_iter().flat_map(|rerun| rerun.shards.iter().copied()));
        let mut shards = super::locks::ascending(shards.into_iter());
        if let Err(outcome) = Outcome::unless_taken(self.take(client, &mut shards, &commands), client) {
            client.multi = Some(multi);
            return Err(outcome);
        }
        let control = self.control();
        if control.cluster.is_some()
            && let Err(e) =
                route::open_slot(&mut self.lease, &control, client, &commands, &mut self.pending.rests_on_nodes)
        {
            client.multi = Some(multi);
            discard(self, client);
            self.hold(self.server.journal.end().0);
            client.out.error(&e);
            return Ok(());
        }
        if self.watched_changed(client) {
            client.multi = Some(multi);
            discard(self, client);
            // The reply reveals that a watched key was written.
            self.hold(self.server.journal.end().0);
            client.out.null_array();
            return Ok(());
        }
        show_multi(client, None);
        self.begin(Purpose::Exec);
        let (db, mark) = (client.db, client.out.mark());
        client.out.array(commands.len());
        let last_script = commands.iter().rposition(|(row, _)| row.is(Traits::RUNS_SCRIPT));
        let provisional = last_script.filter(|_| self.lease.global().is_none()).map_or(0, |at| at + 1);
        let (provisional, rest) = multi.queue.split_at(provisional);
        if !provisional.is_empty() {
            self.begin_provisional();
            for queued in provisional {
                self.run_queued(client, queued, meanwhile);
                if self.op.interruption.take().is_some() {
                    self.roll_back_provisional(db);
                    self.op.purpose = Purpose::Client;
                    client.out.truncate(mark);
                    client.db = db;
                    client.info.db.store(u32::from(db.0), Ordering::Relaxed);
                    show_multi(client, Some(&multi));
                    client.multi = Some(multi);
                    return Err(Outcome::Restart);
                }
            }
            self.confirm_provisional(client);
        }
        unwatch(self, client);
        for queued in rest {
            self.run_queued(client, queued, meanwhile);
        }
        let committed = self.commit(client.db);
        self.settle(client, committed);
        Ok(())
    }

    fn run_queued(&mut self, client: &mut Client, queued: &Queued, meanwhile: &mut dyn Meanwhile) {
        let (control, ready) = (&*self.control(), &self.ready(queued.row, queued.args.as_args()));
        let Ready { id, row, args, .. } = *ready;
        let how = Circumstances { in_exec: true, ..Circumstances::default() };
        let refused = match judge(self.server, control, client, id, row, args, &how) {
            Admission::Refuse(e) | Admission::Redirect(e) => Some(e),
            Admission::Deny(denied) => {
                denials::note(self, client, row, &args, denied);
                Some(denied.error_in_exec())
            }
            Admission::Run | Admission::ReadCommitted(_) | Admission::Pause => None,
        };
        if let Some(e) = refused {
            self.report_error(e.code());
            client.out.error(&e);
            return;
        }
        let from = client.out.len();
        self.perform(client, control, ready, meanwhile);
        if client.out.overflows() {
            client.out.bytes.cut(from);
        }
    }

    /// Whether a watched key was touched, or has expired since WATCH. The operation holds the shards.
    fn watched_changed(&mut self, client: &Client) -> bool {
        let Some(set) = &client.watch else { return false };
        if set.flag.raised() {
            return true;
        }
        let map = self.server.engine.map;
        set.keys.iter().any(|(db, name)| {
            let key = map.key(name);
            self.lease.space(*db).is_expired(&key)
                && !self
                    .lease
                    .shard_mut(map.of(key.hash))
                    .is_some_and(|shard| shard.watched.is_stale(*db, name, &set.flag))
        })
    }

    /// Takes a watch set's registrations out of the shards held, and leaves the others to `worker::waiting::sweep`.
    pub(crate) fn forget_watches(&mut self, mut set: WatchSet) {
        let map = self.server.engine.map;
        let (lease, flag) = (&mut self.lease, &set.flag);
        set.keys.retain(|(db, key)| match lease.shard_mut(map.of_key(key)) {
            Some(shard) => {
                shard.watched.unwatch(*db, key, flag);
                false
            }
            None => true,
        });
        if !set.keys.is_empty() {
            self.pending.stale_watches.push(set);
        }
    }
}
