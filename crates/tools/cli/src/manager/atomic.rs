//! Moves whole slots with `CLUSTER MIGRATESLOTS`, which Rubellite and Valkey 9 have.
//!
//! A job cannot be resumed, so slots move in bounded batches, and a batch that fails for a passing reason is tried again.

use std::thread;
use std::time::{Duration, Instant};

use client::Value;
use cluster_admin::{NodeId, Slot, SlotSet};

use super::Voice;
use super::balance_error::BalanceError;
use super::cluster::Cluster;
use crate::failure::Failure;

const BATCH_SLOTS: usize = 512;
/// A batch ends with the slot that takes it beyond this.
const BATCH_KEYS: usize = 250_000;
const ATTEMPTS: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_millis(500);
const POLL: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(100));
/// How long the other nodes may take to hear of a move.
const PROPAGATION: Duration = Duration::from_secs(5);
/// How long a job may wait for the target to claim its slots.
const CLAIM: Duration = Duration::from_secs(60);

/// Parts of the messages of jobs that can succeed when they are tried again.
const PASSING: [&str; 6] = [
    "Connection lost to source",
    "Timed out before streaming",
    "Unpaused before",
    "does not agree about current slot ownership",
    "does not know the source node",
    "already being imported",
];
/// Parts of the messages of jobs that lack a permission or an address. `MIGRATE` uses the manager's own.
const UNAVAILABLE: [&str; 6] =
    ["NOAUTH", "NOPERM", "Failed to AUTH", "Unable to connect", "during handshake", "Check logs for more information"];

/// What became of a batch.
pub enum Batch {
    Moved,
    /// These slots must move key by key.
    Declined,
    /// The two nodes cannot migrate atomically, for this reason.
    Unavailable(String),
}

