//! Runs transfers of slots: atomically where that is possible, otherwise key by key, and several at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;
use std::thread;

use client::Value;
use cluster_admin::capacity::{BRIM, Overflow};
use cluster_admin::load::Loads;
use cluster_admin::{Schedule, Slot, Transfer};
use discovery::Fields;

use super::Voice;
use super::atomic::Batch;
use super::balance_error::BalanceError;
use super::cluster::Cluster;
use crate::failure::Failure;

/// So many slots are open at once when keys move with `MIGRATE`. An interruption leaves them open.
const TOGETHER: usize = 16;
/// The most transfers at once. Each has a connection to every node.
const PARALLEL: usize = 8;

/// What a transfer reports.
pub enum Event<'t> {
    Started(&'t Transfer),
    /// So many more slots have arrived.
    Moved(usize),
    /// Keys move with `MIGRATE`, because atomic migration failed for this reason.
    FellBack(String),
    /// The target at this address has evicted so many keys during the transfer.
    Evicted(String, u64),
}

type Report<'r, 't> = &'r mut dyn FnMut(Event<'t>) -> Result<(), Failure>;

/// One transfer and how it is run.
#[derive(Clone, Copy)]
struct Job<'t> {
    transfer: &'t Transfer,
    /// The memory of the slots, as far as it is known.
    sizes: &'t Loads,
    voice: Voice,
}

