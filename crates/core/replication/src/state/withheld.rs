//! The writes at which the stream of a replica has ended, because the replica lacks their type.
//!
//! A partial resync would only lead it to the same write again. So it needs a full sync, which it gets once it can load the dataset.

use journal::{ReplId, ReplOffset};
use keyspace::RdbFeatures;

use super::State;

/// The last such write of one type.
pub(super) struct Withheld {
    of: RdbFeatures,
    history: ReplId,
    offset: ReplOffset,
}

impl State {
    /// A stream has ended at `offset`, inside a write of this type.
    pub(crate) fn write_withheld(&mut self, of: RdbFeatures, history: ReplId, offset: ReplOffset) {
        self.withheld.retain(|old| old.history == history && (old.of != of || old.offset > offset));
        if self.withheld.iter().all(|old| old.of != of) {
            self.withheld.push(Withheld { of, history, offset });
        }
    }

    /// Whether the stream after `from` is known to have a write that this client, which has yet to become a replica, cannot store.
    pub fn would_be_withheld(&self, client: u64, history: ReplId, from: ReplOffset) -> bool {
        let lacking = self.announced(client).missing_modules();
        self.withheld.iter().any(|write| write.history == history && write.offset > from && lacking.has(write.of))
    }
}