impl Cluster<'_> {
    /// Whether both shards support atomic migration. Their replicas must too, because they follow it.
    pub fn supports_atomic_migration(&mut self, from: &NodeId, to: &NodeId) -> bool {
        let is_involved = |id: &NodeId| id == from || id == to;
        let nodes = self
            .picture
            .nodes
            .iter()
            .filter(|node| is_involved(&node.id) || node.primary.as_ref().is_some_and(is_involved));
        let ids: Vec<NodeId> = nodes.map(|node| node.id.clone()).collect();
        ids.iter().all(|id| self.has_atomic_migration(id) != Some(false))
    }

    /// `None` if the node does not answer.
    fn has_atomic_migration(&mut self, id: &NodeId) -> Option<bool> {
        let link = self.link(id)?;
        // Redis has another protocol under the name `SYNCSLOTS`, and closes the connection of a client that sends it.
        if link.pipeline(&[vec!["CLUSTER", "GETSLOTMIGRATIONS"]]).ok()?.pop()?.as_error().is_some() {
            return Some(false);
        }
        // Older releases of Rubellite have the commands without the feature.
        let reply = link.pipeline(&[vec!["CLUSTER", "SYNCSLOTS", "ACK"]]).ok()?.pop()?;
        Some(reply.as_error().is_some_and(|text| text.ends_with(b"by slot migration clients")))
    }

    /// The key counts of the first of these slots, as many as make a batch.
    pub fn next_batch(&mut self, slots: &[Slot], from: &NodeId) -> Vec<usize> {
        let mut counts = self.key_counts(from, &slots[..slots.len().min(BATCH_SLOTS)]);
        counts.truncate(batch_len(&counts));
        counts
    }

    /// A target that runs out of memory fails the batch. `MIGRATE` would make it evict keys.
    pub fn migrate_batch(&mut self, slots: &[Slot], from: &NodeId, to: &NodeId) -> Result<Batch, BalanceError> {
        // An import would delete them without asking, whatever `--cluster-replace` says.
        if self.key_counts(to, slots).iter().any(|count| *count > 0) {
            return Ok(Batch::Declined);
        }
        let mut attempt = 1;
        loop {
            let Err(why) = self.run_job(slots, from, to, Voice::Quiet)? else { return Ok(Batch::Moved) };
            let mentions = |parts: &[&str]| parts.iter().any(|part| why.contains(part));
            if mentions(&PASSING) && attempt < ATTEMPTS {
                thread::sleep(RETRY_DELAY * attempt);
                attempt += 1;
            } else if mentions(&UNAVAILABLE) && !mentions(&["OOM"]) {
                return Ok(Batch::Unavailable(why));
            } else {
                return Err(BalanceError::Migration(why));
            }
        }
    }

    /// `--cluster-use-atomic-slot-migration`: one job for all slots, without a fallback.
    pub fn migrate_slots(
        &mut self,
        slots: &[Slot],
        from: &NodeId,
        to: &NodeId,
        voice: Voice,
    ) -> Result<(), BalanceError> {
        if voice == Voice::Loud {
            let (ranges, from, to) = (shown(slots), self.address(from), self.address(to));
            self.manager.print(&format!("Moving slot range {ranges} from {from} to {to} via atomic slot migration"))?;
        }
        self.run_job(slots, from, to, voice)?.map_err(BalanceError::Migration)
    }

    /// Waits briefly until every node knows who has the slots, because the next step or a check may ask any of them.
    pub fn await_propagation(&mut self) {
        let began = Instant::now();
        while !self.is_consistent() && began.elapsed() < PROPAGATION {
            thread::sleep(POLL.0 * 5);
        }
    }

    /// Waits briefly until every node knows that `owner` has these slots, whatever other transfers do meanwhile.
    pub fn await_owner(&mut self, owner: &NodeId, slots: &[Slot]) {
        let began = Instant::now();
        for id in self.ids() {
            while !self.sees_owner(&id, owner, slots).unwrap_or(true) && began.elapsed() < PROPAGATION {
                thread::sleep(POLL.0 * 5);
            }
        }
    }

    /// Waits for the jobs that are running, such as one that an interrupted manager started, and reads the cluster again.
    pub fn await_migrations(&mut self) -> Result<(), Failure> {
        let is_running = |job: &Value| !matches!(field(job, "state"), "success" | "failed" | "cancelled" | "");
        let primaries: Vec<NodeId> = self.picture.reachable_primaries().map(|node| node.id.clone()).collect();
        for id in &primaries {
            let mut has_said = false;
            while let Ok(jobs) = self.ask(id, &["CLUSTER", "GETSLOTMIGRATIONS"])
                && jobs.as_array().unwrap_or_default().iter().any(is_running)
            {
                if !std::mem::replace(&mut has_said, true) {
                    self.manager.info(&format!(">>> Waiting for a slot migration on {} to end\n", self.address(id)))?;
                }
                thread::sleep(POLL.1);
            }
        }
        self.await_propagation();
        self.settle()
    }

    fn key_counts(&mut self, at: &NodeId, slots: &[Slot]) -> Vec<usize> {
        let count = |slot: &Slot| vec!["CLUSTER".to_owned(), "COUNTKEYSINSLOT".to_owned(), slot.to_string()];
        let commands: Vec<_> = slots.iter().map(count).collect();
        let replies = self.link(at).and_then(|link| link.pipeline(&commands).ok()).unwrap_or_default();
        (0..slots.len()).map(|at| replies.get(at).and_then(Value::as_int).map_or(0, |count| count as usize)).collect()
    }

    /// Starts a job and waits for its end. The inner error says why it failed.
    fn run_job(
        &mut self,
        slots: &[Slot],
        from: &NodeId,
        to: &NodeId,
        voice: Voice,
    ) -> Result<Result<(), String>, BalanceError> {
        let ranges = shown(slots);
        let mut words = vec!["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"];
        words.extend(ranges.split([' ', '-']).chain(["NODE", to.as_str()]));
        if let Err(refusal) = self.ask(from, &words) {
            return Ok(Err(refusal.text().to_owned()));
        }
        let began = Instant::now();
        let mut granted = None;
        let (name, why) = loop {
            let jobs = match self.ask(from, &["CLUSTER", "GETSLOTMIGRATIONS"]) {
                Ok(jobs) => jobs,
                Err(refusal) => return Ok(Err(refusal.text().to_owned())),
            };
            let Some(job) = find(&jobs, "slot_ranges", &ranges) else {
                // The log of finished jobs may be switched off, and a source that becomes a replica may clear it.
                let has_moved = self.sees_owner(to, to, slots) == Some(true);
                return Ok(has_moved.then_some(()).ok_or("Slot migration not found in GETSLOTMIGRATIONS".to_owned()));
            };
            match field(job, "state") {
                "success" => return Ok(Ok(())),
                "cancelled" => return Ok(Err("Slot migration was cancelled".to_owned())),
                "failed" => break (field(job, "name").to_owned(), field(job, "message").to_owned()),
                "failover-granted" if granted.get_or_insert_with(Instant::now).elapsed() > CLAIM => {
                    let (source, target) = (self.address(from), self.address(to));
                    return Err(BalanceError::Migration(format!(
                        "{target} has not claimed slots {ranges}, which are unavailable until its shard answers. If that \
                         shard is gone for good, send CLUSTER SETSLOT {} NODE {} to {source}.",
                        slots[0],
                        from.as_str()
                    )));
                }
                _ => {}
            }
            let pause = (began.elapsed() / 10).clamp(POLL.0, POLL.1);
            if voice == Voice::Loud && pause == POLL.1 {
                self.manager.print(".")?;
            }
            thread::sleep(pause);
        };
        // If the target ended the job, the source knows only that the connection is gone.
        thread::sleep(POLL.1);
        let jobs = self.ask(to, &["CLUSTER", "GETSLOTMIGRATIONS"]).unwrap_or(Value::Null);
        Ok(Err(match find(&jobs, "name", &name).map(|job| field(job, "message")) {
            Some(cause) if why.starts_with("Connection lost to target.") && !cause.is_empty() => {
                format!("{} says: {cause}", self.address(to))
            }
            _ => why,
        }))
    }

    /// `None` if the node does not answer.
    fn sees_owner(&mut self, at: &NodeId, owner: &NodeId, slots: &[Slot]) -> Option<bool> {
        let nodes = self.nodes(at).ok()?;
        Some(nodes.iter().any(|node| node.id == *owner && slots.iter().all(|slot| node.slots.contains(*slot))))
    }
}

