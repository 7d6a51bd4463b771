//! The replicas that lack a type, and the writes at which their streams have ended.
//!
//! A partial resync would only lead it to the same write again. So it needs a full sync, which it gets once it can load the dataset.

use journal::{ReplId, ReplOffset};
use keyspace::RdbFeatures;

use super::{Replica, State};
use crate::Announced;

/// How many refused replicas are remembered.
const MAX_REFUSED: usize = 64;

/// A replica that was disconnected because it lacks a type, and has not been accepted since.
pub(super) struct Refused {
    pub name: String,
    announced: Announced,
    /// The name of the type.
    pub lacks: &'static str,
}

/// The last such write of one type.
pub(super) struct Withheld {
    of: RdbFeatures,
    history: ReplId,
    offset: ReplOffset,
}

impl State {
    /// This replica is disconnected, because it `lacks` the type of that name.
    pub fn note_refusal(&mut self, replica: &Replica, lacks: &'static str) {
        let name = replica.name();
        self.refused.retain(|it| it.name != name);
        self.refused.push(Refused { name, announced: replica.announced().clone(), lacks });
        self.refused.drain(..self.refused.len().saturating_sub(MAX_REFUSED));
    }

    /// Forgets the refused replicas that could load a dataset with these `features`.
    pub fn review_refusals(&mut self, features: RdbFeatures) {
        self.refused.retain_mut(|it| it.announced.lacks(features).map(|lacks| it.lacks = lacks).is_some());
    }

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
