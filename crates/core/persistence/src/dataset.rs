//! What persistence needs from a server to start a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::Config;
use journal::{History, ReplOffset};
use keyspace::{AccessClock, Db, DbIndex, RdbFeatures, Shard, ShardMap, UnixMillis};
use rdb::{Form, Version};
use value::extension::AuxRecord;

use crate::records::{Accesses, Records};

/// A server's data and settings under the global lock. Borrowing every shard proves that the lock is held.
pub struct Dataset<'a> {
    /// All shards.
    pub shards: Vec<&'a mut Shard>,
    /// Which shard holds which keys.
    pub map: ShardMap,
    /// The current configuration.
    pub config: Arc<Config>,
    /// The time of the operation.
    pub now: UnixMillis,
    /// Interprets the LRU and LFU data of keys.
    pub access_clock: AccessClock,
    /// The code of the function libraries.
    pub functions: Vec<Arc<[u8]>>,
    /// The number of changes since startup.
    pub changes: u64,
    /// The replication IDs that a snapshot records.
    pub history: History,
    /// The log has only expiries and messages after this offset.
    pub data_offset: Option<ReplOffset>,
    /// A writable replica has made changes that are not in the journal.
    pub has_local_writes: bool,
    /// How often cluster keys that were set aside have been put back.
    pub times_put_back: u64,
    /// The atomic slot migrations whose keys are among the data.
    pub slot_imports: SlotImports,
    /// The ID of a named cluster's node.
    pub node_id: Option<String>,
    /// The note with what an active-active site knows of its peers.
    pub site_state: Option<Vec<u8>>,
    /// The definitions of indexes.
    pub catalog: StoredCatalog,
}

/// The definitions of indexes, in each encoding that a snapshot may need.
#[derive(Clone, Debug, Default)]
pub struct StoredCatalog {
    /// Orders the catalogs of a cluster's nodes; 0 outside a cluster.
    pub epoch: u64,
    /// Empty without indexes and dictionaries.
    pub records: Vec<AuxRecord>,
    /// What a replica must support to load them.
    pub features: RdbFeatures,
    /// Commands that restore the epoch and the records.
    pub commands: Vec<u8>,
}

impl StoredCatalog {
    pub(crate) const EPOCH_FIELD: &[u8] = b"index-catalog-epoch";

    fn write(&self, form: Records, out: &mut Vec<u8>) {
        let Records::Rdb(form) = form else { return out.extend_from_slice(&self.commands) };
        if self.epoch != 0 {
            form.aux(out, Self::EPOCH_FIELD, self.epoch.to_string().as_bytes());
        }
        self.records.iter().for_each(|record| form.aux_record(out, record));
    }
}

/// A durable shard's slot entries and the open imports of atomic slot migrations, in each encoding that a snapshot may need.
#[derive(Clone, Debug, Default)]
pub struct SlotImports {
    /// The value of the auxiliary field `SlotImports::AUX_FIELD`, which every RDB version can hold.
    pub aux_value: Vec<u8>,
    /// The name and the slot ranges of each, for the opcode of Valkey's version.
    pub jobs: Vec<SlotImport>,
    /// The value of the auxiliary field `SlotImports::ENTRIES_FIELD`.
    pub entries: Vec<u8>,
    /// Commands that restore all of it.
    pub commands: Vec<u8>,
}

/// The name of an import, and its ranges of slots.
pub type SlotImport = (Vec<u8>, Vec<(u16, u16)>);

impl SlotImports {
    pub(crate) const AUX_FIELD: &[u8] = b"cluster-slot-imports";
    pub(crate) const ENTRIES_FIELD: &[u8] = b"cluster-slot-entries";

    pub(crate) fn write(&self, form: Records, out: &mut Vec<u8>) {
        let Records::Rdb(form) = form else { return out.extend_from_slice(&self.commands) };
        for (name, value) in [(Self::ENTRIES_FIELD, &self.entries), (Self::AUX_FIELD, &self.aux_value)] {
            if !value.is_empty() {
                form.aux(out, name, value);
            }
        }
        for (name, ranges) in self.jobs.iter().filter(|_| form.version == Version::FIELD_EXPIRY) {
            Form::slot_import(out, name, ranges.iter().copied());
        }
    }
}

impl Dataset<'_> {
    /// The data types in use that not every RDB version can store.
    pub fn features(&mut self) -> RdbFeatures {
        RdbFeatures::among(self.shards.iter_mut().map(|shard| &mut **shard))
            | self.catalog.features
            | RdbFeatures::SLOT_IMPORTS.when(!self.slot_imports.jobs.is_empty())
    }

    /// RDB records carry idle times or frequencies only if the eviction policy uses them.
    pub(crate) fn accesses(&self) -> Accesses {
        let policy = self.config.memory.maxmemory_policy;
        let is_used = policy.is_lru() || policy.is_lrm() || policy.is_lfu();
        if is_used { Accesses::told(self.access_clock) } else { Accesses::default() }
    }

    /// The number of keys, and of keys with a TTL, in each database that has any.
    pub(crate) fn sizes(&self) -> Vec<(DbIndex, (u64, u64))> {
        let mut sizes = BTreeMap::<_, (u64, u64)>::new();
        for (db, part) in self.parts().filter(|(db, _)| db.index() < self.databases()) {
            let (keys, expires) = sizes.entry(db).or_default();
            *keys += part.len() as u64;
            *expires += part.expires() as u64;
        }
        sizes.into_iter().collect()
    }

    /// The parts of all databases that have keys, shard by shard. Hidden databases are among them.
    pub(crate) fn parts(&self) -> impl Iterator<Item = (DbIndex, &Db)> {
        self.shards.iter().flat_map(|shard| shard.present()).filter(|(_, part)| !part.is_empty())
    }

    /// How many databases clients have.
    pub(crate) fn databases(&self) -> usize {
        self.shards.first().map_or(0, |shard| shard.databases())
    }

    /// Appends what a snapshot says about the server, after its function libraries.
    pub(crate) fn write_state(&self, form: Records, out: &mut Vec<u8>) {
        self.slot_imports.write(form, out);
        self.catalog.write(form, out);
        if let Some(note) = &self.site_state {
            form.note(out, note);
        }
    }

    pub(crate) fn seconds(&self) -> i64 {
        self.now.0 / 1000
    }
}
