//! Measures the memory and the CPU time of each slot, with commands that Valkey has too.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use client::{Client, Value};
use cluster_admin::capacity::{self, Memory, Overflow};
use cluster_admin::execute::block_on;
use cluster_admin::load::Loads;
use cluster_admin::{NodeId, Slot, SlotSet, Transfer};
use discovery::Fields;

use super::Voice;
use super::balance_error::BalanceError;
use super::cluster::Cluster;

/// How many of a node's keys are measured. A larger sample is taken while the smaller does not explain the node's memory, which
/// happens when a few keys are very large.
const SAMPLES: [u64; 3] = [40_000, 300_000, 2_000_000];
/// The keys of a slot arrive in one reply, which counts against `maxmemory`. So many are measured even on a full node.
const SAFE_DEPTH: u64 = 16_384;
/// The free memory that each further key needs.
const BYTES_PER_KEY: u64 = 1024;
/// By so many bytes `INFO` may differ from the sum of the keys, even on an almost empty node.
const SLACK: u64 = 1 << 20;
/// CPU time is measured in so many intervals.
const INTERVALS: usize = 4;
/// Less time than this in one interval is never a spike.
const SPIKE_MICROS: u64 = 200;

/// The number of keys of a slot in one database.
struct Count {
    db: usize,
    slot: Slot,
    keys: u64,
}

