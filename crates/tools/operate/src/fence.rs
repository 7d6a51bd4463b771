//! Stops the writes of a group with a shared setting, which outlasts failovers and restarts and reaches its replicas.

use discovery::Fields;

pub const MIN_REPLICAS: &str = "min-replicas-to-write";
pub const MAX_LAG: &str = "min-replicas-max-lag";
pub const VERSION: &str = "shared_config_version";

/// A position at or after the last write of a fenced primary. Heartbeats keep advancing the primary's own offset.
#[derive(Default)]
pub struct LastWrite {
    id: String,
    version: u64,
    pub offset: u64,
}

impl LastWrite {
    pub fn of(info: &Fields) -> LastWrite {
        LastWrite { id: info.text("master_replid").to_owned(), version: info.number(VERSION), offset: info.offset() }
    }

    /// Offsets are comparable only under one replication ID, and a shared change may have lifted the fence in between.
    pub fn update(&mut self, primary: &Fields) {
        if !primary.is("master_replid", &self.id) || primary.number(VERSION) != self.version {
            *self = LastWrite::of(primary);
        }
    }

    pub fn is_on(&self, replica: &Fields) -> bool {
        replica.is("master_replid", &self.id)
            && replica.offset() >= self.offset
            && (replica.get(VERSION).is_none() || replica.number(VERSION) >= self.version)
            && !replica.is("loading", "1")
            && !replica.is("master_sync_in_progress", "1")
    }
}
