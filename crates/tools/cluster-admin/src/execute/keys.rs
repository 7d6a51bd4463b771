//! Counts the keys of slots, and moves them in batches of one `MIGRATE` each.
//!
//! A key that the target already has stops the move, unless both values are equal or [`Options::replace`](super::Options) is set.
//! So does a batch for which the target would have to evict keys.

use discovery::Fields;
use resp::Value;

use super::{Error, Event, Executor, NodeError, Transport};
use crate::capacity::{BRIM, Memory};
use crate::command::cluster;
use crate::{NodeId, Slot};

/// The reply of `DEBUG DIGEST-VALUE` for a missing key.
const ABSENT: &[u8] = b"0000000000000000000000000000000000000000";

/// The most that `cluster-databases` is believed.
const MAX_DATABASES: usize = 1 << 20;

/// The most keys of a slot that move before their size on a target with a `maxmemory` is known.
const FIRST_BATCH: usize = 10;

/// Keys on their way.
struct Batch<'a> {
    from: &'a NodeId,
    to: &'a NodeId,
    db: usize,
    keys: Vec<Vec<u8>>,
}

impl<T: Transport> Executor<'_, T> {
    /// The number of keys that a node has in each slot, over all its databases.
    pub async fn count_keys(&mut self, at: &NodeId, slots: &[Slot]) -> Result<Vec<u64>, NodeError> {
        let databases = self.databases(at).await?;
        self.count_in(at, slots, databases).await
    }

    /// A server without the directive has one database. If the user may not read it, the databases that have keys count.
    pub(super) async fn databases(&mut self, at: &NodeId) -> Result<usize, NodeError> {
        let reply = self.send(at, &[vec!["CONFIG", "GET", "cluster-databases"]]).await?;
        let count = if reply[0].as_error().is_none() {
            Fields::of_reply(&reply[0]).text("cluster-databases").parse().ok()
        } else {
            let info = Fields::of_info(&self.call(at, vec!["INFO", "keyspace"]).await?);
            info.iter().filter_map(|(name, _)| name.strip_prefix("db")?.parse::<usize>().ok()?.checked_add(1)).max()
        };
        Ok(count.unwrap_or(1).clamp(1, MAX_DATABASES))
    }

    pub(super) async fn count_in(
        &mut self,
        at: &NodeId,
        slots: &[Slot],
        databases: usize,
    ) -> Result<Vec<u64>, NodeError> {
        let commands: Vec<_> = slots.iter().map(|slot| cluster(&["COUNTKEYSINSLOT", &slot.to_string()])).collect();
        let mut counts = vec![0_u64; slots.len()];
        for db in (0..databases).filter(|_| !slots.is_empty()) {
            for (count, reply) in counts.iter_mut().zip(self.send_in(at, db, &commands).await?) {
                *count = count.saturating_add(reply.as_int().unwrap_or(0).unsigned_abs());
            }
        }
        Ok(counts)
    }

    /// The memory of a target, if it has a limit.
    pub(super) async fn room(&mut self, at: &NodeId) -> Result<Option<Memory>, NodeError> {
        let reply = self.send(at, &[vec!["INFO", "memory"]]).await?;
        Ok(Some(Memory::of(&Fields::of_info(&reply[0]))).filter(|memory| memory.limit > 0))
    }

    /// The bytes that the keys will take on the target; 0 if the source does not say.
    async fn size(&mut self, batch: &Batch<'_>, target: Memory) -> u64 {
        let mut commands: Vec<_> = batch.keys.iter().map(|key| vec![&b"MEMORY"[..], b"USAGE", key]).collect();
        commands.push(vec![&b"INFO"[..], b"memory"]);
        let replies = self.send_in(batch.from, batch.db, &commands).await.unwrap_or_default();
        let bytes = replies.iter().filter_map(Value::as_int).map(i64::unsigned_abs).fold(0, u64::saturating_add);
        Memory::of(&replies.last().map_or_default(Fields::of_info)).size_on(target, bytes)
    }

    /// A key is expected to take at least as much of `room` as those of the previous batch did. That includes search
    /// indexes, which no estimate on the source can assign to a slot.
    pub(super) async fn move_keys(
        &mut self,
        slot: Slot,
        from: &NodeId,
        to: &NodeId,
        databases: usize,
        room: &mut Option<Memory>,
    ) -> Result<(), Error> {
        self.transport.report(Event::SlotStarted { slot, from, to });
        let list = [cluster(&["GETKEYSINSLOT", &slot.to_string(), &self.options.batch.max(1).to_string()])];
        let mut bytes_per_key = None;
        for db in 0..databases {
            loop {
                let reply = self.send_in(from, db, &list).await.map_err(Error::Migration)?;
                let keys = reply[0].as_array().unwrap_or_default().iter().filter_map(Value::as_bytes);
                let mut batch = Batch { from, to, db, keys: keys.map(<[u8]>::to_vec).collect() };
                if batch.keys.is_empty() {
                    break;
                }
                if let Some(memory) = room {
                    batch.keys.truncate(bytes_per_key.map_or(FIRST_BATCH, |_| usize::MAX));
                    let bytes = bytes_per_key.unwrap_or(0_u64).max(1).saturating_mul(batch.keys.len() as u64);
                    let bytes = bytes.max(self.size(&batch, *memory).await);
                    memory.admit(to, bytes, BRIM).map_err(|_| Error::Full { node: self.picture.address(to), slot })?;
                }
                self.move_batch(slot, &batch).await?;
                if let Some(before) = *room {
                    *room = self.room(to).await?;
                    bytes_per_key = room.map(|now| now.used.saturating_sub(before.used) / batch.keys.len() as u64);
                }
                self.transport.report(Event::KeysMoved(batch.keys.len()));
            }
        }
        self.transport.report(Event::SlotFinished);
        Ok(())
    }

    async fn move_batch(&mut self, slot: Slot, batch: &Batch<'_>) -> Result<(), Error> {
        let error = match self.migrate(batch, false).await {
            Err(Error::Migration(error)) if !error.is_lost() => error,
            other => return other,
        };
        if error.mentions("BUSYKEY") {
            self.transport.report(Event::KeyExists);
            if !self.options.replace {
                self.compare(batch).await?;
            }
            self.transport.report(Event::ReplacingKeys);
            return self.migrate(batch, true).await;
        }
        if !self.options.assign_unserved || self.is_served(batch.from, slot).await {
            return Err(Error::Migration(error));
        }
        self.transport.report(Event::AssigningUnserved(batch.to));
        self.set_slots(batch.from, &[slot], &["NODE", batch.to.as_str()]).await?;
        self.migrate(batch, false).await
    }

    async fn migrate(&mut self, batch: &Batch<'_>, replace: bool) -> Result<(), Error> {
        let target = self.node(batch.to)?;
        let [port, db, timeout] = [target.port.to_string(), batch.db.to_string(), self.options.timeout_ms.to_string()];
        let mut command = ["MIGRATE", &target.host, &port, "", &db, &timeout].map(Vec::from).to_vec();
        command.extend(replace.then(|| b"REPLACE".to_vec()));
        command.extend(self.transport.credentials(target));
        command.push(b"KEYS".to_vec());
        command.extend_from_slice(&batch.keys);
        self.send_in(batch.from, batch.db, &[command]).await.map(drop).map_err(Error::Migration)
    }

    /// Fails unless each key that both nodes have has the same value on both.
    async fn compare(&mut self, batch: &Batch<'_>) -> Result<(), Error> {
        self.transport.report(Event::ComparingValues);
        let command = [[&["DEBUG", "DIGEST-VALUE"].map(Vec::from)[..], &batch.keys].concat()];
        let source = self.send_in(batch.from, batch.db, &command).await;
        let (source, target) = match (source, self.send_in(batch.to, batch.db, &command).await) {
            (Ok(source), Ok(target)) => (source, target),
            (source, target) => {
                return Err(Error::CannotCompare(source.err().into_iter().chain(target.err()).collect()));
            }
        };
        let differs = |at: usize| digest(&source[0], at).zip(digest(&target[0], at)).is_some_and(|(a, b)| a != b);
        let keys: Vec<_> = (0..batch.keys.len()).filter(|at| differs(*at)).map(|at| batch.keys[at].clone()).collect();
        if keys.is_empty() {
            return Ok(());
        }
        Err(Error::KeysDiffer { from: self.picture.address(batch.from), to: self.picture.address(batch.to), keys })
    }

    /// Sends a pipeline to a database, and fails on any error reply. The connection always returns to database 0.
    async fn send_in<S: AsRef<[u8]>>(
        &mut self,
        at: &NodeId,
        db: usize,
        commands: &[Vec<S>],
    ) -> Result<Vec<Value>, NodeError> {
        if db > 0 {
            self.call(at, vec!["SELECT", &db.to_string()]).await?;
        }
        let replies = self.send(at, commands).await?;
        if db > 0 {
            self.call(at, vec!["SELECT", "0"]).await?;
        }
        replies.iter().try_for_each(|reply| self.check(at, reply)).map(|()| replies)
    }
}

fn digest(reply: &Value, at: usize) -> Option<&[u8]> {
    reply.as_array()?.get(at)?.as_bytes().filter(|digest| *digest != ABSENT)
}
