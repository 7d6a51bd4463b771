//! An edit leaves a compressed string plain, and the next command makes room for it. No room is made during a transaction or
//! script, so one that edits a whole cache must compress as it goes.

use structures::footprint::Footprint;

use super::sweep::REWARD;
use crate::{Key, Space};

/// Edits may exceed the memory limit by this fraction of it.
const EXCESS_SHARE: u64 = 32;

impl Space<'_> {
    /// An edit has decompressed the string of this key.
    #[cold]
    pub(crate) fn note_expanded(&mut self, key: &Key<'_>) {
        let Some(compression) = self.compression().cloned() else { return };
        let (db, expanded, shard) = (self.db, self.expanded, self.shard(key));
        let used = shard.counts.ledger.as_ref().map_or(0, |ledger| ledger.keyspace_with_deferred()) + expanded;
        let is_short = used.saturating_sub(compression.limit()) > compression.limit() / EXCESS_SHARE;
        let left_plain = shard
            .represent(db, key, |entry| if is_short && compression.shrink(entry) > 0 { 0 } else { entry.footprint() });
        let left_plain = left_plain.unwrap_or(0) as u64;
        // This saving is certain, so the sweep gets its credit in advance. It would otherwise evict on its way there.
        compression.sweep.grant(left_plain * REWARD);
        self.expanded += left_plain;
    }
}
