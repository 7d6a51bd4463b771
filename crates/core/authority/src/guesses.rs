//! What has to be guessed about the data set of a Redis or Valkey server, because its INFO does not say.
//!
//! They do not report what they started with, and do not recover their replication ID and offset from an AOF. So an intact primary
//! of theirs looks unrelated after a restart.

use crate::origin::Origin;

/// What a server without `master_repl_origin` started with.
pub(crate) fn origin(has_aof: bool, keys: u64, has_loaded_keys: bool) -> Origin {
    match () {
        () if has_aof && keys > 0 => Origin::Untracked,
        () if has_loaded_keys => Origin::Loaded,
        () => Origin::Empty,
    }
}

/// Whether a primary that has lost its replication ID still has the replica's data: it has more than half as many keys.
pub(crate) fn is_intact(origin: Origin, keys: u64, replica_keys: u64) -> bool {
    origin == Origin::Untracked && keys > replica_keys / 2
}

/// Whether a low offset shows that data were lost. It does not if keys were loaded without one.
pub(crate) fn offset_is_meaningful(origin: Origin, has_second_id: bool) -> bool {
    origin == Origin::Empty || has_second_id
}