/// The memory of a primary's slots: each slot's key count times the mean `MEMORY USAGE` of some of its keys, scaled to the total in
/// `INFO`. The connection must have database 0 selected, and has again on success.
pub fn slot_memory(link: &mut Client, node: &str, slots: &SlotSet) -> Result<Vec<(Slot, u64)>, BalanceError> {
    let mut probe = Probe { link, node, db: 0 };
    let info = probe.info()?;
    let mut counts = Vec::new();
    for db in info.iter().filter_map(|(name, _)| name.strip_prefix("db")?.parse().ok()) {
        let commands = slots.iter().map(|slot| words(&["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()])).collect();
        let keys = probe.ask(db, commands)?.into_iter().map(|reply| number(&reply));
        counts.extend(slots.iter().zip(keys).filter(|(_, keys)| *keys > 0).map(|(slot, keys)| Count {
            db,
            slot,
            keys,
        }));
    }
    let memory = Memory::of(&info);
    let total = memory.data as f64;
    let (mut sizes, mut sum) = (Vec::new(), 0.0);
    for sample in SAMPLES {
        let depth = depth(&counts, sample).min(max_depth(memory));
        sizes = probe.sizes(&counts, depth)?;
        sum = sizes.iter().sum();
        if (total - sum).abs() <= total / 10.0 + SLACK as f64 || counts.iter().all(|count| count.keys <= depth) {
            break;
        }
    }
    probe.ask(0, Vec::new())?;
    let scale = sum.clamp(total - SLACK as f64, total + SLACK as f64) / sum.max(1.0);
    Ok(counts.iter().zip(sizes).map(|(count, size)| (count.slot, (size * scale) as u64)).collect())
}

/// The most keys to take from each slot for a sample of about this size.
fn depth(counts: &[Count], sample: u64) -> u64 {
    let is_enough = |depth: &u64| counts.iter().map(|count| count.keys.min(*depth)).sum::<u64>() >= sample;
    (1..=sample.ilog2()).map(|power| 1 << power).find(is_enough).unwrap_or(sample)
}

fn max_depth(Memory { used, limit, .. }: Memory) -> u64 {
    if limit == 0 { u64::MAX } else { SAFE_DEPTH.max(limit.saturating_sub(used) / BYTES_PER_KEY) }
}

/// Servers count the time for which a command was preempted, too. One such command must not make its slot look hot.
fn sum_without_spike(mut micros: [u64; INTERVALS]) -> u64 {
    micros.sort_unstable_by(|a, b| b.cmp(a));
    micros[0] = micros[0].min(micros[1].saturating_mul(2).max(SPIKE_MICROS));
    micros.into_iter().fold(0, u64::saturating_add)
}

struct Probe<'p> {
    link: &'p mut Client,
    node: &'p str,
    db: usize,
}

impl Probe<'_> {
    /// The estimated bytes for each of the counts.
    fn sizes(&mut self, counts: &[Count], depth: u64) -> Result<Vec<f64>, BalanceError> {
        let mut sizes = Vec::new();
        let together = (4096 / depth).max(1) as usize;
        for counts in counts.chunk_by(|a, b| a.db == b.db).flat_map(|counts| counts.chunks(together)) {
            let list = |it: &Count| words(&["CLUSTER", "GETKEYSINSLOT", &it.slot.to_string(), &depth.to_string()]);
            let lists = self.ask(counts[0].db, counts.iter().map(list).collect())?;
            let keys = || lists.iter().map(|list| list.as_array().unwrap_or_default());
            let usage =
                |key: &Value| vec![b"MEMORY".to_vec(), b"USAGE".to_vec(), key.as_bytes().unwrap_or_default().to_vec()];
            let mut replies = self.ask(counts[0].db, keys().flatten().map(usage).collect())?.into_iter();
            for (count, keys) in counts.iter().zip(keys()) {
                let bytes: f64 = replies.by_ref().take(keys.len()).map(|reply| number(&reply) as f64).sum();
                sizes.push(bytes / keys.len().max(1) as f64 * count.keys as f64);
            }
        }
        Ok(sizes)
    }

    fn info(&mut self) -> Result<Fields, BalanceError> {
        Ok(self.ask(0, vec![words(&["INFO"])])?.first().map_or_default(Fields::of_info))
    }

    /// Runs commands in a database. A key that has left a half-moved slot is not an error.
    fn ask(&mut self, db: usize, commands: Vec<Vec<Vec<u8>>>) -> Result<Vec<Value>, BalanceError> {
        if self.db != db {
            self.ask(self.db, vec![words(&["SELECT", &db.to_string()])])?;
            self.db = db;
        }
        let failed = |reason: String| BalanceError::Node { node: self.node.to_owned(), reason };
        let replies = self.link.pipeline(&commands).map_err(|error| failed(error.to_string()))?;
        match replies.iter().filter_map(Value::as_error).find(|text| !text.starts_with(b"ASK ")) {
            Some(text) => Err(failed(String::from_utf8_lossy(text).into_owned())),
            None => Ok(replies),
        }
    }
}

fn words(words: &[&str]) -> Vec<Vec<u8>> {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}

fn number(reply: &Value) -> u64 {
    reply.as_int().and_then(|number| number.try_into().ok()).unwrap_or(0)
}

impl Cluster<'_> {
    /// The memory of every slot, in bytes.
    pub fn memory_loads(&mut self) -> Result<Loads, BalanceError> {
        let mut loads = Loads::default();
        for (id, slots) in self.owners() {
            loads.extend(self.slot_memory(&id, &slots)?);
        }
        Ok(loads)
    }

    /// The CPU time that every slot takes during the next `period`, in microseconds.
    pub fn cpu_loads(&mut self, period: Duration) -> Result<Loads, BalanceError> {
        let mut readings = vec![self.cpu_counters()?];
        for _ in 0..INTERVALS {
            thread::sleep(period / INTERVALS as u32);
            readings.push(self.cpu_counters()?);
        }
        let spent = |slot| std::array::from_fn(|at| readings[at + 1].of(slot).saturating_sub(readings[at].of(slot)));
        let mut loads = Loads::default();
        loads.extend(Slot::all().map(|slot| (slot, sum_without_spike(spent(slot)))));
        Ok(loads)
    }

    /// Refuses transfers that would fill a target. `known` is the memory of all slots, if it has been measured. Returns the memory
    /// of the slots that had to be measured.
    pub fn check_capacity(&mut self, transfers: &[Transfer], known: Option<&Loads>) -> Result<Loads, BalanceError> {
        let mut memory = BTreeMap::new();
        for id in transfers.iter().flat_map(|transfer| [&transfer.from, &transfer.to]) {
            if !memory.contains_key(id) {
                self.check_copies(id)?;
                memory.insert(id, self.memory(id)?);
            }
        }
        let mut sizes = known.cloned().unwrap_or_default();
        for (id, slots) in self.owners() {
            if known.is_none() && transfers.iter().any(|it| it.from == id && memory[&it.to].limit > 0) {
                sizes.extend(self.slot_memory(&id, &slots).or_else(|_| {
                    // The user may lack `MEMORY USAGE`. The measurement may have stopped in another database.
                    let _ = self.ask(&id, &["SELECT", "0"]);
                    self.mean_slot_memory(&id, &slots.iter().collect::<Vec<_>>())
                })?);
            }
        }
        let checked = capacity::check(transfers, |id| memory[id], |it| sizes.sum(it.slots.iter().copied()));
        checked.map(|()| sizes).map_err(|Overflow { node, needed, limit }| BalanceError::WouldFill {
            node: self.address(&node),
            needed,
            limit,
        })
    }

    /// Both ends of a transfer have to commit it. A replica that is still syncing counts, because the transfer waits for it.
    fn check_copies(&mut self, id: &NodeId) -> Result<(), BalanceError> {
        let needed = Fields::of_info(&self.query(id, &["INFO", "durability"])?).number("durability_min_copies");
        let replicas = self.picture.nodes.iter().filter(|node| node.reachable && node.primary.as_ref() == Some(id));
        let copies = 1 + replicas.count() as u64;
        if copies < needed {
            Err(BalanceError::TooFewCopies { node: self.address(id), copies, needed })
        } else {
            Ok(())
        }
    }

    pub fn memory(&mut self, id: &NodeId) -> Result<Memory, BalanceError> {
        Ok(Memory::of(&Fields::of_info(&self.query(id, &["INFO", "memory"])?)))
    }

    fn owners(&self) -> Vec<(NodeId, SlotSet)> {
        let owners = self.picture.reachable_primaries().filter(|node| !node.slots.is_empty());
        owners.map(|node| (node.id.clone(), node.slots.clone())).collect()
    }

    fn slot_memory(&mut self, id: &NodeId, slots: &SlotSet) -> Result<Vec<(Slot, u64)>, BalanceError> {
        let node = self.address(id);
        let link = self.link(id).ok_or_else(|| BalanceError::Unreachable(vec![node.clone()]))?;
        slot_memory(link, &node, slots)
    }

    /// An estimate for which all keys of the node count as equally large.
    pub fn mean_slot_memory(&mut self, id: &NodeId, slots: &[Slot]) -> Result<Vec<(Slot, u64)>, BalanceError> {
        let info = Fields::of_info(&self.query(id, &["INFO"])?);
        let mean = Memory::of(&info).data / info.keys().max(1);
        let counts = block_on(self.executor(Voice::Quiet).count_keys(id, slots));
        let counts =
            counts.map_err(|it| BalanceError::Node { node: it.address, reason: it.refusal.text().to_owned() })?;
        Ok(slots.iter().zip(counts).map(|(slot, keys)| (*slot, mean.saturating_mul(keys))).collect())
    }

    fn cpu_counters(&mut self) -> Result<Loads, BalanceError> {
        let mut counters = Loads::default();
        for (id, _) in self.owners() {
            let reply = self.query(&id, &["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383"])?;
            for entry in reply.as_array().unwrap_or_default() {
                let Some([slot, stats]) = entry.as_array() else { continue };
                let cpu =
                    stats.field("cpu-usec").ok_or_else(|| BalanceError::NoSlotStats { node: self.address(&id) })?;
                counters.extend(Slot::at(number(slot) as usize).map(|slot| (slot, number(cpu))));
            }
        }
        Ok(counters)
    }

    fn query(&mut self, id: &NodeId, words: &[&str]) -> Result<Value, BalanceError> {
        let reply = self.ask(id, words);
        reply.map_err(|refusal| BalanceError::Node { node: self.address(id), reason: refusal.text().to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_interval_is_not_load() {
        assert_eq!(sum_without_spike([1000, 1500, 900, 1100]), 4500);
        assert_eq!(sum_without_spike([0, 7, 0, 0]), 7);
        assert_eq!(sum_without_spike([10, 90_000, 10, 10]), 230);
    }

    #[test]
    fn small_slots_leave_their_part_of_the_sample_to_large_ones() {
        let counts = |keys: &[u64]| -> Vec<Count> {
            Slot::all().zip(keys).map(|(slot, keys)| Count { db: 0, slot, keys: *keys }).collect()
        };
        assert_eq!(depth(&counts(&[500; 100]), 800), 8);
        assert_eq!(depth(&counts(&[1, 1, 1, 5000]), 500), 500);
        assert_eq!(depth(&counts(&[3, 4]), 800), 800);
    }

    #[test]
    fn a_full_node_is_not_asked_for_long_lists_of_keys() {
        let depth = |used, limit| max_depth(Memory { used, limit, ..Memory::default() });
        assert_eq!([depth(1 << 30, 1 << 30), depth(0, 1 << 30), depth(1 << 30, 0)], [SAFE_DEPTH, 1 << 20, u64::MAX]);
    }
}
