//! What the archive needs to know of its server.

use crate::Error;
use crate::format::Fork;

/// The server at the moment of one step.
#[derive(Clone, Debug, Default)]
pub struct Situation {
    /// The current time.
    pub now: i64,
    /// Milliseconds on a clock that is never set.
    pub monotonic: i64,
    /// The name of the server's shard.
    pub shard: String,
    /// All shards of its cluster; none outside a cluster.
    pub cluster_shards: Vec<String>,
    /// Whether it is a primary.
    pub is_primary: bool,
    /// Whether it is a replica whose link is up.
    pub is_linked: bool,
    /// False while it may have been replaced without knowing it, as just after a restart.
    pub may_begin: bool,
    /// It is a cluster node without slots or replicas, which may yet become a replica instead of a shard.
    pub is_spare: bool,
    /// No later offset is uploaded.
    pub committed: u64,
    /// The position of its last snapshot file.
    pub snapshot: Option<Fork>,
    /// With an AOF, the offset up to which that is on disk.
    pub fsynced: Option<u64>,
    /// The milliseconds between two logs.
    pub interval: i64,
    /// A client waits, so upload now.
    pub is_urgent: bool,
    /// The server has stopped, and its next log is its last.
    pub is_closing: bool,
    /// The time of an `ARCHIVE TAKEOVER` that has not been answered.
    pub takeover: Option<i64>,
}

impl Situation {
    pub(crate) fn is_cluster(&self) -> bool {
        !self.cluster_shards.is_empty()
    }
}

/// The data with which a server has started.
#[derive(Clone, Debug, Default)]
pub struct Loaded {
    /// The replication ID and offset that its files have recorded.
    pub position: Option<Fork>,
    /// Whether the files had no keys, or there were none.
    pub is_empty: bool,
    /// Whether they were an AOF.
    pub is_aof: bool,
    /// Names the running kernel and the data directory. Two servers rarely run in one place at the same time.
    pub place: String,
}

/// The server's data directory and thread.
pub trait Local {
    /// A small file, if it can be read.
    fn read(&self, name: &str) -> Option<Vec<u8>>;
    /// Replaces a file atomically and durably.
    fn write(&self, name: &str, text: &str) -> Result<(), Error>;
    /// Sleeps briefly.
    fn pause(&self);
}
