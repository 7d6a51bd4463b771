//! The record that a primary's data continue the archive, and that it only waits for the writer to stop.
//!
//! A full sync does not tell a replica where its primary's data came from. If the replica is promoted before that primary has a
//! claim, this record is its only link to the archive.

use serde::{Deserialize, Serialize};

use crate::feed::Run;
use crate::{Error, Store, format};

/// `<shard>/candidates/<replid>.json`. Any later log or claim voids it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Candidacy {
    /// The writer's epoch.
    pub epoch: u64,
    /// The time of the writer's newest log.
    pub until: i64,
}

fn key(shard: &str, id: &str) -> String {
    format!("{shard}/candidates/{id}.json")
}

impl Candidacy {
    pub fn record(self, store: &dyn Store, shard: &str, run: &Run) -> Result<(), Error> {
        format::put_json(store, &key(shard, &run.id), &self)
    }

    /// The record of the nearest ancestor of this history that has one.
    pub fn inherited(store: &dyn Store, shard: &str, run: &Run) -> Result<Option<Candidacy>, Error> {
        run.origin
            .parents
            .iter()
            .find_map(|parent| format::read_json(store, &key(shard, &parent.id)).transpose())
            .transpose()
    }
}