impl Cluster<'_> {
    /// Runs transfers that have passed `check_capacity`, which gave `sizes`. After a failure the running ones finish and no other
    /// starts. Transfers that print each slot run one at a time.
    pub fn transfer_all<'t>(
        &mut self,
        transfers: &'t [Transfer],
        sizes: &'t Loads,
        voice: Voice,
        report: Report<'_, 't>,
    ) -> Result<(), BalanceError> {
        if transfers.is_empty() {
            return Ok(());
        }
        self.wait_until_acquainted()?;
        if voice == Voice::Loud {
            transfers.iter().try_for_each(|transfer| self.transfer(Job { transfer, sizes, voice }, report))?;
        } else {
            self.transfer_in_parallel(transfers, sizes, report)?;
        }
        self.await_propagation();
        Ok(())
    }

    /// Warns of each target that lacks a user of its sources. Nodes that refuse `ACL USERS` are not compared.
    pub fn warn_of_missing_users(&mut self, transfers: &[Transfer]) -> Result<(), Failure> {
        let mut users = |id| -> Option<BTreeSet<String>> {
            let reply = self.ask(id, &["ACL", "USERS"]).ok()?;
            let names = reply.as_array()?.iter().filter_map(Value::as_bytes);
            Some(names.map(|name| String::from_utf8_lossy(name).escape_debug().to_string()).collect())
        };
        let mut missing: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
        for Transfer { from, to, .. } in transfers {
            if let Some((wanted, own)) = users(from).zip(users(to)).filter(|(wanted, own)| !wanted.is_subset(own)) {
                missing.entry(to).or_default().extend(&wanted - &own);
            }
        }
        missing.into_iter().try_for_each(|(to, names)| {
            let (node, names) = (self.address(to), Vec::from_iter(names).join(", "));
            self.manager.warn(&format!(
                "[WARNING] Node {node} lacks these users, whose clients will fail for the slots that it gets: {names}. \
                 `rubellite doctor {node}` shows the commands that create them.\n"
            ))
        })
    }

    fn transfer_in_parallel<'t>(
        &mut self,
        transfers: &'t [Transfer],
        sizes: &'t Loads,
        report: Report<'_, 't>,
    ) -> Result<(), BalanceError> {
        let manager = self.manager;
        let seed = self.picture.nodes[0].clone();
        let (mut schedule, mut idle, mut running, mut outcome) = (Schedule::new(transfers), Vec::new(), 0, Ok(()));
        let (sender, messages) = mpsc::channel();
        thread::scope(|scope| {
            loop {
                while outcome.is_ok()
                    && running < PARALLEL
                    && let Some(transfer) = schedule.start()
                {
                    let (sender, seed, worker) = (sender.clone(), &seed, idle.pop());
                    running += 1;
                    scope.spawn(move || {
                        let worker = worker.map_or_else(|| Cluster::load(manager, &seed.host, seed.port, false), Ok);
                        let ended = worker.map_err(BalanceError::from).and_then(|mut worker| {
                            let mut report = |event| sender.send(Message::Event(event)).map_err(|_| super::FAILED);
                            worker.transfer(Job { transfer, sizes, voice: Voice::Quiet }, &mut report)?;
                            Ok(Box::new(worker))
                        });
                        let _ = sender.send(Message::Ended(transfer, ended));
                    });
                }
                let step = match (running > 0).then(|| messages.recv().ok()).flatten() {
                    None => return outcome,
                    Some(Message::Event(event)) => report(event).map_err(BalanceError::from),
                    Some(Message::Ended(transfer, ended)) => {
                        running -= 1;
                        schedule.finish(transfer);
                        ended.map(|worker| idle.push(*worker))
                    }
                };
                outcome = outcome.and(step);
            }
        })
    }

    fn transfer<'t>(&mut self, job: Job<'t>, report: Report<'_, 't>) -> Result<(), BalanceError> {
        let to = &job.transfer.to;
        report(Event::Started(job.transfer))?;
        let evicted = |cluster: &mut Self| {
            cluster.ask(to, &["INFO", "stats"]).ok().map(|reply| Fields::of_info(&reply).number("evicted_keys"))
        };
        let before = evicted(self);
        let outcome = self.transfer_slots(job, report);
        if let Some((before, after)) = before.zip(evicted(self)).filter(|(before, after)| after > before) {
            report(Event::Evicted(self.address(to), after - before))?;
        }
        outcome
    }

    fn transfer_slots<'t>(&mut self, job: Job<'t>, report: Report<'_, 't>) -> Result<(), BalanceError> {
        let Transfer { from, to, slots } = job.transfer;
        let atomic = self.manager.request.atomic;
        match atomic {
            Some(true) => {
                self.check_room(job, slots)?;
                self.migrate_slots(slots, from, to, job.voice)?;
                report(Event::Moved(slots.len()))?;
            }
            None if self.supports_atomic_migration(from, to) => self.transfer_batches(job, report)?,
            _ => self.transfer_keys(job, slots, report)?,
        }
        self.await_owner(to, slots);
        Ok(())
    }

    fn transfer_batches<'t>(&mut self, job: Job<'t>, report: Report<'_, 't>) -> Result<(), BalanceError> {
        let Transfer { from, to, slots } = job.transfer;
        let mut left = slots.as_slice();
        while !left.is_empty() {
            let counts = self.next_batch(left, from);
            let (batch, rest) = left.split_at(counts.len());
            self.check_room(job, batch)?;
            match self.migrate_batch(batch, from, to)? {
                Batch::Moved => {
                    for (slot, keys) in batch.iter().zip(counts).filter(|_| job.voice == Voice::Loud) {
                        self.show_move(*slot, from, to, job.voice)?;
                        self.manager.print(&format!("{}\n", ".".repeat(keys)))?;
                    }
                    report(Event::Moved(batch.len()))?;
                }
                Batch::Declined => self.transfer_keys(job, batch, report)?,
                Batch::Unavailable(why) => {
                    report(Event::FellBack(why))?;
                    return self.transfer_keys(job, left, report);
                }
            }
            left = rest;
        }
        Ok(())
    }

    fn transfer_keys<'t>(&mut self, job: Job<'t>, slots: &[Slot], report: Report<'_, 't>) -> Result<(), BalanceError> {
        for slots in slots.chunks(TOGETHER) {
            self.check_room(job, slots)?;
            self.move_slots(slots, &job.transfer.from, &job.transfer.to, job.voice)?;
            report(Event::Moved(slots.len()))?;
        }
        Ok(())
    }

    /// A target evicts keys to make room for `MIGRATE`, and Valkey also for an import.
    fn check_room(&mut self, job: Job<'_>, slots: &[Slot]) -> Result<(), BalanceError> {
        let Transfer { from, to, .. } = job.transfer;
        let memory = self.memory(to)?;
        let bytes = match job.sizes.sum(slots.iter().copied()) {
            // The limit or the keys may be newer than the plan.
            0 if memory.limit > 0 => self.mean_slot_memory(from, slots)?.iter().map(|(_, bytes)| bytes).sum(),
            bytes => bytes,
        };
        let bytes = self.memory(from)?.size_on(memory, bytes);
        let full = |Overflow { needed, limit, .. }, node| BalanceError::Full { node, needed, limit };
        memory.admit(to, bytes, BRIM).map_err(|overflow| full(overflow, self.address(to)))
    }
}

/// From a transfer's thread. Its connections come back for the next transfer.
enum Message<'t, 'm> {
    Event(Event<'t>),
    Ended(&'t Transfer, Result<Box<Cluster<'m>>, BalanceError>),
}