/// `0-5 7-7`, as `CLUSTER GETSLOTMIGRATIONS` shows slots.
pub fn shown(slots: &[Slot]) -> String {
    let ranges = slots.iter().copied().collect::<SlotSet>().ranges();
    ranges.iter().map(|(first, last)| format!("{first}-{last}")).collect::<Vec<_>>().join(" ")
}

/// How many slots with these numbers of keys make a batch: at least one.
fn batch_len(counts: &[usize]) -> usize {
    let before = counts.iter().scan(0, |keys, count| Some(std::mem::replace(keys, *keys + count)));
    before.take_while(|keys| *keys < BATCH_KEYS).count()
}

/// The newest job with this value in a field.
fn find<'v>(jobs: &'v Value, name: &str, value: &str) -> Option<&'v Value> {
    jobs.as_array()?.iter().find(|job| field(job, name) == value)
}

fn field<'v>(job: &'v Value, name: &str) -> &'v str {
    job.field(name).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_ends_with_the_slot_that_fills_it() {
        assert_eq!(batch_len(&[0, 5, 5]), 3);
        assert_eq!(batch_len(&[BATCH_KEYS * 9, 1]), 1);
        assert_eq!(batch_len(&[BATCH_KEYS - 1, 7, 1]), 2);
    }
}
