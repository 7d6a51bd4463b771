//! The objects that name a shard's writer. Each has the next epoch in its key, so of two competing servers only one can create it.

use serde::{Deserialize, Serialize};

use crate::format::{self, Origin, WriterNote};
use crate::{END, Error, Store};

/// Why the writer has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Reason {
    /// The shard had no writer.
    First,
    /// A replica was promoted.
    Failover,
    /// A server has started with the writer's data, and presumes that the writer has stopped.
    Restart,
    /// The writer has become a replica of the claim's `heir`.
    Release,
    /// A writer that was presumed to have stopped is running.
    Reclaim,
    /// `ARCHIVE TAKEOVER`, or a reason that a later release knows.
    #[serde(other)]
    Takeover,
}

/// `<shard>/claims/<epoch>.json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// From the key. 0 stands for a writer of format 1, which made no claim.
    #[serde(skip)]
    pub epoch: u64,
    pub reason: Reason,
    /// The writer's replication ID.
    pub history: String,
    /// A restore to any later time follows this history.
    pub since: i64,
    pub origin: Origin,
    /// The histories of the same server before its restarts, the nearest first.
    pub earlier_runs: Vec<String>,
    /// The logs of its parent reach this offset, as far as the writer knows.
    pub inherited: u64,
    pub heir: Option<String>,
    /// How long the previous writer may still reclaim the archive. Nothing is deleted meanwhile.
    pub probation_ms: u32,
    /// In force until the history has a log.
    pub note: WriterNote,
}

pub(crate) fn key(shard: &str, epoch: u64) -> String {
    format!("{shard}/claims/{epoch:020}.json")
}

/// The epochs of the claims after `after`, ascending.
pub(crate) fn epochs(store: &dyn Store, shard: &str, after: u64) -> Result<Vec<u64>, Error> {
    let directory = format!("{shard}/claims");
    let objects: Result<Vec<_>, _> = store.list(&directory, &key(shard, after), END).collect();
    let objects = objects.map_err(Error::store("list", &directory))?;
    let parse = |key: &str| key.rsplit('/').next()?.strip_suffix(".json")?.parse::<u32>().ok().map(u64::from);
    let mut epochs: Vec<u64> = objects.iter().filter_map(|object| parse(&object.key)).collect();
    epochs.sort_unstable();
    Ok(epochs)
}

impl Claim {
    pub fn read(store: &dyn Store, shard: &str, epoch: u64) -> Result<Claim, Error> {
        let key = key(shard, epoch);
        let claim = format::read_json::<Claim>(store, &key)?.filter(|claim| format::is_id(&claim.history));
        claim.map(|claim| Claim { epoch, ..claim }).ok_or_else(|| Error::damaged(&key, "it names no writer"))
    }

    /// Returns false if another server has this epoch.
    pub fn create(&self, store: &dyn Store, shard: &str) -> Result<bool, Error> {
        format::put_json(store, &key(shard, self.epoch), self)?;
        Ok(Claim::read(store, shard, self.epoch)? == *self)
    }

    /// Whether the writer's data descend from this history, or the same server wrote it earlier.
    pub fn is_related(&self, id: &str) -> bool {
        self.is_by(id) || self.origin.parents.iter().any(|fork| fork.id == id)
    }

    /// Whether the server that made the claim has written this history.
    pub fn is_by(&self, id: &str) -> bool {
        self.history == id || self.earlier_runs.iter().any(|earlier| earlier == id)
    }
}
