//! What has to be guessed about a server that reports no chain of replication IDs: Redis and Valkey.
//!
//! Every topology compares logs with [`History::compare`]. This file derives its input from the two IDs that those servers
//! show. Redis and Valkey also do not report what they started with, and recover no ID from an AOF, so an intact primary
//! of theirs looks unrelated after a restart.
//!
//! The simulator runs only the current release, and fails if it makes a guess.

use journal::{History, ReplId, ReplOffset};

use crate::origin::Origin;
use crate::weaken::note_guess;

/// The chain that `master_replid`, `master_replid2` and the last offset of the latter stand for.
pub fn history(id: &[u8], former: Option<(&[u8], u64)>) -> Option<History> {
    let id = ReplId::parse(id)?;
    note_guess();
    let former = former.and_then(|(former, fork)| Some((History::new(ReplId::parse(former)?), ReplOffset(fork))));
    let Some((mut history, fork)) = former else { return Some(History::new(id)) };
    history.follow(id, fork);
    Some(history)
}

/// Whether a primary that has lost its replication ID still has the replica's data: it has more than half as many keys.
pub fn is_intact(origin: Origin, keys: u64, replica_keys: u64) -> bool {
    if origin != Origin::Untracked {
        return false;
    }
    note_guess();
    keys > replica_keys / 2
}

/// The statistics in INFO that hint at what a server has loaded, and at what it has written since.
#[derive(Default, Debug)]
pub struct Hints {
    pub has_aof: bool,
    pub has_saved: bool,
    pub has_loaded_keys: bool,
    pub has_loaded_expired_keys: bool,
    pub expired_keys: u64,
    pub unsaved_changes: u64,
}

impl Hints {
    /// In place of `master_repl_origin`.
    pub fn origin(&self, keys: u64) -> Origin {
        let origin = match () {
            () if self.has_aof && keys > 0 => Origin::Untracked,
            () if self.has_loaded_keys => Origin::Loaded,
            () => return Origin::Empty,
        };
        note_guess();
        origin
    }

    /// In place of `master_repl_data_offset`: whether it has only deleted the expired keys of its snapshot.
    pub fn has_only_expired(&self, reported: Option<Origin>) -> bool {
        note_guess();
        // Rubellite counts each key that it expires after loading as a change.
        let later = if reported == Some(Origin::Loaded) { self.expired_keys } else { 0 };
        (self.has_loaded_expired_keys || later > 0) && self.unsaved_changes == later && !self.has_saved && !self.has_aof
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_that_restarts_from_an_aof_without_an_id_is_intact_if_it_has_most_keys() {
        assert_eq!([10, 6, 5].map(|keys| is_intact(Origin::Untracked, keys, 10)), [true, true, false]);
        assert!(!is_intact(Origin::Empty, 10, 10), "clients have written those since");
    }
}
