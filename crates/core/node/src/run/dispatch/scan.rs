//! SCAN, CLUSTERSCAN and RANDOMKEY outside transactions: a walk from shard to shard, of which it locks one at a time.
//!
//! ```text
//!   gate ─┬─ shard 3 ─ visit ─┬─ gate ─┬─ shard 4 ─ visit ─┬─ … ─ answer
//!         └──── one operation ─────┘        └──── one operation ─────┘
//! ```
//!
//! Between two shards others may run, so what SCAN answers was not all there at one moment; it never promises that. A walk
//! that has to wait for a shard begins again from the cursor that the client sent, which costs time but changes nothing. One during
//! which slots have moved ends where it is: its client goes on where the next slot is now.

use std::sync::Arc;

use ::cluster::{Slot, View};
use command::binding::Class;
use command::context::Random;
use commands::{ClusterScan, Draw, Scan, Walk};
use keyspace::{Shard, ShardId};
use resp::args::Args;
use resp::error::{self, Error};
use session::{Client, Rerun};

use crate::control::Control;
use crate::run::execution::busy::NoOtherClients;
use crate::run::execution::prepare;
use crate::run::locking::plan::Cursor;
use crate::run::{Executor, Outcome, Purpose, Ready, Shards};

/// Whether a command that goes from shard to shard is one of these. The others have a handler that uses [`Executor::survey`].
pub(crate) fn is_walk(ready: &Ready<'_>) -> bool {
    matches!(ready.row.fullname, "scan" | "clusterscan" | "randomkey")
}

impl Executor<'_> {
    /// Shows every shard, one at a time, to a command that only reports statistics. Returns false if a shard is locked or a long
    /// script has uncommitted changes in it. The handler then returns at once, and runs again under the global lock.
    #[must_use]
    pub fn survey(&mut self, client: &mut Client, mut visit: impl FnMut(ShardId, &Shard)) -> bool {
        let is_alone = self.lease.global().is_some();
        let is_complete = (0..self.server.engine.map.shards() as u16).map(ShardId).all(|id| {
            let shard = if is_alone || self.lease.exchange(&[id]) { self.lease.shard_mut(id) } else { None };
            shard.filter(|shard| shard.kept.another(client.id()).is_none()).map(|shard| visit(id, shard)).is_some()
        });
        if !is_alone {
            self.lease.drop_shards();
        }
        if !is_complete {
            self.request_restart(client, Rerun { alone: true, ..Rerun::default() });
        }
        is_complete
    }

    /// Runs one of them. The lease has entered the gate.
    #[inline(never)]
    pub(crate) fn run_scan(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
    ) -> Result<(), Outcome> {
        let (start, from) = (self.start_clock(), client.out.len());
        let begun = match ready.row.fullname {
            "randomkey" if self.server.engine.map.shards() == 1 || self.lease.global().is_some() => {
                return self.run_alone(
                    client,
                    control,
                    ready,
                    Class::Cursor,
                    &mut Cursor::default(),
                    &mut NoOtherClients,
                );
            }
            "randomkey" => {
                let (engine, db) = (&self.server.engine, client.db);
                let choose = |random: &mut Random| engine.random_shard(db, random);
                let mut draw = Draw::begin(Random::new(self.random.draw()), &choose);
                Ok(self.walk(client, control, ready, &mut draw))
            }
            "clusterscan" => self
                .begin_cluster_scan(control, &ready.args)
                .map(|mut walk| self.walk(client, control, ready, &mut walk)),
            _ => Scan::begin(&ready.args, self.server.engine.map, control.env.cursor_mark)
                .map(|mut walk| self.walk(client, control, ready, &mut walk)),
        };
        let (outcome, failed) = match begun {
            Ok(outcome) => (outcome, false),
            Err(e) => {
                self.note_error(e.code());
                client.out.error(&e);
                (Ok(()), true)
            }
        };
        if outcome.is_ok() {
            self.account(client, ready, start, from, failed);
        }
        outcome
    }

    /// Reads the arguments of CLUSTERSCAN.
    fn begin_cluster_scan<'a>(&self, control: &Control, args: &Args<'a>) -> Result<ClusterScan<'a>, Error> {
        let view = control.cluster.as_deref().ok_or(error::cluster::DISABLED)?;
        let last = |slot| last_neighbour(view, slot);
        ClusterScan::begin(args, self.server.engine.map, structures::hash::name(), last)
    }

    /// CLUSTERSCAN within a transaction or a script, which has everything for itself.
    pub fn scan_cluster_at_once(&mut self, client: &mut Client, args: &Args<'_>) -> Result<(), Error> {
        let control = self.control();
        let mut walk = self.begin_cluster_scan(&control, args)?;
        self.within(&control, client.db, |operation| {
            prepare(&mut operation.space, &control, &control.env, client, false);
            while walk.shard().is_some_and(|id| operation.space.shard_ref(id).is_some()) {
                walk.step(&operation.space);
            }
            for name in walk.expired() {
                operation.expire(&operation.space.key(&name), &control.env);
            }
        });
        walk.answer(&mut client.out);
        Ok(())
    }

    fn walk(
        &mut self,
        client: &mut Client,
        control: &Control,
        ready: &Ready<'_>,
        walk: &mut dyn Walk,
    ) -> Result<(), Outcome> {
        let mut first = true;
        while let Some(shard) = walk.shard() {
            // A walk that could not get on otherwise has the global lock, and keeps it to its end.
            if !std::mem::take(&mut first) && self.lease.global().is_none() {
                self.lease.end_operation();
                Outcome::unless_taken(self.lease.enter(&mut client.request.attempt), client)?;
            }
            Outcome::unless_taken(self.take(client, &mut Shards::inline([shard]), &[]), client)?;
            let present = self.control();
            if present.cluster.as_ref().map(Arc::as_ptr) != control.cluster.as_ref().map(Arc::as_ptr) {
                break;
            }
            let control = present;
            self.begin(Purpose::Client);
            self.within(&control, client.db, |operation| {
                prepare(&mut operation.space, &control, &control.env, client, false);
                operation.unframed();
                walk.step(&operation.space);
                for name in walk.expired() {
                    operation.expire(&operation.space.key(&name), &control.env);
                }
            });
            let committed = self.commit(client.db);
            self.settle(client, committed);
        }
        if !walk.has_answer() {
            return Outcome::unless_taken(self.lease.take_global_lock_after_all(&mut client.request.attempt), client);
        }
        if !control.monitors.is_empty() {
            self.feed_monitors(control, client, ready.row, ready.args);
        }
        walk.answer(&mut client.out);
        Ok(())
    }
}

/// The last of the slots from this one on that one node serves.
fn last_neighbour(view: &View, slot: u16) -> u16 {
    let owner = |slot| Slot::new(slot).map(|slot| view.owner(slot));
    (slot..).take_while(|&next| owner(next) == owner(slot)).last().unwrap_or(slot)
}
