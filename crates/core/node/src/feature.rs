//! How a feature attaches to the core, which does not know its type.
//!
//! The core reports each [`Event`] to every [`Feature`], and the feature acts through a [`Handle`]. Its control commands and its
//! `INFO` section find it by type, with [`Features::get`]. A client's write causes no event: keys are followed through the keyspace's
//! change feed.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use ::cluster::SlotSet;
use authority::Verdict;
use command::context::Handler;
use command::row::Row;
use keyspace::shadow::{DueScan, Note};
use keyspace::{Key, Shard, Space};
use persistence::StoredCatalog;
use resp::args::Args;
use resp::error::Error;
use value::Limits;
use value::extension::AuxRecord;

use crate::control::Control;
use crate::handle::Handle;

/// Calls its argument with each shard, all of which are locked.
pub type ForEachShard<'a> = &'a dyn Fn(&mut dyn FnMut(&mut Shard));

/// What happens to a server. Only [`Event::Loaded`] and [`Event::WriteFiles`] may wait for the disk.
#[derive(Clone, Copy)]
pub enum Event<'a> {
    /// The data are loaded at startup, and no client has written yet. Under the global lock.
    Loaded { from_aof: bool },
    /// A new configuration, role, slot map or pause is about to be published. Under the global lock.
    ControlChanged { before: &'a Control, after: &'a Control },
    /// The server is promoted, or follows another primary, with these data. [`Event::ControlChanged`] follows under the same lock.
    RoleChanged { is_primary: bool, shards: ForEachShard<'a> },
    /// The keys of these slots are about to be discarded. Under the global lock.
    SlotsDropped(&'a SlotSet),
    /// The target of a `MIGRATE` has its keys before this offset of its history. They are deleted next.
    KeysMigrated { history: &'a str, offset: u64 },
    /// Ten times a second, on the control thread.
    Tick,
    /// After each tick: the bytes that count against `maxmemory`, and that limit, which is 0 if there is none.
    MemorySampled { counted: u64, limit: u64 },
    /// The primary has sent a write without records about shadows. Reported only if there is a [`ShadowOwner`].
    WriteWithoutShadows,
    /// A client that is not a peer's link has published a message. Reported only if there is a [`ShadowOwner`].
    Published { channel: &'a [u8], message: &'a [u8], is_sharded: bool },
    /// A pass of the thread for state files, which [`Handle::disk_thread`] requests.
    WriteFiles,
    /// The server has stopped, and its threads are to end. It can be repeated.
    Stopping,
}

/// The state of an optional subsystem, shared by all threads.
pub trait Feature: Any + Send + Sync {
    /// Runs on the thread that has caused the event. It must not lock the keyspace.
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>);

    /// Why `/readyz` must fail, if it must.
    fn unready(&self) -> Option<&'static str> {
        None
    }

    /// The address of a server that shares this one's data, and may run the previous release.
    fn older_node(&self) -> Option<String> {
        None
    }

    /// Its bytes that count against `maxmemory`. They are sampled on each tick.
    fn counted_memory(&self) -> usize {
        0
    }
}

/// The owner of the keyspace's shadows: metadata beside each key, which snapshots and the journal carry and the core does not interpret.
pub trait ShadowOwner: Send + Sync {
    /// The error for a command whose effect shadows cannot describe.
    fn refusal(&self, row: &Row, args: &Args<'_>) -> Option<Error>;
    /// The state that a snapshot stores with the shadows.
    fn save(&self) -> Vec<u8>;
    /// The data were replaced by a snapshot with this state, or flushed.
    fn restore(&self, state: Option<&[u8]>);
    /// Applies a journal record.
    fn apply(&self, space: &mut Space<'_>, note: &Note<'_>, limits: &Limits);
    /// A step of active expiry: adds the keys that may be deleted, and returns the next cursor.
    fn due_keys(&self, scan: DueScan<'_>, keys: &mut Vec<Box<[u8]>>) -> u64;
    /// Up to `most` fields of a hash that may be deleted, and the handler for their `HDEL`.
    fn due_fields(&self, space: &mut Space<'_>, key: &Key<'_>, most: usize) -> (Vec<Vec<u8>>, Handler);
    /// Whether the data may be used: by this command, or in general.
    fn verdict(&self, command: Option<&Row>) -> Verdict;
    /// The part of the keyspace's memory that [`Feature::counted_memory`] accounts for.
    fn tombstone_bytes(&self) -> u64;
}

/// The owner of the definitions of indexes, which snapshots carry and the core does not interpret. A `space` has the global lock.
pub trait CatalogOwner: Send + Sync {
    /// What a snapshot stores.
    fn save(&self) -> StoredCatalog;
    /// Whether [`CatalogOwner::restore`] can use all of a record. It leaves out what it cannot.
    fn check(&self, record: &AuxRecord) -> Result<(), Error>;
    /// The data were replaced by a snapshot with these definitions.
    fn restore(&self, space: &mut Space<'_>, stored: &StoredCatalog);
    /// Whether a write to this key of database 0 has to wait for background work of an index.
    fn delays_write(&self, key: &[u8]) -> bool;
    /// A command has flushed database 0.
    fn flush(&self, space: &mut Space<'_>, cluster: Option<&::cluster::View>);
}

/// The features of a server. They are attached before it is shared.
#[derive(Default)]
pub struct Features {
    all: Vec<Arc<dyn Feature>>,
    /// `None` if keys have no shadows.
    pub shadows: Option<Arc<dyn ShadowOwner>>,
    /// `None` if the server cannot have indexes.
    pub catalog: Option<Arc<dyn CatalogOwner>>,
    /// The number of indexes that delay writes. While it is 0, [`CatalogOwner::delays_write`] is not asked.
    pub lagging_indexes: Arc<AtomicUsize>,
}

impl Features {
    /// Adds a feature. Features receive an event in the order of these calls.
    pub fn attach(&mut self, feature: Arc<dyn Feature>) {
        self.all.push(feature);
    }

    /// The feature of this type, if it is attached.
    pub fn get<T: Feature>(&self) -> Option<&T> {
        self.iter().find_map(|feature| (feature as &dyn Any).downcast_ref())
    }

    /// The same, to be kept by another thread.
    pub fn shared<T: Feature>(&self) -> Option<Arc<T>> {
        let feature = self.all.iter().find(|feature| (&***feature as &dyn Any).is::<T>())?;
        (feature.clone() as Arc<dyn Any + Send + Sync>).downcast().ok()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &dyn Feature> {
        self.all.iter().map(|feature| &**feature)
    }
}
